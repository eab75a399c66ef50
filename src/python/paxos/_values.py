"""Plain data."""

from __future__ import annotations

import builtins
import hashlib
import os
from typing import TYPE_CHECKING, NamedTuple, Union
from uuid import UUID

if TYPE_CHECKING:
    from typing_extensions import Buffer

Path = Union[str, "os.PathLike[str]"]


class Position(NamedTuple):
    """The place of a value in the order, the same for all learners."""

    log_id: int
    instance: int
    index: int  # type: ignore[assignment]  # hides tuple.index

    def __str__(self) -> str:
        return f"{self.log_id:08x}.{self.instance}.{self.index}"

    @staticmethod
    def parse(text: str) -> Position:
        """Reads what str() has made."""
        log_id, instance, index = text.split(".")
        return Position(int(log_id, 16), int(instance), int(index))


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
