"""Total-order broadcast: every learner gets the same values in the same order.

A Client submits values, a Learner gets all of them, and a Replica applies them to a state machine. See
docs/program/embedding.md. Timeouts are seconds; None never ends. All calls that wait let other threads run, and
have a form for asyncio.
"""

from __future__ import annotations

import asyncio
import enum
import os
import warnings
import weakref
from typing import Any, AsyncIterator, Callable, Iterator, NamedTuple, Optional, TypeVar, Union

from .native import ffi, lib

__all__ = [
    "Client",
    "Ended",
    "Error",
    "FailureKind",
    "Learner",
    "NotSaved",
    "Outcome",
    "Position",
    "Reentrant",
    "Replica",
    "StateMachine",
    "TimedOut",
    "TooLong",
    "Trimmed",
    "Value",
    "WrongConfiguration",
]

Path = Union[str, "os.PathLike[str]"]
T = TypeVar("T")


class Outcome(enum.Enum):
    """What became of a command that got no reply."""

    NOT_SUBMITTED = lib.PAXOS_OUTCOME_NOT_SUBMITTED
    UNKNOWN = lib.PAXOS_OUTCOME_UNKNOWN
    APPLIED = lib.PAXOS_OUTCOME_APPLIED


class FailureKind(enum.Enum):
    """Why a client, learner or replica has ended."""

    CLOSED = lib.PAXOS_KIND_CLOSED
    CONFIGURATION = lib.PAXOS_KIND_CONFIGURATION
    DUPLICATE_ID = lib.PAXOS_KIND_DUPLICATE_ID
    SESSION_ENDED = lib.PAXOS_KIND_SESSION_ENDED
    TRIMMED = lib.PAXOS_KIND_TRIMMED
    OTHER_ORDER = lib.PAXOS_KIND_OTHER_ORDER
    STATE_MACHINE = lib.PAXOS_KIND_STATE_MACHINE
    STORAGE = lib.PAXOS_KIND_STORAGE
    SYSTEM = lib.PAXOS_KIND_SYSTEM
    INTERNAL = lib.PAXOS_KIND_INTERNAL


class Error(Exception):
    """What went wrong, in a sentence."""

    outcome: Optional[Outcome] = None
    """Set by Replica.call(). Only NOT_SUBMITTED is safe to retry."""
    kind: Optional[FailureKind] = None
    """Set if the client, learner or replica has ended."""
    position: Optional[Position] = None
    """The command for which apply() has raised."""


class TimedOut(Error, TimeoutError):
    """It did not happen in the given time. It still may."""


class TooLong(Error, ValueError):
    """The value has more than 1 MiB. It was not submitted."""


class Trimmed(Error):
    """The acceptors no longer keep what is needed next."""


class WrongConfiguration(Error, ValueError):
    """The configuration is wrong. Each line names a place and a problem."""


class Ended(Error):
    """The client, learner or replica has ended."""


class Reentrant(Error, RuntimeError):
    """The replica was used from within its own apply() or read()."""


class NotSaved(Error):
    """The replica could not save its state."""


_ERRORS = {
    lib.PAXOS_REENTRANT: Reentrant,
    lib.PAXOS_NOT_SAVED: NotSaved,
    lib.PAXOS_TIMED_OUT: TimedOut,
    lib.PAXOS_TOO_LONG: TooLong,
    lib.PAXOS_TRIMMED: Trimmed,
    lib.PAXOS_CONFIGURATION: WrongConfiguration,
}


def _check(code: int) -> None:
    if code == lib.PAXOS_OK:
        return
    error = _ERRORS.get(code, Ended)(ffi.string(lib.paxos_error()).decode())
    if outcome := lib.paxos_error_outcome():
        error.outcome = Outcome(outcome)
    if kind := lib.paxos_error_kind():
        error.kind = FailureKind(kind)
    at = ffi.new("paxos_position *")
    if lib.paxos_error_position(at):
        error.position = Position(at.log_id, at.instance, at.index)
    try:
        raise error
    finally:
        del error  # a reference cycle would keep the callers' frames and their sockets alive


def _opened(pointer: Any) -> Any:
    if pointer == ffi.NULL:
        _check(lib.paxos_error_number())
    return pointer


