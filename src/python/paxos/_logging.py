"""Hands the library's messages to the logger "paxos". native/logger.rs says why a socket carries them."""

from __future__ import annotations

import contextlib
import logging
import os
import select
import socket
import sys
import threading
from collections import deque

from . import _native

logger = logging.getLogger("paxos")

_LONGEST_MESSAGE = 1 << 16
_WAKE = b"\0"
_lock = threading.RLock()
"""Keeps the messages in order."""
_ends: tuple[int, int] | None = None
"""The descriptors for reading and for writing. They are never closed."""
_DEFERRED_MAX = 256
_deferred: deque[tuple[logging.LogRecord, threading.Event]] = deque()
"""Records from a replica's callbacks, each with the event that tells when it is written."""


def start() -> None:
    """Call this before the library may log."""
    global _ends
    with _turn():
        if _ends is None:
            reader, writer = socket.socketpair(type=socket.SOCK_DGRAM)
            reader.setblocking(False)
            writer.setblocking(False)
            if sys.platform == "darwin":  # where a message may have only 2 KiB, and 4 KiB may wait
                writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _LONGEST_MESSAGE)
                reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * _LONGEST_MESSAGE)
            _ends = reader.detach(), writer.detach()
            arguments = _ends[0], _native.SignalMask()
            thread = threading.Thread(target=_forward, args=arguments, name="paxos log", daemon=True)
            with contextlib.suppress(RuntimeError):  # during exit, which then flushes
                thread.start()
        _native.log_to(_ends[1], logger.isEnabledFor(logging.DEBUG))


def flush() -> None:
    """Logs all messages that the library has sent."""
    with _turn():
        _drain()


def stop() -> None:
    """Flushes for the last time. The thread must not be inside a handler when the interpreter finalizes."""
    _lock.acquire(timeout=1)
    _drain()


def _defer(record: logging.LogRecord) -> bool:
    """Leaves a record from a callback to the thread, because a handler that blocks would stop the replica.

    The callback waits a moment for it, unless earlier records are waiting.
    """
    if _ends is None or not _native.is_in_callback() or hasattr(record, "is_forwarded"):
        return True
    if len(_deferred) < _DEFERRED_MAX:
        record.is_forwarded, written, is_first = True, threading.Event(), not _deferred
        _deferred.append((record, written))
        with contextlib.suppress(BlockingIOError):  # A full socket wakes the thread as well.
            os.write(_ends[1], _WAKE)
        written.wait(1 if is_first else 0)
    return False


def _forward(reader: int, mask: _native.SignalMask) -> None:
    mask.adopt()
    poll = select.poll()
    poll.register(reader, select.POLLIN)
    while poll.poll() == [(reader, select.POLLIN)]:
        with _lock, mask:
            _drain()


def _drain() -> None:
    while _ends is not None:
        while _deferred:
            record, written = _deferred.popleft()
            logger.handle(record)
            written.set()
        try:
            message = os.read(_ends[0], _LONGEST_MESSAGE)
        except BlockingIOError:
            return
        if message != _WAKE:
            logger.log(message[0], "%s", message[1:].decode(errors="replace"), extra={"is_forwarded": True})


def _turn() -> contextlib.ExitStack:
    """Takes the lock if it can. A handler that waits for the caller must not stop the caller."""
    stack = contextlib.ExitStack()
    if _lock.acquire(timeout=1):
        stack.callback(_lock.release)
    return stack


def _forget_parent() -> None:
    global _ends, _lock
    _ends, _lock = None, threading.RLock()
    _deferred.clear()


logger.addFilter(_defer)
os.register_at_fork(after_in_child=_forget_parent)
