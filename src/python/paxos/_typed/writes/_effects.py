"""Finds the parts of a function's source that may write.

The types of variables are unknown. But the state holds only the types of `_library` and the program's own
classes, so the name of an attribute tells which code it may run. Any other object must come from a global
variable or from an attribute that is no state, and its mere mention counts as a write.
"""

from __future__ import annotations

import ast
import collections
import contextlib
import dataclasses
import inspect
import re
import sys
import types
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from .._commands import Method
from ..reflection._models import is_model
from . import _library
from ._flow import find_definition
from ._scope import UNKNOWN, Scope

_PLAIN_SYNTAX = {
    *("Assign", "AnnAssign", "Delete", "Expr", "Return", "Raise", "Assert", "Pass", "Break", "Continue"),
    *("If", "For", "While", "Try", "ExceptHandler", "Match", "match_case", "MatchValue", "MatchSingleton"),
    *("MatchSequence", "MatchMapping", "MatchStar", "MatchAs", "MatchOr", "Constant", "Slice", "keyword"),
    *(
        "Starred",
        "BinOp",
        "BoolOp",
        "UnaryOp",
        "Compare",
        "IfExp",
        "NamedExpr",
        "JoinedStr",
        "FormattedValue",
    ),
    *("Lambda", "arguments", "arg", "List", "Tuple", "Set", "Dict", "ListComp", "SetComp", "DictComp"),
    *("GeneratorExp", "comprehension", "Yield", "YieldFrom"),
}
"""These nodes write only through their parts."""
_MARKS = ast.expr_context, ast.operator, ast.boolop, ast.unaryop, ast.cmpop
_CONSTRUCTORS = "__init__", "__post_init__"
_NEVER_IMPLICIT = {*_CONSTRUCTORS, "__new__", "__init_subclass__", "__class_getitem__"}
_FIELD_WITH_ATTRIBUTE = re.compile(r"\{[^}:]*\.")


class Strangers(NamedTuple):
    """The attributes of a service that may lead to objects of any class."""

    names: frozenset[str]
    containers: frozenset[str]
    """Those among them for which `in` looks only at the keys or the items."""


