"""What the code of a service tells about it, where annotations are silent."""

from __future__ import annotations

import ast
import builtins
import collections
import dataclasses
import datetime
import decimal
import dis
import enum
import fractions
import functools
import inspect
import sys
import textwrap
import types
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

FACTORIES: dict[str, Any] = {
    kind.__name__: kind
    for kind in (
        *(list, set, dict, int, float, str, bool, bytes, bytearray, tuple, frozenset, complex),
        *(collections.deque, collections.Counter, collections.OrderedDict, collections.defaultdict),
        *(decimal.Decimal, fractions.Fraction, datetime.timedelta),
    )
}
"""The types that a snapshot can name as the factory of a defaultdict."""

_DYNAMIC = {"getattr", "setattr", "hasattr", "delattr", "vars", "__dict__", "__setattr__"}
_PURE = (*FACTORIES.values(), collections, decimal, fractions, len, max, min, range, sorted, sum, zip)


class Uses(NamedTuple):
    """The names that some functions use."""

    assigned: set[str]
    """Attributes of `self`."""
    deleted: set[str]
    """Attributes of `self`."""
    mentioned: set[str]
    """Attributes of `self`, and the strings of functions that use getattr() or the like."""
    assigned_elsewhere: set[str]
    """Attributes of other objects."""
    overwritten: set[str]
    """Attributes of any object that are assigned before any other use."""
    names: set[str]
    """Attributes of any object, variables from outside, and strings."""


def uses_of(functions: Iterable[types.FunctionType]) -> Uses:
    uses = Uses(*(set() for _ in Uses._fields))
    for function in functions:
        first = function.__code__.co_varnames[:1]
        is_dynamic = not _DYNAMIC.isdisjoint(function.__code__.co_names)
        previous: tuple[object, ...] = ()
        for operation, argument in _instructions(function.__code__):
            is_own = bool(first) and previous == first
            if isinstance(argument, str) and "FAST" not in operation:
                if operation == "STORE_ATTR" and argument not in uses.names:
                    uses.overwritten.add(argument)
                uses.names.add(argument)
                if (is_dynamic and operation == "LOAD_CONST") or (is_own and operation.endswith("_ATTR")):
                    uses.mentioned.add(argument)
                if operation == "STORE_ATTR":
                    (uses.assigned if is_own else uses.assigned_elsewhere).add(argument)
                if operation == "DELETE_ATTR" and is_own:
                    uses.deleted.add(argument)
            if "LOAD_FAST" in operation or operation == "LOAD_DEREF":
                previous = argument[-1:] if isinstance(argument, tuple) else (argument,)  # 3.13 loads two
            elif operation not in ("COPY", "DUP_TOP", "EXTENDED_ARG"):
                previous = ()
    return uses


def functions_in(members: Iterable[object]) -> Iterator[types.FunctionType]:
    """Looks behind decorators and properties."""
    for member in members:
        parts = [member]
        if hasattr(type(member), "__get__"):
            parts += [getattr(member, name, None) for name in ("function", "__func__", "fget", "fset")]
        unwrapped = (inspect.unwrap(part) for part in parts if inspect.isfunction(part))
        # Since Python 3.14 a class keeps its annotations in a function, which is none of its methods.
        yield from (one for one in unwrapped if inspect.isfunction(one) and one.__name__ != "__annotate__")


def helpers_of(functions: list[types.FunctionType], classes: dict[str, type]) -> list[types.FunctionType]:
    """Returns the functions of their own modules that these name, and the methods of the classes, in turn."""
    found = list(functions)
    for function in found:
        for name in sorted(uses_of([function]).names):
            members = vars(classes[name]).values() if name in classes else [function.__globals__.get(name)]
            near = (
                one
                for one in functions_in(members)
                if name in classes or one.__globals__ is function.__globals__
            )
            found += [one for one in near if one not in found and not _is_generated(one)]
    return found[len(functions) :]


def _is_generated(function: types.FunctionType) -> bool:
    is_special = function.__name__.startswith("__") and function.__name__ != "__post_init__"
    return is_special or function.__module__ in ("enum", "collections")


def literal_defaults(kind: type, classes: Iterable[str]) -> dict[str, bool]:
    """Tells for each field in the source whether that spells its default out, perhaps through constants of
    the module. Only such a default is known to be the same in all processes that run this code."""
    known = {*FACTORIES, *classes, "field", "Field", "dataclasses", "collections", "decimal", "pydantic"}
    return {
        ast.unparse(statement.target): _is_literal(statement.value, known, _constants(base.__module__))
        for base in reversed(kind.__mro__)
        for statement in _statements(base)
        if isinstance(statement, ast.AnnAssign) and statement.value
    }


