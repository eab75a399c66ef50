"""Keeps a new optional argument from replicas of the former release, in a log that records no shapes.

Below protocol level 4, those replicas would skip the command. Leaving out every default is no answer, because
they would fill in their own, which may have changed. Commands of Python callers name all arguments, so the
log shows which ones the former release has. Until it does, an empty default counts as new.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._commands import Method


class SeenArguments:
    def __init__(self) -> None:
        self.has_history = False
        """The state comes from such a log. A new log records a shape before its first call."""
        self._names: dict[str, set[str]] = {}

    def note(self, command: Method, arguments: Collection[str]) -> None:
        self.has_history = True
        self._names.setdefault(command.name, set()).update(arguments)

    def presumed_new(self, command: Method) -> list[str]:
        parameters = command.signature.parameters if self.has_history else {}
        if (seen := self._names.get(command.name)) is None:
            return [name for name, one in parameters.items() if not one.default]
        return [name for name in parameters if name not in seen]
