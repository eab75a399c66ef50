"""Replays commands in processes with other hash seeds and time zones, which shows what depends on them.

Only the test kit uses this. It pickles the program's own service, for its own child processes.
"""

from __future__ import annotations

import contextlib
import functools
import importlib
import importlib.util
import json
import os
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple

from paxos._timers import Timers, _key

from .._adapter import ServiceAdapter
from ._undo import apply_or_undo

HASH_SEEDS = (1, 2, 3, 4)
"""Two strings have the same order in all these processes once in eight times."""
TIME_ZONES = ("UTC0", "EAST-13", "WEST+12", "UTC0")
"""One for each process. The two in the middle never have the same date."""
IS_CHILD = "PAXOS_IS_REPLAY"


class Event(NamedTuple):
    """A call of an adapter's method, at a cluster time."""

    method: str
    arguments: tuple[Any, ...]
    now: float


class NotReplayed(Exception):
    """Another process cannot make the service."""


def find_difference(machine: Callable[[], Any], runs: list[list[Event]]) -> tuple[int, str] | None:
    """Returns the index of the first run in which the processes differ, and how they do."""
    main, factory = _pack(machine)
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "job").write_bytes(pickle.dumps((main, factory, runs)))
        first, *others = map(functools.partial(_run_child, directory), HASH_SEEDS, TIME_ZONES)
    for index, events in enumerate(runs):
        for at, seen in enumerate(first[index]):
            for other in others:
                if differences := seen.items() ^ other[index][at].items():
                    method, (argument, *_), _ = events[at]
                    what = argument.bytes.decode(errors="replace") if "apply" in method else f"{method}()"
                    return index, (
                        f"after `{what}`, {min(name for name, _ in differences)} differs between processes. "
                        "A loop over a set does that, unless it uses sorted(). So do hash() and the host's "
                        "time zone, as in datetime.fromtimestamp() without `tz`"
                    )
    return None


def _pack(machine: Callable[[], Any]) -> tuple[str | None, bytes]:
    """Returns the script that the child must load first, and the pickled factory."""
    script, service = getattr(sys.modules["__main__"], "__file__", ""), machine()
    for factory in machine, _Clone(type(service), vars(service)):
        with contextlib.suppress(Exception):
            data = pickle.dumps(factory)
            if b"__main__" not in data:
                return None, data
            if "\nif __name__ ==" in Path(script).read_text():  # Otherwise loading it would run it again.
                return script, data
    try:
        return None, importlib.import_module("cloudpickle").dumps(machine)
    except Exception as error:
        raise NotReplayed(str(error)) from error


class _Clone(NamedTuple):
    """Stands in for a factory that has no name, such as a lambda."""

    kind: Any
    attributes: dict[str, Any]

    def __call__(self) -> Any:
        service = self.kind.__new__(self.kind)
        vars(service).update(pickle.loads(pickle.dumps(self.attributes)))
        return service


def _run_child(directory: str, seed: int, zone: str) -> Any:
    path = os.pathsep.join(map(str, sys.path))
    environment = {**os.environ, "PYTHONHASHSEED": str(seed), "TZ": zone, "PYTHONPATH": path, IS_CHILD: "1"}
    command = [sys.executable, "-c", f"import {__name__} as replay; replay.main({directory!r})"]
    child = subprocess.run(command, env=environment, input=b"", capture_output=True, check=False)
    if not (result := Path(directory, str(seed))).exists():
        raise NotReplayed(child.stderr.decode(errors="replace").strip().rpartition("\n")[2])
    return json.loads(result.read_text())


def main(directory: str) -> None:
    script, factory, runs = pickle.loads(Path(directory, "job").read_bytes())
    if script and (spec := importlib.util.spec_from_file_location("__replayed__", script)) and spec.loader:
        sys.modules["__main__"] = sys.modules[spec.name] = module = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
    machine = pickle.loads(factory)
    results = [list(_replay(ServiceAdapter(machine()), events)) for events in runs]
    Path(directory, os.environ["PYTHONHASHSEED"]).write_text(json.dumps(results))
    os._exit(0)  # The program's modules may have started threads.


def _replay(adapter: ServiceAdapter, events: list[Event]) -> Iterator[dict[str, object]]:
    """Yields what must be the same in every process after each event."""
    service, timers = adapter.machine, _RecordedTimers()
    if adapter.has_timers:
        service.timers = timers
    adapter.set_switches(has_level_7=True, undoes_rejections=True)
    for method, arguments, now in events:
        timers.time = now
        if method == "on_timer":
            timers.cancel(*arguments)
        try:
            if "apply" in method:
                reply = apply_or_undo(adapter, getattr(service, method), arguments[0], timers.copy)
            else:
                reply = getattr(adapter, method)(*arguments)
        except Exception as error:
            reply = type(error)
        is_refusal = isinstance(reply, bytes) and not reply.startswith(b'{"ok"')  # Its wording may vary.
        emitted = repr(adapter.emitter.take())
        yield {"the reply": None if is_refusal else repr(reply), "an event": emitted, **observe(adapter)}


def observe(adapter: ServiceAdapter) -> dict[str, object]:
    """Returns a hash for each part of a service's state, under the words that describe the part."""
    if not adapter.built_in >= {"snapshot", "digest"}:
        return {"the digest": adapter.digest()}
    keeper = adapter.machine._keeper_
    prints = keeper.fingerprints(keeper.attributes(adapter.machine))
    return {f"the attribute `{name}`": number for name, (number, _) in prints.items()}


class _RecordedTimers(Timers):
    """The events say when timers fire, so this only answers the service's questions."""

    def __init__(self) -> None:
        self.time = 0.0
        self._due: dict[bytes, float] = {}

    def now(self) -> float:
        return self.time

    def set(self, key: Any, after: float) -> None:
        self._due[_key(key)] = self.time + after

    def cancel(self, key: Any) -> bool:
        return self._due.pop(_key(key), None) is not None

    def remaining(self, key: Any) -> float | None:
        due = self._due.get(_key(key))
        return None if due is None else max(due - self.time, 0)

    def count(self) -> int:
        return len(self._due)

    def copy(self) -> SimpleNamespace:
        return SimpleNamespace(restore=functools.partial(setattr, self, "_due", dict(self._due)))
