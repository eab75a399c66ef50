"""Serves a replica over HTTP. docs/program/gateway.md describes the requests."""

from __future__ import annotations

import math
import os
from collections.abc import Iterable
from typing import TYPE_CHECKING

from . import _native
from ._logging import logger
from ._machine import Adapter
from ._replica import Replica
from ._service import Service
from ._values import Path
from ._waiting import wait

if TYPE_CHECKING:
    from typing_extensions import Self

_running: set[Server] = set()
"""Keeps a server alive whose caller does not keep it."""


def serve(
    service: Service | Replica,
    address: str,
    *,
    tokens: Path | None = None,
    tls: tuple[Path, Path] | None = None,
    allow_hosts: Iterable[str] = (),
) -> Server:
    """Answers HTTP requests in another thread, until close() or the end of the program.

    A Service gets its commands and queries as JSON, and any other state machine its commands as bytes. An
    address beyond loopback needs a file of `tokens`. `tls` names the files of the certificates and the key.
    """
    replica = service.replica if isinstance(service, Service) else service
    if not isinstance(replica, Replica):
        raise TypeError(f"expected a Service or a Replica, not {service!r}")
    typed = (replica._adapter.service_name, _answer) if replica._adapter.is_typed else None
    files = None if tls is None else (os.fsdecode(tls[0]), os.fsdecode(tls[1]))
    token_file = None if tokens is None else os.fsdecode(tokens)
    hosts = [allow_hosts] if isinstance(allow_hosts, str) else list(allow_hosts)
    return Server(_native.Server(replica._inner, typed, address, token_file, files, hosts), replica)


class Server:
    """What serve() returns."""

    def __init__(self, inner: _native.Server, replica: Replica) -> None:
        self._inner, self._replica = inner, replica
        self.url = inner.url
        """Such as http://127.0.0.1:7080. With the port 0 the system has chosen one."""
        _running.add(self)

    def reload(self) -> None:
        """Reads the tokens again. After WrongConfiguration the former ones stay in use."""
        self._inner.reload()

    def close(self) -> None:
        """Closes all connections. The replica goes on."""
        if (pending := self._inner.close()) is not None:
            wait(pending, math.inf)
        _running.discard(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _answer(adapter: Adapter, query: bytes) -> bytes:
    service: Service = adapter.machine
    with adapter.lock:
        try:
            return service._answer(query)
        except Exception:
            logger.exception("a query from the gateway raised an exception")
            raise