def _ms(timeout: Optional[float]) -> int:
    return -1 if timeout is None else max(0, round(timeout * 1000))


class Position(NamedTuple):
    """The place of a value in the order, the same for all learners."""

    log_id: int
    instance: int
    index: int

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


def _value(value: Any) -> Value:
    at = value.position
    return Value(
        ffi.buffer(value.bytes, value.length)[:] if value.length else b"",
        Position(at.log_id, at.instance, at.index),
        value.client,
        value.session,
        value.sequence,
    )


class Client:
    """Submits values. As a context manager it waits at the end until all are decided."""

    def __init__(self, conf: Path, id: int) -> None:
        self._client = ffi.gc(_opened(lib.paxos_client_open(os.fsencode(conf), id)), lib.paxos_client_close)

    def submit(self, value: bytes) -> int:
        """Submits a value, and returns its ticket. Waits while too many are on the way."""
        ticket = ffi.new("uint64_t *")
        _check(lib.paxos_submit(self._client, ffi.from_buffer(value), len(value), ticket))
        return ticket[0]

    def wait(self, ticket: int, timeout: Optional[float] = None) -> None:
        """Waits until a value is decided, and so are all before it."""
        _check(lib.paxos_wait(self._client, ticket, _ms(timeout)))

    async def decided(self, ticket: int, timeout: Optional[float] = None) -> None:
        """The same for asyncio."""
        await asyncio.to_thread(self.wait, ticket, timeout)

    def resume_after(self, timeout: Optional[float] = None) -> int:
        """Returns how many values of earlier clients with this id are in the order, for ever."""
        values = ffi.new("uint64_t *")
        _check(lib.paxos_resume_after(self._client, _ms(timeout), values))
        return values[0]

    def finish(self) -> None:
        """Waits until all submitted values are decided, and ends the client."""
        client, self._client = self._client, ffi.NULL
        ffi.gc(client, None)  # finishing it frees it
        _check(lib.paxos_client_finish(client))

    def close(self) -> None:
        """Ends the client at once."""
        ffi.release(self._client)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, error: Any, *_: Any) -> None:
        if error is None:
            self.finish()
        else:
            self.close()


class Learner:
    """Gets all values in their order, with a loop or one by one."""

    def __init__(
        self, conf: Path, id: int, after: Optional[Position] = None, *, oldest: bool = False
    ) -> None:
        """Begins behind a position, or else with the first value, or with the oldest that is left."""
        if oldest:
            learner = lib.paxos_learner_open_oldest(os.fsencode(conf), id)
        else:
            at = ffi.NULL
            if after is not None:
                at = ffi.new("paxos_position *", dict(after._asdict()))
            learner = lib.paxos_learner_open(os.fsencode(conf), id, at)
        self._learner = ffi.gc(_opened(learner), lib.paxos_learner_close)
        self._value = ffi.new("paxos_value *")

    def receive(self, timeout: Optional[float] = None) -> Value:
        """Waits for the next value."""
        _check(lib.paxos_receive(self._learner, _ms(timeout), self._value))
        return _value(self._value)

    def fileno(self) -> int:
        """For select() and its like. When it is readable, and every 100 ms at the latest, call receive(0)
        until it raises TimedOut."""
        return lib.paxos_learner_fd(self._learner)

    def close(self) -> None:
        """Ends the learner."""
        ffi.release(self._learner)

    def __iter__(self) -> Iterator[Value]:
        return self

    def __next__(self) -> Value:
        return self.receive()

    def __aiter__(self) -> AsyncIterator[Value]:
        return self

    async def __anext__(self) -> Value:
        return await asyncio.to_thread(self.receive)

    def __enter__(self) -> Learner:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()


class StateMachine:
    """What a service does with the values of the cluster. All replicas apply the same ones in the same
    order, so apply() must depend on nothing but the state and the command. After an exception in it the
    replica ends."""

    def apply(self, command: Value) -> Optional[bytes]:
        """Applies the next command. Returns what Replica.call() returns."""
        raise NotImplementedError

    def snapshot(self) -> Optional[bytes]:
        """Returns a copy of the state, if there shall be snapshots."""
        return None

    def restore(self, state: bytes) -> None:
        """Puts such a copy in the place of the state."""
        raise NotImplementedError

    def position(self) -> Optional[Position]:
        """Returns the position of the last command that the state holds, if it is kept with the state."""
        return None


