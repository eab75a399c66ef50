"""Serves a replica over HTTP. docs/program/http.md describes the requests."""

from __future__ import annotations

import atexit
import contextlib
import functools
import math
import os
import signal
import threading
from collections.abc import Iterable
from typing import TYPE_CHECKING

from . import _lifetime, _native
from ._errors import Error
from ._logging import logger
from ._replica import Replica
from ._typed._adapter import ServiceAdapter
from ._typed._service import Service
from ._values import Path
from ._waiting import deadline_after, wait

if TYPE_CHECKING:
    from typing_extensions import Self

SAVE_TIME = 10.0
"""After SIGTERM, the process waits for so many seconds at most until its replicas have saved, and one
more at most until its nodes have closed."""

_running: set[Server] = set()
"""Keeps a server alive whose caller does not keep it."""


def serve(
    service: Service | Replica,
    address: str,
    *,
    tokens: Path | None = None,
    tls: tuple[Path, Path] | None = None,
    allow_hosts: Iterable[str] = (),
    allow_origins: Iterable[str] = (),
) -> Server:
    """Answers HTTP requests in another thread, until close() or the end of the program.

    A Service gets its commands and queries as JSON, and any other state machine its commands as bytes. An
    address beyond loopback needs a file of `tokens`. `tls` names the files of the certificates and the key.
    Without tokens, a cluster with a key serves only root and this user. With tokens="none" it serves every
    user of this host.

    SIGTERM first closes the server, saves the state, and closes the node. With `tokens` or `tls`, SIGHUP
    reloads the server. That needs a call from the main thread. A program that has its own handlers keeps
    them, and calls close() and reload() itself.
    """
    replica = service.replica if isinstance(service, Service) else service
    if not isinstance(replica, Replica):
        raise TypeError(f"expected a Service or a Replica, not {service!r}")
    adapter = replica._adapter
    typed = None
    if isinstance(adapter, ServiceAdapter):
        methods = list(adapter.machine._commands), list(adapter.machine._queries)
        typed = adapter.service_name, methods, ServiceAdapter.answer, adapter.make_redactor()
    files = None if tls is None else (os.fsdecode(tls[0]), os.fsdecode(tls[1]))
    token_file = None if tokens is None else os.fsdecode(tokens)
    hosts = [allow_hosts] if isinstance(allow_hosts, str) else list(allow_hosts)
    origins = [allow_origins] if isinstance(allow_origins, str) else list(allow_origins)
    inner = _native.Server(replica._inner, typed, address, token_file, files, (hosts, origins))
    _catch(signal.SIGTERM)
    if token_file or files:
        _catch(signal.SIGHUP)
    return Server(inner, replica)


class Server:
    """What serve() returns."""

    def __init__(self, inner: _native.Server, replica: Replica) -> None:
        self._inner, self._replica = inner, replica
        self.url = inner.url
        """Such as http://127.0.0.1:7080. With the port 0 the system has chosen one."""
        _running.add(self)

    def reload(self) -> None:
        """Reads the tokens and the certificate again. After WrongConfiguration the former ones stay."""
        self._inner.reload()

    def close(self) -> None:
        """Refuses new requests, and waits until those in flight are answered. The replica goes on."""
        if (pending := self._inner.close()) is not None:
            wait(pending, math.inf)
        _running.discard(self)
        if not _running:
            _release_signals()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _catch(number: int) -> None:
    if threading.current_thread() is threading.main_thread() and signal.getsignal(number) == signal.SIG_DFL:
        signal.signal(number, _handle_signal)


def _release_signals() -> None:
    if threading.current_thread() is threading.main_thread():
        for number in signal.SIGTERM, signal.SIGHUP:
            if signal.getsignal(number) is _handle_signal:
                signal.signal(number, signal.SIG_DFL)


def _handle_signal(number: int, _: object) -> None:
    if number == signal.SIGHUP and _running:
        for server in list(_running):
            try:
                server.reload()
            except Error as error:
                logger.warning("%s; the gateway keeps using what it had read before", error)
        return
    signal.signal(number, signal.SIG_DFL)  # A second signal ends the process at once.
    _close_all()
    _save_and_end(number)


def _save_and_end(number: int) -> None:
    """Saves early, so that the next release applies no answered command again. Then closes the node, which
    hands the lead over."""
    replicas = [handle for handle in _lifetime.handles() if isinstance(handle, Replica)]
    for replica in replicas:
        if replica._adapter.is_held_here():  # The signal has interrupted a read, whose lock a snapshot needs.
            replica._deferred.append(functools.partial(_save_and_end, number))
            return
    deadline, saves = deadline_after(SAVE_TIME), []
    for replica in replicas:
        with contextlib.suppress(Error):  # It has ended.
            replica._inner.skip_last_save()
            saves.append(replica._inner.save_early())
    for save in saves:
        wait(save, deadline)
    _lifetime.leave_cluster(max(deadline, deadline_after(1)))
    signal.raise_signal(number)
    os._exit(128 + number)  # The first process of a container ignores a signal that has no handler.


def _close_all() -> None:
    for server in list(_running):
        server.close()


atexit.register(_close_all)  # Replicas close only after all exit handlers.
os.register_at_fork(after_in_child=_release_signals)
