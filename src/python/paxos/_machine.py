"""The program's state machine, and the adapter through which the library calls it."""

from __future__ import annotations

import functools
import hashlib
import inspect
import io
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, BinaryIO, ClassVar, NoReturn, TypeVar

from . import _native
from ._logging import logger
from ._timers import Timers
from ._values import Position, Value, to_bytes

if TYPE_CHECKING:
    from typing_extensions import Buffer

T = TypeVar("T")
Apply = Callable[[Value], object]

CHUNK = 1 << 18
"""How many bytes of a snapshot pass between Python and the library at once."""
_CALLBACKS = ("apply", "snapshot", "restore", "restore_from", "position")


class StateMachine:
    """What a service does with the values of the cluster. All replicas apply the same ones in the same
    order, so apply() must be deterministic. After an exception in it the replica ends.

    The replica calls these methods one at a time, mostly in threads of its own. None may be `async`.

    For timers, give it the attribute `timers = paxos.Timers()` and the method on_timer().
    """

    service_name: str | None = None
    """Services with different names can share one order, and never a state. Each gets all commands."""
    service_versions: tuple[int, int] | None = None
    """The lowest and the highest version of the service that this code can apply. None means (1, 1).

    Add one whenever apply(), on_timer() or the format of snapshots changes, and keep the former behaviour
    until Replica.upgrade() has switched the service. A new service begins with the lowest.
    """
    service_version: int = 1
    """The active version. The replica sets it."""

    def apply(self, command: Value) -> Buffer | None:
        """Applies the next command. Returns what Replica.call() returns."""
        raise NotImplementedError

    def snapshot(self) -> Buffer | Callable[[BinaryIO], object] | None:
        """Returns a copy of the state, if there shall be snapshots.

        For a large state, return a function that writes it to a file. That function runs in another thread
        while apply() goes on, so it needs a view of the state that no longer changes.
        """
        return None

    def restore(self, state: bytes) -> None:
        """Puts such a copy in the place of the state."""
        raise NotImplementedError

    def restore_from(self, file: BinaryIO) -> None:
        """Override this instead of restore() to read a large state piece by piece."""
        self.restore(file.read())

    def position(self) -> Position | None:
        """Returns the position of the last command that the state holds, if it is kept with the state."""
        return None

    def store_record(self, position: Position, record: bytes, replaces: bool) -> None:
        """Lets a database with position() have timers, request ids and versions. It runs after every value,
        and after restore(). Append the record to the earlier ones, or drop those if it replaces them. Store
        the position, and commit, unless on_batch_end() does. No other method may commit."""
        raise NotImplementedError

    def load_records(self) -> Buffer:
        """Returns the stored records, joined in their order. Override it together with store_record()."""
        raise NotImplementedError

    def on_batch_end(self) -> None:
        """Lets a database with position() commit once for many commands. Keep one transaction open in the
        other methods, store the position in it, and commit only here. Replies, snapshots and digests wait.

        It runs after the commands that have arrived together, after restore(), and once at the start. So
        there may be nothing to commit. Each replica has its own batches, so the state must not depend on
        where they end. It does not run after an exception: roll the open transaction back then.
        """

    def on_upgrade(self, version: int) -> None:
        """The service switches to this version, and may convert its state. This runs once, at the same place
        in the order on every replica. `service_version` changes afterwards."""

    def on_timer(self, key: Any) -> None:
        """A timer has fired, at the same place in the order on every replica. `key` is bytes. See Timers."""

    def digest(self) -> int | Buffer | str | None:
        """Returns a hash of the state. Replicas compare it about once a second, and one that differs from a
        majority ends. Python's hash() is of no use here, because it differs between processes."""
        return None


