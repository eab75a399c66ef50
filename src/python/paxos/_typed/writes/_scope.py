"""What the names in one function stand for."""

from __future__ import annotations

import ast
import builtins
import collections
import types
from typing import Any

from . import _library

UNKNOWN = object()
"""Stands for the value of an expression that only the running code knows."""

_NEW_VALUES = (
    *(ast.Constant, ast.JoinedStr, ast.BinOp),
    *(ast.List, ast.Set, ast.Dict, ast.ListComp, ast.SetComp, ast.DictComp),
)
_MAKERS = *_library.SCALARS, *_library.CONTAINERS, sorted, len


class Scope:
    def __init__(self, tree: ast.FunctionDef, free: dict[str, Any], module: dict[str, Any]) -> None:
        self._outer = collections.ChainMap(free, module, vars(builtins))
        nodes = list(ast.walk(tree))
        updated = {one.target for one in nodes if isinstance(one, ast.AugAssign)}
        self._locals = {name for one in nodes if one is not tree for name in _names_bound_by(one)}
        bindings = [(name, one) for one in nodes if one not in updated for name in _names_bound_by(one)]
        made = {target for one in nodes for target in self._targets_of_new_value(one)}
        self.fresh = self._locals - {name for name, one in bindings if one not in made}
        """The variables that hold only immutable values, or containers which this call has made."""
        loops = (one for one in nodes if isinstance(one, (ast.For, ast.While)))
        repeated = {part for loop in loops for part in ast.walk(loop)}
        counts = collections.Counter(name for name, _ in bindings)
        self.bound_once = {name for name, one in bindings if counts[name] == 1 and one not in repeated}
        """The variables that change only by an operator such as +=."""
        self.new_object: str | None = None
        """The name of the first argument, if this is a constructor."""
        if any(isinstance(one, (ast.Global, ast.Nonlocal)) for one in nodes):
            self.fresh, self.bound_once = set(), set()

    def resolve(self, node: ast.AST) -> Any:
        """Returns the value of a variable from outside, or of an attribute of a module."""
        if isinstance(node, ast.Name) and node.id not in self._locals:
            return self._outer.get(node.id, UNKNOWN)
        if isinstance(node, ast.Attribute) and isinstance(
            owner := self.resolve(node.value), types.ModuleType
        ):
            return vars(owner).get(node.attr, UNKNOWN)
        return UNKNOWN

    def is_fresh(self, node: ast.AST) -> bool:
        return isinstance(node, ast.Name) and node.id in self.fresh

    def _targets_of_new_value(self, node: ast.AST) -> list[ast.expr]:
        if not isinstance(node, (ast.Assign, ast.AnnAssign)):
            return []
        is_made = isinstance(node.value, ast.Call) and _library.is_among(
            self.resolve(node.value.func), _MAKERS
        )
        targets: list[ast.expr] = node.targets if isinstance(node, ast.Assign) else [node.target]
        return targets if is_made or isinstance(node.value, _NEW_VALUES) else []


def _names_bound_by(node: ast.AST) -> list[str]:
    if isinstance(node, ast.Name):
        return [] if isinstance(node.ctx, ast.Load) else [node.id]
    if isinstance(node, ast.alias):
        return [node.asname or node.name.partition(".")[0]]
    if isinstance(node, ast.arg):
        return [node.arg]
    # These are definitions, handlers and patterns.
    return [one for field in ("name", "rest") if isinstance(one := getattr(node, field, None), str)]
