"""Finds the source of a function, and the parts of it that may have run before a line raised."""

from __future__ import annotations

import ast
import dis
import functools
import linecache
import types
from collections.abc import Iterator
from typing import Any, cast

_LOOKUP_ERRORS = {"KeyError", "IndexError", "LookupError"}
_REMOVERS = {"pop", "popitem", "popleft", "remove"}
"""These methods change nothing if they raise a LookupError."""


def find_definition(code: types.CodeType) -> ast.FunctionDef | None:
    """Returns None unless the source still compiles to this code. A deploy may have replaced the file."""
    compiled, tree = _definitions("".join(linecache.getlines(code.co_filename))).get(code, (None, None))
    return tree if compiled and [*dis.findlinestarts(compiled)] == [*dis.findlinestarts(code)] else None


@functools.lru_cache(maxsize=64)
def _definitions(text: str) -> dict[types.CodeType, tuple[types.CodeType, ast.FunctionDef]]:
    try:
        module = ast.parse(text)
        codes = [compile(module, "", "exec", dont_inherit=True)]
    except (SyntaxError, ValueError):
        return {}
    for code in codes:
        codes += [one for one in code.co_consts if isinstance(one, types.CodeType)]
    functions = (one for one in ast.walk(module) if isinstance(one, ast.FunctionDef))
    trees = {
        (one.name, min([one.lineno, *(at.lineno for at in one.decorator_list)])): one for one in functions
    }
    return {one: (one, tree) for one in codes if (tree := trees.get((one.co_name, one.co_firstlineno)))}


def split_at(block: list[ast.stmt], line: int, done: list[ast.AST]) -> ast.AST | None:
    """Returns the statement or the condition on this line, which has begun once. Adds all else that may have
    run to `done`. Returns None if the line is ambiguous."""
    found = [one for one in block if _has_line(one, line)]
    if len(found) != 1:
        return None
    at: Any = found[0]
    done += [part for one in block[: block.index(at)] for part in _passed(one)]
    if isinstance(at, ast.If):
        if _has_line(at.test, line) and line < at.body[0].lineno:
            return at.test
        done.append(at.test)
        return split_at(at.body if line <= (at.body[-1].end_lineno or 0) else at.orelse, line, done)
    if isinstance(at, ast.Try):
        if line <= (at.body[-1].end_lineno or 0):
            done += [*at.handlers, *at.finalbody]  # A bare `raise` keeps the line.
            return split_at(at.body, line, done)
        for handler in at.handlers:
            if _has_line(handler, line):
                done += [*at.body[:-1], *_before_handler(at.body[-1], handler), *at.finalbody]
                done += [one.type for one in at.handlers if one.type]
                return split_at(handler.body, line, done)
    for case in getattr(at, "cases", ()):
        if case.body[0].lineno <= line <= case.body[-1].end_lineno:
            done += [at.subject, *(part for one in at.cases for part in (one.pattern, one.guard) if part)]
            return split_at(case.body, line, done)
    if not hasattr(at, "body") and not hasattr(at, "cases"):
        return found[0]
    done.append(at)  # An earlier turn of a loop may have run all of it.
    return ast.Pass()


def without_store(statement: ast.AST) -> list[ast.AST]:
    """The parts of a statement, without the assignment or the deletion with which it would have ended."""
    targets = getattr(statement, "targets", [getattr(statement, "target", None)])
    if not isinstance(statement, (ast.Assign, ast.AnnAssign, ast.AugAssign, ast.Delete)) or targets[1:]:
        return [statement]
    target, value = targets[0], getattr(statement, "value", None)
    if not isinstance(target, (ast.Name, ast.Attribute, ast.Subscript)):
        return [statement]
    # A load of the target stands for the code that a property runs.
    fields: dict[str, Any] = {**dict(ast.iter_fields(target)), "ctx": ast.Load()}
    return [ast.copy_location(type(target)(**fields), target), *([value] if value else [])]


def before_lookup_error(statement: ast.AST) -> list[ast.AST]:
    """The parts of a statement that may have run if it has raised a LookupError outside any Python code."""
    value = getattr(statement, "value", None)
    ends_with_value = isinstance(statement, (ast.Assign, ast.AnnAssign, ast.Expr, ast.Return))
    targets = getattr(statement, "targets", [getattr(statement, "target", ast.Name("_", ast.Store()))])
    has_plain_target = ends_with_value and all(isinstance(one, ast.Name) for one in targets)
    if has_plain_target and isinstance(value, ast.Call) and getattr(value.func, "attr", None) in _REMOVERS:
        return [cast(ast.Attribute, value.func).value, *value.args, *value.keywords]
    return without_store(statement)


def _before_handler(statement: ast.stmt, handler: ast.ExceptHandler) -> list[ast.AST]:
    """The error may come from Python code, such as a generator after its first item, or a validator that runs
    after an assignment."""
    kinds = getattr(handler.type, "elts", [handler.type])
    is_lookup = all(getattr(one, "id", None) in _LOOKUP_ERRORS for one in kinds)
    may_extend = isinstance(statement, ast.AugAssign) and not isinstance(statement.value, ast.Constant)
    attributes = (one for one in ast.walk(statement) if isinstance(one, ast.Attribute))
    is_simple = not may_extend and all(isinstance(one.ctx, ast.Load) for one in attributes)
    return before_lookup_error(statement) if is_lookup and is_simple else [statement]


def _passed(statement: ast.stmt) -> Iterator[ast.AST]:
    """The parts of a statement that may have run if the next one has begun."""
    if not isinstance(statement, ast.If):
        yield statement
        return
    yield statement.test
    for block in statement.body, statement.orelse:
        if block and not isinstance(block[-1], (ast.Return, ast.Raise)):
            yield from (part for one in block for part in _passed(one))


def _has_line(node: ast.stmt | ast.expr | ast.ExceptHandler, line: int) -> bool:
    return node.lineno <= line <= (node.end_lineno or 0)
