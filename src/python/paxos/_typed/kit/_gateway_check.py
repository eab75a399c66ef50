"""Warns in a Fixture of a call that works in the replica's process, but goes otherwise through a gateway.

It refuses nothing, because a program without gateways may make such calls.
"""

from __future__ import annotations

import json
import warnings
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from paxos._errors import Error, Rejected, rejected

from .._commands import LAST_CALL, Method, QueryCall, split
from .._declarations import hides_fields
from ..conversion._messages import MISMATCH, Rules, convert_fields, dump, parse, under

if TYPE_CHECKING:
    from .._service import Service

_UNFIT = (*MISMATCH, NameError, RecursionError)
"""An annotation may name what only a type checker imports, and a result may contain itself."""


def check_query(call: QueryCall, outcome: Callable[[], Any]) -> Any:
    """Returns or raises what `outcome` does."""
    query = call.query
    named = query.signature.bind(*call.arguments, **call.keywords).arguments
    try:
        result = outcome()
    except Exception as error:
        _warn(query, _find_other_exception(error))
        raise
    _warn(query, _find_unfit_arguments(query, named) or _find_unfit_result(query, result))
    return result


def check_command(service: Service, data: bytes, reply: bytes) -> None:
    """The command and its reply have passed through JSON already, so little is left that differs."""
    if not reply.startswith(b'{"ok":') or "apply" in service._keeper_.release.overridden:
        return
    try:
        command = service._commands[split(parse(data), service.service_name)[0]]
    except ValueError:  # The test has passed bytes in another form, such as a binary command.
        return
    if (call := LAST_CALL.get()) and call.data == data and call.keeps_fields:
        _warn(command, "it would fail, because a second validation changes a field of an argument again")
    elif hides_fields(command):
        _warn(command, _find_unfit_result(command, command.decode_reply(reply)))


def _find_other_exception(error: Exception) -> str | None:
    kind = type(error)
    if isinstance(error, Rejected):
        is_same = isinstance(rejected("", error.code, None, {type(error)}), kind)
        return None if is_same else f"its {kind.__name__} would arrive as Rejected; give that class a `code`"
    if isinstance(error, Error):
        return None
    return f"its {kind.__name__} would arrive as paxos.Error; raise paxos.Rejected instead"


def _find_unfit_arguments(method: Method, named: dict[str, Any]) -> str | None:
    if not method.has_named_arguments:
        return "it would fail, because HTTP names each argument"
    try:
        dump(convert_fields(method.writers.arguments, named))
    except _UNFIT as error:
        return f"it would fail: {error}"
    return None


def _find_unfit_result(method: Method, result: object) -> str | None:
    rules = Rules.PUBLIC if hides_fields(method) else Rules.OWN
    try:
        method.read_result(json.loads(dump(under(rules, method.writers.result, result))))
    except _UNFIT as error:
        return f"its result would not arrive: {error}"
    return None


def _warn(method: Method, difference: str | None) -> None:
    if difference:  # The level is that of the test's own call.
        warnings.warn(
            f"{method.name}() differs through a gateway: {difference}", RuntimeWarning, stacklevel=5
        )