def _append(buffer: Any, data: bytes) -> None:
    lib.paxos_append(buffer, ffi.from_buffer(data), len(data))


def _finalizer(function: Callable[[Any], Any], callbacks: object) -> Callable[[Any], None]:
    """A closing replica saves, so its callbacks must outlive it. A forked child lacks its threads."""
    pid, getpid = os.getpid(), os.getpid

    def finalize(replica: Any, _callbacks: object = callbacks) -> None:
        if getpid() == pid:
            function(replica)

    return finalize


class Replica:
    """A state machine that applies all commands of the cluster, and submits some."""

    def __init__(self, conf: Path, id: int, directory: Path, machine: StateMachine) -> None:
        """Keeps its snapshot in this directory."""

        @ffi.callback("int(void *, const paxos_value *, paxos_buffer *)", error=1)
        def apply(_: Any, command: Any, reply: Any) -> int:
            _append(reply, machine.apply(_value(command)) or b"")
            return 0

        @ffi.callback("int(void *, paxos_buffer *)", error=1)
        def snapshot(_: Any, copy: Any) -> int:
            state = machine.snapshot()
            if state is None:
                return 1
            _append(copy, state)
            return 0

        @ffi.callback("int(void *, const uint8_t *, uintptr_t)", error=1)
        def restore(_: Any, copy: Any, length: int) -> int:
            machine.restore(ffi.buffer(copy, length)[:])
            return 0

        @ffi.callback("int(void *, paxos_position *)", error=1)
        def position(_: Any, last: Any) -> int:
            at = machine.position()
            if at is None:
                return 1
            last.log_id, last.instance, last.index = at
            return 0

        self._machine = machine
        self._functions = (apply, snapshot, restore, position)
        functions = ffi.new("paxos_machine *", [ffi.NULL, *self._functions])[0]
        replica = lib.paxos_replica_open(os.fsencode(conf), id, os.fsencode(directory), functions)
        self._replica = ffi.gc(_opened(replica), _finalizer(lib.paxos_replica_close, self._functions))
        # This also runs at exit, while the interpreter can still serve the callbacks.
        self._stop = weakref.finalize(self, _finalizer(lib.paxos_replica_stop, None), self._replica)

    def call(self, command: bytes, timeout: Optional[float] = None) -> bytes:
        """Submits a command, and returns the reply of this replica's apply()."""
        reply = ffi.new("paxos_bytes *")
        _check(lib.paxos_call(self._replica, ffi.from_buffer(command), len(command), _ms(timeout), reply))
        try:
            return ffi.buffer(reply.bytes, reply.length)[:] if reply.length else b""
        finally:
            lib.paxos_free(reply[0])

    async def acall(self, command: bytes, timeout: Optional[float] = None) -> bytes:
        """The same for asyncio."""
        return await asyncio.to_thread(self.call, command, timeout)

    def read(self, look: Callable[[Any], T], timeout: Optional[float] = None) -> T:
        """Returns look(machine). The state then holds everything that any replica had replied before."""
        seen = []

        @ffi.callback("void(void *, void *)")
        def see(_: Any, __: Any) -> None:
            try:
                seen.append((look(self._machine), None))
            except BaseException as error:  # the caller's, not the replica's
                seen.append((None, error))

        _check(lib.paxos_read(self._replica, _ms(timeout), see, ffi.NULL))
        result, error = seen[0]
        if error is not None:
            raise error
        return result

    def save(self, timeout: Optional[float] = None) -> None:
        """Makes everything durable that this replica has applied, or raises NotSaved."""
        _check(lib.paxos_replica_save(self._replica, _ms(timeout)))

    def close(self) -> None:
        """Saves the state if it can, and ends the replica. Waiting and later calls raise Ended."""
        code = lib.paxos_replica_stop(self._replica)
        if code == lib.PAXOS_NOT_SAVED:
            warnings.warn(ffi.string(lib.paxos_error()).decode(), RuntimeWarning, stacklevel=2)
        else:
            _check(code)
        self._stop.detach()

    def __enter__(self) -> Replica:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()