def _is_literal(value: ast.expr, known: set[str], constants: frozenset[str]) -> bool:
    """The order of a set differs between processes, and a method may look at the host."""
    for part in ast.walk(value):
        is_variable = isinstance(part, ast.Name) and part.id not in known and part.id not in constants
        called = ast.unparse(part.func).rpartition(".")[2] if isinstance(part, ast.Call) else None
        is_set = isinstance(part, ast.Set) or called in ("set", "frozenset")
        if is_variable or is_set or (called is not None and called not in known):
            return False
    return True


@functools.lru_cache(maxsize=1024)
def _constants(module: str) -> frozenset[str]:
    """Returns the names to which a module assigns a literal, and which it binds nowhere else."""
    try:
        tree = ast.parse(inspect.getsource(sys.modules[module]))
    except (KeyError, OSError, TypeError, SyntaxError):
        return frozenset()
    counts = collections.Counter(_bound_names(tree))
    return frozenset(
        name
        for statement in tree.body
        if isinstance(statement, (ast.Assign, ast.AnnAssign)) and statement.value
        if _is_literal(statement.value, {"Decimal", "timedelta"}, frozenset())
        if not isinstance(statement.value, (ast.List, ast.Dict, ast.Lambda))  # Other code may fill these.
        for name in _bound_names(statement)
        if counts[name] == 1 and "*" not in counts
    )


def _bound_names(tree: ast.AST) -> Iterator[str]:
    for part in ast.walk(tree):
        if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store):
            yield part.id
        elif isinstance(part, ast.alias):
            yield part.asname or part.name


def method_annotations(kind: Any) -> dict[str, str]:
    """Returns annotations such as `self.jobs: list[Job]`, which Python itself discards."""
    return {
        part.target.attr: ast.unparse(part.annotation)
        for method in _statements(kind)
        if isinstance(method, ast.FunctionDef)
        for part in ast.walk(method)
        if isinstance(part, ast.AnnAssign)
        and isinstance(part.target, ast.Attribute)
        and ast.unparse(part.target.value) == "self"
    }


@functools.lru_cache(maxsize=1024)
def _statements(kind: Any) -> list[ast.stmt]:
    """Returns the body of one of the program's classes, if its source is at hand."""
    if kind.__module__ in ("builtins", "enum", "typing", "paxos", "pydantic.main"):
        return []
    try:
        definition: Any = ast.parse(textwrap.dedent(inspect.getsource(kind))).body[0]
        return list(definition.body)
    except (OSError, TypeError, SyntaxError, AttributeError):
        return []


def is_constant(factory: Any, within: tuple[object, ...] = ()) -> bool:
    """Whether a factory is known to return the same on every call, unlike uuid4 or time."""
    if any(factory is one for one in (*_PURE, *within)) or isinstance(factory, enum.EnumMeta):
        return True
    needs: list[object]
    if isinstance(factory, functools.partial):
        needs = [factory.func, *filter(callable, (*factory.args, *factory.keywords.values()))]
    elif isinstance(factory, type) and dataclasses.is_dataclass(factory):
        needs = [one.default_factory for one in dataclasses.fields(factory) if callable(one.default_factory)]
    elif inspect.isfunction(factory):
        needs = [one for name, one in _variables(factory) if callable(one) or not name.isupper()]
    elif isinstance(factory, type):
        return issubclass(factory, tuple)
    else:
        return inspect.isbuiltin(factory) and factory.__name__ == "copy"
    return all(is_constant(one, (*within, factory)) for one in needs)


def _variables(function: types.FunctionType) -> Iterator[tuple[str, object]]:
    """Yields what a function takes from outside."""
    for at, cell in enumerate(function.__closure__ or ()):
        yield function.__code__.co_freevars[at], cell.cell_contents
    for default in function.__defaults__ or ():
        if not isinstance(default, (int, float, str, type(None))):
            yield "default", default
    for operation, name in _instructions(function.__code__):
        if operation == "LOAD_GLOBAL":
            yield name, function.__globals__.get(name, vars(builtins).get(name))
        elif operation in ("IMPORT_NAME", "STORE_GLOBAL"):
            yield "effect", None


@functools.lru_cache(maxsize=1024)
def _instructions(code: types.CodeType) -> list[tuple[str, Any]]:
    found = [(one.opname, one.argval) for one in dis.get_instructions(code)]
    return [one for inner in code.co_consts if inspect.iscode(inner) for one in _instructions(inner)] + found
