"""Lets Pydantic 2 models be records, like dataclasses. The package never imports Pydantic itself."""

from __future__ import annotations

import sys
from typing import Any

FIELDS_SET = "__pydantic_fields_set__"
"""The attribute that `exclude_unset` looks at."""


def is_model(kind: type) -> bool:
    return _derives_from_model(kind) and find_obstacle(kind) is None


def find_obstacle(kind: Any) -> str | None:
    """Tells why a model is no record: it has data outside its fields, or other data than they declare."""
    if not _derives_from_model(kind):
        return None
    obstacles = {
        "private attributes": kind.__private_attributes__,
        'extra="allow"': kind.model_config.get("extra") == "allow",
        "use_enum_values": kind.model_config.get("use_enum_values"),
        "a root type": kind.__pydantic_root_model__,
    }
    found = [name for name, is_there in obstacles.items() if is_there]
    return f"a service cannot use the Pydantic model {kind.__name__}, which has {found[0]}" if found else None


def model_fields(kind: Any) -> dict[str, Any]:
    kind.model_rebuild(raise_errors=False)  # It may name a class that comes later in its module.
    return dict(kind.model_fields)


def validate(kind: Any, fields: dict[str, Any]) -> Any:
    """Messages and shapes use the names of fields, and never their aliases."""
    if any(field.validation_alias for field in kind.model_fields.values()):
        return kind.model_validate(fields, by_alias=False, by_name=True)
    return kind.model_validate(fields)


def make_empty(kind: Any) -> Any:
    """Returns a model without fields, and runs none of its code."""
    model = object.__new__(kind)
    for name in "__pydantic_extra__", "__pydantic_private__":
        object.__setattr__(model, name, None)
    return model


def _derives_from_model(kind: object) -> bool:
    base: Any = getattr(sys.modules.get("pydantic.main"), "BaseModel", None)
    return hasattr(base, "model_validate") and isinstance(kind, type) and base in kind.__mro__[1:]
