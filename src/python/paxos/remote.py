"""A client for gateways, which fails over between them and retries only where that is safe.

It needs neither the cluster's key nor an id, so every worker of a web server can have one. This file
uses only the standard library, and also works on its own.

    cluster = Remote(["http://db1:7080", "http://db2:7080"], write_token="...")
    cluster.command({"take": {"name": "printer"}})
"""

from __future__ import annotations

import http.client
import json
import os
import random
import ssl
import threading
import time
import uuid
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Any
from urllib.parse import SplitResult, urlencode, urlsplit

__all__ = ["OutcomeUnknown", "Producer", "Refused", "Remote", "RemoteError", "RemoteValue", "Unavailable"]

_ATTEMPT = 12.0  # A gateway answers within 10 s.
_CONNECT = 2.0
_SILENCE = 35.0  # A gateway sends a quiet reader an empty line every 15 s.
_REUSE = 4.0  # Gateways and proxies close idle connections, and a request on such a one has no clear outcome.
_BROKEN = (OSError, http.client.HTTPException)
# The codes of problems that hold for every try of a request.
_VERDICTS = ("malformed", "rejected", "service-failed", "key-reused", "sequence-gap", "sequence-taken")


class RemoteError(Exception):
    """The base of this module's errors."""


class Refused(RemoteError):
    """A gateway has refused the request, and would do so again. `problem` is its RFC 9457 object."""

    def __init__(self, status: int, problem: dict[str, Any]) -> None:
        super().__init__(status, problem)
        self.status, self.problem, self.code = status, problem, problem.get("code")

    def __str__(self) -> str:
        return f"{self.problem.get('detail')} (status {self.status})"


class Unavailable(RemoteError):
    """No gateway has taken the request in time. It had no effect."""


class OutcomeUnknown(RemoteError):
    """The request may still take effect. Repeat a command with `key`, and a producer's values as they are."""

    key: str | None = None


@dataclass(frozen=True)
class RemoteValue:
    """A decided value. Store its `position` to resume after it."""

    position: str
    client: int
    sequence: int
    bytes: bytes