class Adapter:
    """Guards the machine with a lock, converts its results, and keeps its exceptions for the callers."""

    is_typed: ClassVar[bool] = False
    """Whether this is the adapter of a typed service, which native/machine/typed.rs asks for more."""

    def __init__(self, machine: StateMachine) -> None:
        if not callable(getattr(machine, "apply", None)) or isinstance(machine, type):
            raise TypeError(f"the state machine must be an object with a method apply(), not {machine!r}")
        self.machine: Any = machine
        self.has_position = overrides(machine, "position")
        self.has_digest = overrides(machine, "digest")
        self.digest_fails = False
        self.has_timers = isinstance(getattr(machine, "timers", None), Timers)
        self.has_records = overrides(machine, "store_record") and overrides(machine, "load_records")
        ends_batches = self._ends_batches()
        self.has_batches = ends_batches and self.has_position
        if ends_batches and not self.has_position:
            logger.warning("the replica will not call on_batch_end(), because the class lacks position()")
        name = getattr(machine, "service_name", None)
        self.service_name = name if isinstance(name, str) else None
        self.service_versions = _checked_versions(getattr(machine, "service_versions", None))
        self.type_name = type(machine).__qualname__
        self.lock = threading.RLock()
        self.is_held_here: Callable[[], bool] = self.lock._is_owned  # type: ignore[attr-defined]
        self.is_whole = True
        """False after a failed apply() or restore(). Nobody may see half a state."""
        self.may_be_rewound = False
        """After a restore(), only the library knows when the state has caught up again."""
        self.fatal_error: BaseException | None = None
        self.save_error: BaseException | None = None
        self.restore_error: BaseException | None = None
        self.looks: dict[int, Callable[[], None]] = {}
        self.writers: set[int] = set()
        """The threads that write a snapshot."""
        optional = {
            "on_timer": self.has_timers,
            "on_upgrade": self.service_versions is not None,
            "store_record": self.has_records,
            "load_records": self.has_records,
            "on_batch_end": self.has_batches,
        }
        self._require_plain_functions(*_CALLBACKS, *(name for name, is_used in optional.items() if is_used))

    def note(self, error: BaseException) -> None:
        """Sees every exception of the state machine. The test kit overrides this."""

    def read(self, machine: Any, look: Callable[[Any], T]) -> T:
        """Returns look(machine). The caller holds the lock."""
        return look(machine)

    def attach(self, replica: object) -> None:
        """Call this once the replica has opened."""

    def release(self) -> None:
        """Call this once the replica has ended. The garbage collector cannot see that the library holds this
        adapter, so a machine that refers to its replica would live for ever."""
        self.is_whole = False
        self.machine = None

    def begin_batch(self) -> tuple[Apply, Apply]:
        """Takes the lock for a run of commands. The library calls the results itself, which saves each
        command a frame. The second is for commands that need no further validation."""
        apply = self.machine.apply
        self.lock.acquire()
        return apply, apply

    def end_batch(self) -> None:
        self.lock.release()

    @staticmethod
    def reply_bytes(reply: Any) -> bytes:
        refuse_deferred(reply, "apply")
        try:
            return b"" if reply is None else to_bytes(reply)
        except TypeError:
            if reply:
                raise TypeError(f"apply() must return bytes or None, not {type(reply).__name__}") from None
            return b""

    def abort_command(self, error: BaseException) -> bytes:
        """Raises the error of apply() again, unless it is a rejection that needs an undo. Then it returns the
        reply."""
        self.fail("apply", error)

    def on_timer(self, key: bytes) -> None:
        with self.lock:
            try:
                refuse_deferred(self._fire(key), "on_timer")
            except BaseException as error:
                self.fail("on_timer", error)

    def run(self, method: str, *arguments: object) -> Any:
        """Calls a method whose exception ends the replica."""
        with self.lock:
            try:
                result = getattr(self.machine, method)(*arguments)
                refuse_deferred(result, method)
                return result
            except BaseException as error:
                self.fail(method, error)

    def load_records(self) -> bytes:
        records = self.run("load_records")
        try:
            return to_bytes(records)
        except TypeError as error:
            self.fail("load_records", error)

    def set_version(self, version: int) -> None:
        self.run("__setattr__", "service_version", version)

    def on_upgrade(self, version: int) -> None:
        if hasattr(self.machine, "on_upgrade"):
            self.run("on_upgrade", version)

    def digest(self) -> int | None:
        """An exception costs only that digest."""
        with self.lock:
            try:
                number = _digest_number(self.machine.digest()) if self.has_digest else None
            except Exception as error:
                self.note(error)
                if not self.digest_fails:
                    logger.exception("the state machine's digest() failed; the replica keeps trying")
                self.digest_fails = True
                return None
            self.digest_fails = False
            return number

    def position(self) -> Position | None:
        with self.lock:
            try:
                last = self.machine.position()
                if last is None:
                    return None
                return _checked(last if isinstance(last, Position) else Position(*last))
            except BaseException as error:
                self.fail("position", error)

    def snapshot(self, is_for_undo: bool) -> Callable[[_native.Stream], None] | None:
        """An exception counts as a failed save, which the replica retries."""
        with self.lock:
            try:
                state = self._copy_state(is_for_undo)
                if state is None:
                    return None
                refuse_deferred(state, "snapshot")
                return functools.partial(self._write, state if callable(state) else to_bytes(state))
            except BaseException as error:
                return functools.partial(self._write, error)

    def restore(self, stream: _native.Stream) -> None:
        with self.lock:
            self.is_whole, self.may_be_rewound = False, True
            try:
                self._load_state(stream)
                while stream.read(CHUNK):  # damage may show only at the end
                    pass
                self._finish_restore()
            except BaseException as error:
                self.note(error)
                self.restore_error = error
                raise
            self.is_whole, self.restore_error, self.fatal_error = True, None, None

    def look(self, token: int) -> None:
        if (look := self.looks.pop(token, None)) is not None:
            with self.lock:
                self.may_be_rewound = False
                look()

    def _write(
        self, state: bytes | Callable[[BinaryIO], object] | BaseException, stream: _native.Stream
    ) -> None:
        self.writers.add(threading.get_ident())
        try:
            if isinstance(state, BaseException):
                raise state
            if isinstance(state, bytes):
                stream.write(state)
            else:
                with io.BufferedWriter(_File(stream), CHUNK) as file:
                    refuse_deferred(state(file), "the function of snapshot")
            self.save_error = None
        except BaseException as error:
            self.note(error)
            self.save_error = error
            raise
        finally:
            self.writers.discard(threading.get_ident())

    def fail(self, method: str, error: BaseException) -> NoReturn:
        self.note(error)
        self.is_whole, self.fatal_error = False, error
        self._log_failure(method, error)
        raise error

    def _require_plain_functions(self, *methods: str) -> None:
        for name in methods:
            if is_deferred(getattr(self.machine, name, None)):
                raise TypeError(f"the state machine's {name}() must be a plain function: nothing awaits it")

    # A subclass may replace the following steps.

    def _ends_batches(self) -> bool:
        return overrides(self.machine, "on_batch_end")

    def _fire(self, key: bytes) -> object:
        return self.machine.on_timer(key)

    def _copy_state(self, is_for_undo: bool) -> Any:
        """Returns what StateMachine.snapshot() does."""
        return self.machine.snapshot() if hasattr(self.machine, "snapshot") else None

    def _load_state(self, stream: _native.Stream) -> None:
        file = io.BufferedReader(_File(stream), CHUNK)
        if overrides(self.machine, "restore_from"):
            refuse_deferred(self.machine.restore_from(file), "restore_from")
        else:
            refuse_deferred(self.machine.restore(file.read()), "restore")

    def _finish_restore(self) -> None:
        """Runs once the whole snapshot has proved intact."""

    def _log_failure(self, method: str, error: BaseException) -> None:
        logger.error("the state machine's %s() raised an exception", method, exc_info=error)


