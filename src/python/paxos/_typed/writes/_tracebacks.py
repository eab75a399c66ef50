"""Follows the traceback of a command, and looks at all that may have run in each frame."""

from __future__ import annotations

import ast
import inspect
import types
from typing import TYPE_CHECKING, NamedTuple

from paxos import _native

from .. import _commands
from . import _flow, _library
from ._effects import Effects, Strangers
from ._scope import Scope

if TYPE_CHECKING:
    from .._release import Release
    from .._service import Service

_REPEATERS = ast.Lambda, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp


class _Finding(NamedTuple):
    """What one frame may have done before it raised at one line."""

    write: int | None = None
    """The line of a possible write."""
    updated: tuple[str, ...] = ()
    """Operators such as += have written if one of these variables is mutable."""
    has_callee: bool = False
    """The next frame decides the rest."""


class WriteFinder:
    def __init__(self, release: Release) -> None:
        self._release = release
        self._strangers: Strangers | None = None
        self._effects: Effects
        self._findings: dict[object, _Finding] = {}

    def find(self, service: Service, error: BaseException) -> str | None:
        """Returns the place of a write that may have preceded the error, or None if there was none."""
        traceback = error.__traceback__
        while traceback and traceback.tb_frame.f_code is not _commands.Method.run.__code__:
            traceback = traceback.tb_next
        command = traceback.tb_frame.f_locals["self"].function if traceback else None
        traceback = traceback.tb_next if traceback else None
        if not traceback or traceback.tb_frame.f_code is not getattr(command, "__code__", None):
            return "a function without a source"
        if _native.MissObserver.has_missed():
            return "a lookup in a defaultdict"
        if (strangers := self._find_strangers(service)) != self._strangers:
            self._effects = Effects([type(service), *self._release.classes.values()], strangers)
            self._strangers, self._findings = strangers, {}
        if self._effects.is_everywhere:
            return "a special method such as __eq__()"
        while traceback:
            frame, line, traceback = traceback.tb_frame, traceback.tb_lineno, traceback.tb_next
            has_deeper = traceback is not None
            while traceback and traceback.tb_frame.f_globals is vars(_commands):
                traceback = traceback.tb_next  # A command or a query calls another through these frames.
            deeper = traceback.tb_frame.f_code if traceback else None
            finding = self._judge(frame, line, deeper, isinstance(error, LookupError) and not has_deeper)
            is_updated = any(
                type(frame.f_locals.get(one, [])) not in _library.SCALARS for one in finding.updated
            )
            if finding.write or is_updated:
                return f"{frame.f_code.co_filename}:{finding.write or line}"
            if not finding.has_callee:
                break
        return None

    def _find_strangers(self, service: Service) -> Strangers:
        """A service with its own snapshots may hold any object in any attribute."""
        attributes = vars(service)
        names = self._release.others & attributes.keys() if self._release.describes_state else attributes
        kinds = {name: type(attributes[name]) for name in names}
        unknown = [
            name
            for name, kind in kinds.items()
            if kind not in _library.SCALARS and not issubclass(kind, _library.TOOLS)
        ]
        containers = (name for name in unknown if kinds[name] in _library.CONTAINERS)
        return Strangers(frozenset(unknown), frozenset(containers))

    def _judge(
        self, frame: types.FrameType, line: int, deeper: types.CodeType | None, is_lookup: bool
    ) -> _Finding:
        """`is_lookup`: this very frame has raised a LookupError."""
        code = frame.f_code
        free = {name: frame.f_locals[name] for name in code.co_freevars if name in frame.f_locals}
        # The wrappers of a decorator share their code, and differ in their variables.
        key = code, line, deeper, is_lookup, id(frame.f_globals), *map(id, free.values())
        if key not in self._findings:
            self._findings[key] = _Finding(write=line or code.co_firstlineno)
            done: list[ast.AST] = []
            if (
                line
                and (tree := _flow.find_definition(code))
                and (last := _flow.split_at(tree.body, line, done))
            ):
                scope = Scope(tree, free, frame.f_globals)
                unfinished = self._find_unfinished_calls(scope, last, deeper)
                if unfinished:
                    done += _flow.without_store(last)
                else:
                    done += _flow.before_lookup_error(last) if is_lookup else [last]
                suspects = [one for one in self._effects.find(scope, done) if one not in unfinished]
                self._findings[key] = _summarize(scope, suspects, line)._replace(has_callee=bool(unfinished))
        return self._findings[key]

    def _find_unfinished_calls(
        self, scope: Scope, last: ast.AST, deeper: types.CodeType | None
    ) -> list[ast.Call]:
        """Returns the call that has raised, if it is certain, and those that wait for its result."""
        if deeper is None or deeper.co_flags & inspect.CO_GENERATOR:
            return []
        nodes = list(ast.walk(last))
        repeated = {part for one in nodes if isinstance(one, _REPEATERS) for part in ast.walk(one)}
        calls = [one for one in nodes if isinstance(one, ast.Call)]
        found = [
            one for one in calls if any(to.__code__ is deeper for to in self._effects.callees(scope, one))
        ]
        # A sorter calls its key many times, but through no call in the source.
        has_keys = any(
            keyword.arg in ("key", None) and _is_sorter(one) for one in calls for keyword in one.keywords
        )
        if len(found) != 1 or found[0] in repeated or has_keys:
            return []
        return [one for one in calls if found[0] in ast.walk(one)]


def _is_sorter(call: ast.Call) -> bool:
    return getattr(call.func, "id", getattr(call.func, "attr", None)) in ("sorted", "min", "max", "sort")


def _summarize(scope: Scope, suspects: list[ast.AST], line: int) -> _Finding:
    updated, lines = [], []
    for node in suspects:
        if (
            isinstance(node, ast.AugAssign)
            and isinstance(node.target, ast.Name)
            and node.target.id in scope.bound_once
        ):
            updated.append(node.target.id)
        else:
            lines.append(getattr(node, "lineno", line))
    return _Finding(min(lines, default=None), tuple(updated))