class Remote:
    """Sends requests to one of several gateways, until `timeout` seconds have passed.

    Threads and forked processes can share it. `tls` replaces the system's trusted certificates.
    """

    def __init__(
        self,
        gateways: str | Iterable[str],
        *,
        read_token: str | None = None,
        write_token: str | None = None,
        timeout: float = 30.0,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._gateways = [urlsplit(url) for url in ([gateways] if isinstance(gateways, str) else gateways)]
        if not self._gateways or any(
            url.scheme not in ("http", "https") or not url.hostname for url in self._gateways
        ):
            raise ValueError("name each gateway with a URL such as http://db1:7080")
        self._read, self._write = (
            {"Authorization": f"Bearer {token}"} if token else {} for token in (read_token, write_token)
        )
        self._timeout, self._tls = timeout, tls
        self._current = 0
        self._idle = threading.local()

    def command(self, command: Any, *, key: str | None = None) -> Any:
        """Applies a command once, and returns its reply. Anything but bytes travels as JSON."""
        key = key or str(uuid.uuid4())
        try:
            return self._call("/v1/commands", command, {**self._write, "Idempotency-Key": key})
        except OutcomeUnknown as error:
            error.key = key
            raise

    def query(self, query: Any) -> Any:
        """Reads the state, with every command that was answered before."""
        try:
            return self._call("/v1/queries", query, self._read)
        except OutcomeUnknown as error:
            raise Unavailable(*error.args) from None

    def submit(self, value: bytes | str) -> str:
        """Submits a value, and returns its position. Only a `producer` can retry an unknown outcome."""
        return str(self._post([value], {})["positions"][0])

    def producer(self, id: int, sequence: int = 0) -> Producer:
        """Submits each value once. Nobody else may use the id. `sequence` counts its earlier values."""
        return Producer(self, id, sequence)

    def values(self, after: str | None = None, *, oldest: bool = False) -> Iterator[RemoteValue]:
        """Follows the order after a position, from its start, or from the `oldest` value that is kept."""
        while True:
            query = urlencode({"after": after} if after else {"from": "oldest" if oldest else "start"})
            connection, response, _ = self._send("GET", f"/v1/values?{query}", None, self._read, repeats=True)
            with closing(connection), closing(response):
                for line in _whole_lines(response):
                    fields = json.loads(line)
                    value = fields["value"].encode() if "value" in fields else bytes.fromhex(fields["bytes"])
                    after = fields["position"]
                    yield RemoteValue(fields["position"], fields["client"], fields["sequence"], value)
            self._current += 1
            time.sleep(0.05)

    def _call(self, path: str, argument: Any, headers: dict[str, str]) -> Any:
        is_bytes = isinstance(argument, (bytes, bytearray, memoryview))
        body = bytes(argument) if is_bytes else json.dumps(argument, allow_nan=False).encode()
        content_type = "application/octet-stream" if is_bytes else "application/json"
        reply = self._send("POST", path, body, {**headers, "Content-Type": content_type}, repeats=True)[2]
        return reply if is_bytes else json.loads(reply)

    def _post(self, values: Sequence[bytes | str], query: dict[str, int]) -> Any:
        lines = ({"value": value} if isinstance(value, str) else {"bytes": value.hex()} for value in values)
        body = "\n".join(json.dumps(line, ensure_ascii=False) for line in lines).encode()
        headers = {**self._write, "Content-Type": "application/x-ndjson"}
        return json.loads(
            self._send("POST", f"/v1/values?{urlencode(query)}", body, headers, repeats=bool(query))[2]
        )

    def _send(
        self, method: str, path: str, body: bytes | None, headers: dict[str, str], *, repeats: bool
    ) -> tuple[http.client.HTTPConnection, http.client.HTTPResponse, bytes]:
        """Tries the gateways in turn. The body of the response to a GET is left unread."""
        deadline, pause, may_have_effect = time.monotonic() + self._timeout, 0.02, False
        while True:
            current, connection = self._current, None
            gateway = self._gateways[current % len(self._gateways)]
            left = max(deadline - time.monotonic(), 0.01)
            try:
                connection = self._connect(gateway, min(left, _CONNECT))
                connection.sock.settimeout(_SILENCE if method == "GET" else min(left, _ATTEMPT))
                connection.request(method, gateway.path.rstrip("/") + path, body, headers)
                response = connection.getresponse()
                if response.status == 200 and method == "GET":
                    return connection, response, b""
                reply = response.read()
                if response.status == 200:
                    self._idle.kept = _IdleConnection(connection, gateway)
                    return connection, response, reply
                problem = _problem(response, reply)
                is_passing = response.status in (408, 429, 502, 503, 504)
                if not is_passing:
                    connection.close()
                    # A wrong token or an old key says nothing about an earlier try, nor does a proxy's error.
                    may_have_effect |= response.status >= 500 and "code" not in problem and method != "GET"
                    if may_have_effect and problem.get("code") not in _VERDICTS:
                        raise OutcomeUnknown(f"{gateway.netloc}: {Refused(response.status, problem)}")
                    raise Refused(response.status, problem)
                # Only a gateway's own answer proves that nothing was submitted. A proxy's does not.
                may_have_effect |= response.status == 504 or "code" not in problem
                reason = str(problem.get("detail"))
            except ssl.SSLCertVerificationError:
                raise
            except _BROKEN as error:
                may_have_effect |= connection is not None
                reason = str(error) or type(error).__name__
            if connection is not None:
                connection.close()
            self._current = current + 1
            may_have_effect &= method != "GET"
            if time.monotonic() + pause >= deadline or (may_have_effect and not repeats):
                raise (OutcomeUnknown if may_have_effect else Unavailable)(f"{gateway.netloc}: {reason}")
            time.sleep(random.uniform(pause / 2, pause))
            pause = min(2 * pause, 1.0)

    def _connect(self, gateway: SplitResult, timeout: float) -> http.client.HTTPConnection:
        connection: http.client.HTTPConnection
        kept: _IdleConnection | None = self._idle.__dict__.pop("kept", None)
        if kept and (reused := kept.take(gateway)):
            return reused
        if gateway.scheme == "https":
            connection = http.client.HTTPSConnection(gateway.netloc, timeout=timeout, context=self._tls)
        else:
            connection = http.client.HTTPConnection(gateway.netloc, timeout=timeout)
        connection.connect()
        return connection


class Producer:
    """Numbers its values, so that each takes effect once. `sequence` is the number of the next one."""

    def __init__(self, remote: Remote, id: int, sequence: int) -> None:
        self._remote, self.id, self.sequence = remote, id, sequence
        self._lock = threading.Lock()
        self._in_doubt: list[bytes | str] = []

    def submit(self, *values: bytes | str) -> list[str | None]:
        """Returns the positions of the values. That of a value which was decided long before is None.

        After `OutcomeUnknown`, submit the same values again. Others would be taken for their duplicates.
        """
        with self._lock:
            if list(values[: len(self._in_doubt)]) != self._in_doubt:
                raise ValueError("the outcome of the last values is unknown; submit those again first")
            was_in_doubt, self._in_doubt = self._in_doubt, list(values)
            try:
                answer = self._remote._post(values, {"producer": self.id, "sequence": self.sequence})
            except (Refused, Unavailable):
                self._in_doubt = was_in_doubt
                raise
            self._in_doubt = []
            self.sequence += len(values)
            return list(answer["positions"])


class _IdleConnection:
    """A connection that one thread keeps for its next request."""

    def __init__(self, connection: http.client.HTTPConnection, gateway: SplitResult) -> None:
        self._connections = [connection]
        self._owner, self._since = (os.getpid(), gateway), time.monotonic()

    def take(self, gateway: SplitResult) -> http.client.HTTPConnection | None:
        is_fresh = self._connections[0].sock and time.monotonic() - self._since < _REUSE
        return self._connections.pop() if is_fresh and self._owner == (os.getpid(), gateway) else None

    def __del__(self) -> None:
        for connection in self._connections:
            connection.close()


def _problem(response: http.client.HTTPResponse, body: bytes) -> dict[str, Any]:
    if response.getheader("Content-Type") == "application/problem+json":
        return dict(json.loads(body))
    return {"detail": response.reason}


def _whole_lines(response: http.client.HTTPResponse) -> Iterator[bytes]:
    """Ends when the connection does. A line that it has cut is left out."""
    try:
        while (line := response.readline()).endswith(b"\n"):
            if line.strip():
                yield line
    except _BROKEN:
        return