class _File(io.RawIOBase):
    def __init__(self, stream: _native.Stream) -> None:
        self._stream = stream

    def readable(self) -> bool:
        return True

    def writable(self) -> bool:
        return True

    def readinto(self, buffer: Buffer, /) -> int:
        view = memoryview(buffer).cast("B")
        data = self._stream.read(len(view))
        view[: len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        return self._stream.read(2**64 - 1)

    def write(self, buffer: Buffer, /) -> int:
        data = to_bytes(buffer)
        self._stream.write(data)
        return len(data)


def is_deferred(function: object) -> bool:
    """Whether calling it runs none of its body."""
    tests = inspect.iscoroutinefunction, inspect.isasyncgenfunction, inspect.isgeneratorfunction
    return any(test(function) for test in tests)


def refuse_deferred(result: object, name: str) -> None:
    """Catches what is_deferred() cannot see, such as an `async def` behind a decorator."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(f"{name}() returned a coroutine, which nothing awaits; make it a plain function")


def overrides(machine: object, name: str) -> bool:
    """Whether the machine has this method, and not from StateMachine."""
    method = getattr(machine, name, None)
    return callable(method) and getattr(method, "__func__", None) is not getattr(StateMachine, name)


def _digest_number(digest: int | Buffer | str | None) -> int | None:
    """A number of 64 bits stays as it is, so that it can equal that of a replica in Rust or C."""
    if digest is None or (isinstance(digest, int) and 0 <= digest < 2**64):
        return digest
    data = str(digest).encode() if isinstance(digest, (int, str)) else to_bytes(digest)
    return int.from_bytes(hashlib.blake2b(data, digest_size=8).digest(), "big")


def _checked_versions(versions: object) -> tuple[int, int] | None:
    if versions is None:
        return None
    if isinstance(versions, tuple) and len(versions) == 2 and all(type(one) is int for one in versions):
        lowest, highest = versions
        if 1 <= lowest <= highest < 2**32:
            return lowest, highest
    raise ValueError(f"service_versions must be (lowest, highest), such as (1, 2), and not {versions!r}")


def _checked(position: Position) -> Position:
    fields = (position.log_id, 32), (position.instance, 64), (position.index, 32), (position.digest, 64)
    if not all(isinstance(number, int) and 0 <= number < 2**bits for number, bits in fields):
        raise ValueError(f"position() returned {position!r}, which no command has")
    return position
