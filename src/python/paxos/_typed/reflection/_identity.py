"""A hash of the code that a service runs. Two replicas with the same hash fail alike."""

from __future__ import annotations

import ast
import hashlib
import importlib.util
import os
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from pathlib import Path


def hash_code(service: type, names: Iterable[str]) -> int | None:
    """Covers the modules of the service, all that they import, and the variables of the environment among
    `names`. Of an installed package, only the files count that the program imports. None: a source is
    missing."""
    own = [one.__module__ for one in service.__mro__]
    if not getattr(sys.modules.get(service.__module__), "__file__", None):
        return None
    queue, library, hashes = list(own), sysconfig.get_paths()["stdlib"], set()
    try:
        for name in queue:
            path = _find_file(name)
            is_installed = "-packages" in path
            if not path or path.startswith(library) and not is_installed:
                continue
            hashes.add(hashlib.sha256(source := Path(path).read_bytes()).digest())
            if (
                name.partition(".")[0] != "paxos"
                and path.endswith(".py")
                and (name in own or not is_installed)
            ):
                package = name if path.endswith("__init__.py") else name.rpartition(".")[0]
                package = getattr(sys.modules.get(name), "__package__", None) or package
                queue += sorted(set(_imports(source, package)) - set(queue))
    except (OSError, SyntaxError, ImportError, ValueError):
        return None
    settings = sorted((name, os.environ[name]) for name in names if name in os.environ)
    text = repr((sys.version_info[:2], service.__qualname__, sorted(hashes), settings))
    return int.from_bytes(hashlib.sha256(text.encode(errors="replace")).digest()[:8], "big")


def _find_file(name: str) -> str:
    """Imports nothing. It also finds a module that only a function imports, if its package is loaded."""
    if name in sys.modules:
        return getattr(sys.modules[name], "__file__", None) or ""
    parent = name.rpartition(".")[0]
    if parent and not hasattr(sys.modules.get(parent), "__path__"):
        return ""
    spec = importlib.util.find_spec(name)
    return spec.origin or "" if spec and spec.has_location else ""


def _imports(source: bytes, package: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (name for one in node.names for name in (one.name, one.name.partition(".")[0]))
        elif isinstance(node, ast.ImportFrom):
            module = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            yield from (module, *(f"{module}.{one.name}" for one in node.names))
