"""Undoes a late rejection in the test kit, whose simulator runs a service without the library's journal."""

from __future__ import annotations

import io
import sys
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from paxos._machine import Apply
from paxos._values import Value

from .._adapter import ServiceAdapter
from .._commands import LateRejection


def apply_or_undo(
    adapter: ServiceAdapter, apply: Apply, command: Value, copy_timers: Callable[[], Any]
) -> object:
    """Copies the state before each command, which is affordable because the states of a test are small.
    `copy_timers` returns an object with the method restore()."""
    if not adapter.machine._keeper_.undoes_rejections:
        return apply(command)
    state, timers = adapter._copy_state(is_for_undo=True), copy_timers() if adapter.has_timers else None
    events = adapter.emitter.take()  # These come from the timers that the value has fired.
    try:
        reply = apply(command)
        events += adapter.emitter.take()
    except LateRejection as rejection:
        _restore(adapter, state)
        if timers:
            timers.restore()
        adapter.emitter.take()
        reply = rejection.reply
    for event in events:
        adapter.emitter.emit(*event)
    return reply


def _restore(adapter: ServiceAdapter, state: Any) -> None:
    """`state` is what StateMachine.snapshot() returns."""
    file = io.BytesIO(b"" if callable(state) else state)
    if callable(state):
        state(file)
    file.seek(0)
    stream: Any = SimpleNamespace(read=lambda length: file.read(min(length, sys.maxsize)))
    adapter._load_state(stream)
    adapter._finish_restore()