class Effects:
    def __init__(self, classes: Iterable[type], strangers: Strangers) -> None:
        self._classes = {one for kind in classes for one in _own_bases(kind)}
        self._strangers = strangers
        self._members: dict[str, list[object]] = collections.defaultdict(list)
        implicit = []
        for owner in self._classes:
            for name, member in vars(owner).items():
                for spelling in {name, name.removeprefix(f"_{owner.__name__.lstrip('_')}")}:
                    self._members[spelling].append(member)
                if name[0] == name[-1] == "_" and name not in _NEVER_IMPLICIT:
                    implicit += _handwritten(owner, member)
        self._summaries: dict[tuple[types.FunctionType, bool], bool] = {}
        self.is_everywhere = any(map(self._function_writes, implicit))
        """A special method such as __eq__() may write, and almost any expression may call it."""

    def find(self, scope: Scope, parts: Iterable[ast.AST]) -> Iterator[ast.AST]:
        """Yields the nodes that may write, in no order."""
        return (node for part in parts for node in self._walk(part) if self._writes(scope, node))

    def callees(self, scope: Scope, call: ast.Call) -> list[types.FunctionType]:
        """Returns the functions of the program that this call may run directly."""
        if (target := scope.resolve(call.func)) is not UNKNOWN:
            return [target] if inspect.isfunction(target) else []
        members = self._members.get(call.func.attr, ()) if isinstance(call.func, ast.Attribute) else ()
        return [one for member in members if not isinstance(member, property) for one in _functions(member)]

    def _walk(self, node: ast.AST) -> Iterator[ast.AST]:
        yield node
        parts = [one for one in ast.iter_child_nodes(node) if not isinstance(one, _MARKS)]
        if isinstance(node, ast.AnnAssign):
            parts.remove(node.annotation)
        if isinstance(node, ast.Compare) and isinstance(node.ops[-1], (ast.In, ast.NotIn)):
            last = node.comparators[-1]
            if isinstance(last, ast.Attribute) and last.attr in self._strangers.containers:
                parts[-1] = last.value
        for part in parts:
            yield from self._walk(part)

    def _writes(self, scope: Scope, node: ast.AST) -> bool:
        if isinstance(node, (ast.Name, ast.Attribute)) and (value := scope.resolve(node)) is not UNKNOWN:
            is_code = inspect.isroutine(value) or inspect.ismodule(value)
            return not isinstance(node.ctx, ast.Load) or not (is_code or self._is_known(value))
        if isinstance(node, ast.Attribute):
            is_new = scope.new_object is not None and getattr(node.value, "id", None) == scope.new_object
            return not (isinstance(node.ctx, ast.Load) or is_new) or self._access_writes(node.attr)
        if isinstance(node, ast.Subscript):
            return not isinstance(node.ctx, ast.Load) and not scope.is_fresh(node.value)
        if isinstance(node, ast.AugAssign):  # The operator may change its left operand in place.
            is_number = isinstance(node.value, ast.Constant) and isinstance(node.value.value, (int, float))
            return not scope.is_fresh(node.target) and (not is_number or isinstance(node.op, ast.Mult))
        if isinstance(node, ast.Call):
            return self._call_writes(scope, node)
        return not isinstance(node, ast.Name) and type(node).__name__ not in _PLAIN_SYNTAX

    def _access_writes(self, name: str) -> bool:
        """A method runs only in a call, but a property or another descriptor runs at once."""
        return name in self._strangers.names or any(
            any(map(self._function_writes, _functions(member)))
            if type(member) is property
            else not (_functions(member) or isinstance(member, _library.SLOTS) or self._is_known(member))
            for member in self._members.get(name, ())
        )

    def _call_writes(self, scope: Scope, call: ast.Call) -> bool:
        target = scope.resolve(call.func)
        is_sorter = _library.is_among(target, _library.SORTERS)
        if is_sorter or getattr(call.func, "attr", None) == "sort":
            keys = [one for one in call.keywords if one.arg in ("key", None)]
            calls = (one for one in keys if not isinstance(one.value, ast.Lambda))
            if any(one.arg is None or self._callee_writes(scope, one.value) for one in calls):
                return True
        if _library.is_among(target, _library.UNARY_FUNCTIONS):
            return len(call.args) != 1 or isinstance(call.args[0], ast.Starred) or bool(call.keywords)
        return not is_sorter and self._callee_writes(scope, call.func)

    def _callee_writes(self, scope: Scope, callee: ast.expr) -> bool:
        if (target := scope.resolve(callee)) is not UNKNOWN:
            return self._target_writes(target)
        if not isinstance(callee, ast.Attribute):
            return True
        name, owner = callee.attr, callee.value
        if name in _CONSTRUCTORS:  # The check of the class covers those of its bases.
            is_base = isinstance(owner, ast.Call) and scope.resolve(owner.func) is super and not owner.args
            return not (is_base and scope.new_object)
        if name == "format" and isinstance(owner, ast.Constant):
            return bool(_FIELD_WITH_ATTRIBUTE.search(str(owner.value)))
        members = self._members.get(name, ())
        functions = [one for member in members for one in _functions(member)]
        if any(
            isinstance(member, property) or callable(member) and not _functions(member) for member in members
        ):
            return True
        if name in _library.WRITERS:
            is_known = scope.is_fresh(owner)
        else:
            is_known = name in _library.READERS or bool(functions) and not name.endswith("__")
        return not is_known or any(map(self._function_writes, functions))

    def _target_writes(self, target: object) -> bool:
        if _library.is_among(target, _library.FUNCTIONS):
            return False
        if isinstance(target, type):
            return self._constructor_writes(target)
        return not inspect.isfunction(target) or self._function_writes(target)

    def _constructor_writes(self, kind: type) -> bool:
        is_error = issubclass(kind, BaseException)
        if is_model(kind) or not (is_error or kind in self._classes):
            return True
        fields = dataclasses.fields(kind) if dataclasses.is_dataclass(kind) else ()
        factories = (one.default_factory for one in fields if one.default_factory is not dataclasses.MISSING)
        # The table of members lacks the methods of an error, so all of them count here.
        return any(map(self._target_writes, factories)) or any(
            name == "__new__" or self._function_writes(function, name in _CONSTRUCTORS)
            for owner in _own_bases(kind)
            for name, member in vars(owner).items()
            if is_error or name in (*_CONSTRUCTORS, "__new__")
            for function in _handwritten(owner, member)
        )

    def _function_writes(self, function: types.FunctionType, is_constructor: bool = False) -> bool:
        if (key := (function, is_constructor)) not in self._summaries:
            self._summaries[key] = True  # This ends a recursion.
            if tree := find_definition(code := function.__code__):
                free = {}
                for at, name in enumerate(code.co_freevars):
                    with contextlib.suppress(ValueError):  # The cell is empty.
                        free[name] = (function.__closure__ or ())[at].cell_contents
                scope = Scope(tree, free, function.__globals__)
                if is_constructor and code.co_argcount and code.co_varnames[0] in scope.bound_once:
                    scope.new_object = code.co_varnames[0]
                self._summaries[key] = any(self.find(scope, tree.body))
        return self._summaries[key]

    def _is_known(self, value: Any, depth: int = 8) -> bool:
        """Whether this is data or a class whose attributes run no unknown code."""
        kind = value if isinstance(value, type) else type(value)
        if kind is not value and kind in _library.CONTAINERS:
            parts = [*value, *(value.values() if isinstance(value, dict) else ())]
            return depth > 0 and all(self._is_known(one, depth - 1) for one in parts)
        is_library = _library.is_among(kind, _library.FUNCTIONS) or issubclass(kind, _library.TOOLS)
        return is_library or kind in self._classes or kind.__module__ in ("typing", "collections.abc")


def _own_bases(kind: type) -> list[type]:
    return [one for one in kind.__mro__ if not _library.has_module(one.__module__)]


def _functions(member: object) -> list[types.FunctionType]:
    """Returns the functions that a method or a property runs, or none if this is anything else."""
    parts: list[object] = [member]
    if isinstance(member, Method):
        parts = [member.function]
    elif isinstance(member, (staticmethod, classmethod)):
        parts = [member.__func__]
    elif type(member) is property:
        parts = [one for one in (member.fget, member.fset, member.fdel) if one]
    functions = [one for one in parts if inspect.isfunction(one)]
    return functions if len(functions) == len(parts) else []


def _handwritten(owner: type, member: object) -> list[types.FunctionType]:
    """Leaves out what `dataclass` and its like have generated, which changes no existing object."""
    has_file = hasattr(sys.modules.get(owner.__module__), "__file__")
    return [
        one
        for one in _functions(member)
        if not (has_file and one.__code__.co_filename.startswith("<")) and one.__name__ != "__annotate__"
        if not _library.has_module(one.__globals__.get("__name__", ""))
    ]
