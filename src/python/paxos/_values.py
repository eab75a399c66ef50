"""Plain data."""

from __future__ import annotations

import builtins
import hashlib
import os
import re
from typing import TYPE_CHECKING, NamedTuple, Union
from uuid import UUID

if TYPE_CHECKING:
    from typing_extensions import Buffer

Path = Union[str, "os.PathLike[str]"]
_POSITION = re.compile(r"([0-9a-f]+)\.(\d+)\.(\d+)(?:\.([0-9a-f]{16}))?", re.IGNORECASE)


class _Place(NamedTuple):
    log_id: int
    instance: int
    index: int  # type: ignore[assignment]  # hides tuple.index


class Position(_Place):
    """The place of a value in the order, the same for all learners.

    To resume after it, store str(position). That text also has the digest, which the tuple of three
    numbers lacks.
    """

    digest = 0
    """Stands for the log up to this place. Whoever resumes here stops if the log has another one, as after
    disks went back to snapshots. It is 0 below protocol level 7. Equality and order ignore it."""

    def __new__(cls, log_id: int, instance: int, index: int, digest: int = 0) -> Position:  # noqa: PYI034
        position = super().__new__(cls, log_id, instance, index)
        if digest:
            position.digest = digest
        return position

    def __str__(self) -> str:
        place = f"{self.log_id:08x}.{self.instance}.{self.index}"
        return f"{place}.{self.digest:016x}" if self.digest else place

    @staticmethod
    def parse(text: str) -> Position:
        """Reads what str() has made."""
        parts = _POSITION.fullmatch(text.strip())
        if parts is None:
            raise ValueError(f"{text!r} is not a position, such as 5f3c09aa.17.3.9c1e44d07b52a6f8")
        log_id, instance, index, digest = parts.groups("0")
        return Position(int(log_id, 16), int(instance), int(index), int(digest, 16))


class Value(NamedTuple):
    """A value that is decided."""

    bytes: bytes
    position: Position
    client: int
    """The id of the client that submitted it."""
    session: int
    """The number of the client's session. Each start has a larger one."""
    sequence: int
    """How many values of the client come before it, those of its earlier sessions included."""

    def command(self) -> builtins.bytes | None:
        """For learners: what apply() would get. A replica wraps a command that has a request id or a time
        stamp. None: the value only tells the time."""
        from ._native import unwrap_command  # which imports this module

        return unwrap_command(self.bytes, self.session, self.sequence)


class RequestId(NamedTuple):
    """Makes a command take effect once, however often it is submitted, and at whichever replica."""

    client: int
    """Tells one caller from all others."""
    sequence: int
    """Rises with each request of that caller."""

    def __str__(self) -> str:
        return f"{self.client}-{self.sequence}"

    @staticmethod
    def parse(text: str) -> RequestId:
        """Reads what str() has made."""
        try:
            client, sequence = text.split("-")
            return RequestId(int(client), int(sequence))
        except ValueError:
            raise ValueError(
                f"{text!r} is not CLIENT-SEQUENCE; use RequestId.from_key() for other keys"
            ) from None

    @staticmethod
    def from_key(key: Buffer | str | UUID) -> RequestId:
        """Returns the id for any key, such as an Idempotency-Key header. A UUID counts as its text."""
        data = str(key).encode() if isinstance(key, (str, UUID)) else to_bytes(key)
        digest = hashlib.sha256(data).digest()
        return RequestId(int.from_bytes(digest[:8], "big"), int.from_bytes(digest[8:16], "big"))


def to_bytes(data: Buffer) -> bytes:
    """Copies all of a buffer, whatever its shape and the size of its items."""
    return data if type(data) is bytes else memoryview(data).tobytes()
