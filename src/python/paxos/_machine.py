"""The program's state machine, and the adapter through which the library calls it."""

from __future__ import annotations

import functools
import hashlib
import inspect
import io
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, BinaryIO, NoReturn, TypeVar, cast

from . import _models, _native, _reads
from ._commands import Method, is_deferred, refuse_deferred
from ._logging import logger
from ._timers import Timers
from ._values import Position, Value, to_bytes

if TYPE_CHECKING:
    from typing_extensions import Buffer

    from ._door import Judgement
    from ._service import Service

T = TypeVar("T")
Apply = Callable[[Value], object]

_CHUNK = 1 << 18
_CALLBACKS = ("apply", "snapshot", "restore", "restore_from", "position")


class StateMachine:
    """What a service does with the values of the cluster. All replicas apply the same ones in the same
    order, so apply() must be deterministic. After an exception in it the replica ends.

    The replica calls these methods one at a time, mostly in threads of its own. None may be `async`.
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

    def __init__(self, machine: StateMachine) -> None:
        if not callable(getattr(machine, "apply", None)) or isinstance(machine, type):
            raise TypeError(f"the state machine must be an object with a method apply(), not {machine!r}")
        self.machine: Any = machine
        self.is_typed = getattr(machine, "_is_paxos_service", False) is True
        self.has_position = _overrides(machine, "position")
        self.has_digest = _overrides(machine, "digest")
        self.has_digested = self.digest_fails = False
        self.has_timers = isinstance(getattr(machine, "timers", None), Timers)
        self.has_records = _overrides(machine, "store_record") and _overrides(machine, "load_records")
        # An older program may have a command or a helper with this name.
        is_command = isinstance(inspect.getattr_static(machine, "on_batch_end", None), Method)
        ends_batches = _overrides(machine, "on_batch_end") and not is_command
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
        self.fatal_error: BaseException | None = None
        self.save_error: BaseException | None = None
        self.restore_error: BaseException | None = None
        self.looks: dict[int, Callable[[], None]] = {}
        self.writers: set[int] = set()
        """The threads that write a snapshot."""
        optional = {
            "on_timer": self.has_timers,
            "on_upgrade": self.service_versions is not None,
            "on_restore": self.is_typed,
            "store_record": self.has_records,
            "load_records": self.has_records,
            "on_batch_end": self.has_batches,
        }
        for name in (*_CALLBACKS, *(name for name, is_used in optional.items() if is_used)):
            if is_deferred(getattr(machine, name, None)):
                raise TypeError(f"the state machine's {name}() must be a plain function: nothing awaits it")
        self.built_in: set[str] = set()
        """The methods that a typed service has not overridden. They have quicker ways."""
        self.shape: tuple[str, Callable[[bytes], Judgement], bool] | None = None
        """That of a typed service, and how to judge its calls. See native/shape.rs."""
        self.emitter = _native.Emitter()
        self.event_bytes: int | None = None
        if self.is_typed:
            service = cast("Service", machine)
            service._prepare()
            if not self.has_position:
                service._keeper_.emitter, self.event_bytes = self.emitter, service.service_event_bytes
            self.built_in = {"digest", *_CALLBACKS} - service._keeper_.release.overridden
            if "apply" in self.built_in:
                door = service._keeper_.door
                self.shape = service._keeper_.shape, door.judge, door.only_draws and not door.needs_door

    def note(self, error: BaseException) -> None:
        """Sees every exception of the state machine. The test kit overrides this."""

    def read(self, machine: Any, look: Callable[[Any], T]) -> T:
        """Returns look(machine). The caller holds the lock."""
        return _reads.read(machine, look) if self.is_typed else look(machine)

    def attach(self, replica: object) -> None:
        """Tells a typed service that it runs."""
        self.machine._replica = replica
        if "snapshot" in self.built_in:
            _reads.guarded[id(self)] = self.machine._keeper_.defaultdicts

    def release(self) -> None:
        """Call this once the replica has ended. The garbage collector cannot see that the library holds this
        adapter, so a machine that refers to its replica would live for ever."""
        self.is_whole = False
        self.machine = None
        _reads.guarded.pop(id(self), None)

    def begin_batch(self) -> tuple[Apply, Apply]:
        """Takes the lock for a run of commands. The library calls the results itself, which saves each
        command a frame. The second is for commands that a door has judged."""
        apply = self.machine.apply
        appliers = apply, self.machine._apply_judged_ if self.shape else apply
        self.lock.acquire()
        return appliers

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

    def on_timer(self, key: bytes) -> None:
        with self.lock:
            try:
                on_timer = self.machine._fire if self.is_typed else self.machine.on_timer
                refuse_deferred(on_timer(key), "on_timer")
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

    def set_recorded_shape(self, has_shapes: bool, shape: str | None) -> int:
        """Returns the scheme of the digests from now on. An exception refuses the shape."""
        with self.lock:
            service: Service = self.machine
            service._keeper_.set_recorded(has_shapes, shape)
            return service._keeper_.digest_scheme(service)

    def start_digest(self) -> _native.StateCopy | None:
        """Copies the state of a typed service, which another thread then hashes. After None, the library asks
        digest(). An exception means that the state cannot be saved either."""
        if "digest" not in self.built_in or not self.has_digest:
            return None
        if self.shape is None and self.machine._awaits_upgrade():  # The library takes it for a StateMachine.
            return None
        with self.lock:
            try:
                state = cast("Service", self.machine)._keeper_.copy_for_digest(self.machine)
            except BaseException as error:
                if "snapshot" not in self.built_in:
                    return None
                self.note(error)
                raise
            self.has_digested = True
            return state

    def digest(self) -> int | None:
        """An exception in the first call ends the comparison: an older program may mean something else by the
        name. A later one costs only that digest."""
        with self.lock:
            try:
                number = _digest_number(self.machine.digest()) if self.has_digest else None
            except Exception as error:
                self.note(error)
                self.has_digest = self.has_digested
                if not self.has_digest:
                    logger.exception(
                        "the state machine's digest() failed, so this replica compares no digests"
                    )
                elif not self.digest_fails:
                    logger.exception("the state machine's digest() failed; the replica keeps trying")
                self.digest_fails = True
                return None
            self.has_digested, self.digest_fails = True, False
            return number

    def position(self) -> Position | None:
        with self.lock:
            try:
                last = self.machine.position()
                return None if last is None else _checked(Position(*last))
            except BaseException as error:
                self.fail("position", error)

    def snapshot(self) -> Callable[[_native.Stream], None] | None:
        """An exception counts as a failed save, which the replica retries."""
        with self.lock:
            try:
                if "snapshot" in self.built_in:
                    return functools.partial(self._write, self.machine._keeper_.start_snapshot(self.machine))
                state = self.machine.snapshot() if hasattr(self.machine, "snapshot") else None
                if state is None:
                    return None
                refuse_deferred(state, "snapshot")
                return functools.partial(self._write, state if callable(state) else to_bytes(state))
            except BaseException as error:
                return functools.partial(self._write, error)

    def restore(self, stream: _native.Stream) -> None:
        with self.lock:
            self.is_whole = False
            try:
                file = io.BufferedReader(_File(stream), _CHUNK)
                if _overrides(self.machine, "restore_from"):
                    refuse_deferred(self.machine.restore_from(file), "restore_from")
                elif "restore" in self.built_in:
                    self.machine._keeper_.restore(self.machine, functools.partial(stream.read, _CHUNK))
                else:
                    refuse_deferred(self.machine.restore(file.read()), "restore")
                while stream.read(_CHUNK):  # damage may show only at the end
                    pass
                if self.is_typed and inspect.ismethod(self.machine.on_restore):
                    refuse_deferred(_reads.read(self.machine, lambda one: one.on_restore()), "on_restore")
            except BaseException as error:
                self.note(error)
                self.restore_error = error
                raise
            self.is_whole, self.restore_error = True, None

    def look(self, token: int) -> None:
        if (look := self.looks.pop(token, None)) is not None:
            with self.lock:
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
                with io.BufferedWriter(_File(stream), _CHUNK) as file:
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
        logger.error("the state machine's %s() raised an exception", method, exc_info=error)
        if self.is_typed and _models.is_validation_error(error):
            logger.error(
                "a model that the service builds itself has refused its data, and the state may be half "
                "changed. Take the model as an argument, so that only its caller fails. To get past this "
                "command, catch ValidationError in it and raise paxos.Rejected"
            )
        raise error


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


def _overrides(machine: object, name: str) -> bool:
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
    fields = (position.log_id, 32), (position.instance, 64), (position.index, 32)
    if not all(isinstance(number, int) and 0 <= number < 2**bits for number, bits in fields):
        raise ValueError(f"position() returned {position!r}, which no command has")
    return position
