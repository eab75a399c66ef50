"""A state machine whose commands are methods, and whose state is its attributes."""

from __future__ import annotations

import copy
import functools
import hashlib
import json
import sys
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, ClassVar, TypeVar, cast

from . import _state
from ._commands import Command, Method, Query, is_deferred
from ._machine import StateMachine
from ._messages import MISMATCH, dump, parse
from ._timers import Timers

if TYPE_CHECKING:
    from typing_extensions import Self

    from ._replica import Replica
    from ._values import Value

F = TypeVar("F", bound=Callable[..., Any])

DELETED = "$deleted"
"""A snapshot lists under this name the initial attributes that the service has deleted."""
DIGEST_BUDGET = 32 << 10
"""On average, a request for a digest encodes at most this many bytes. `typed/machine.rs` samples alike."""


class _NoTimers:
    def __get__(self, service: object, owner: type | None = None) -> _NoTimers:
        if service is None:  # Tools that list a class's attributes must be able to get each.
            return self
        raise AttributeError("a service has timers only if it defines on_timer(), or sets timers = Timers()")


def _changing(callback: F) -> F:
    """Marks a callback that runs on every replica, so that it may call commands like any other method."""

    @functools.wraps(callback)
    def run(service: Service, argument: object) -> object:
        outer, service._may_change = service._may_change, True
        try:
            return callback(service, argument)
        finally:
            service._may_change = outer

    return cast(F, run)


class Service(StateMachine):
    """A replicated object. Mark its methods with @command or @query, and give it to Node.service().

    All attributes are its state, from which snapshots and digests follow. Attributes of the class are the
    initial values, unless their names are in capitals. Only commands and on_timer() may change the state,
    and they must be deterministic: no clock, no random numbers, and no loop over a set.

    A command that raises Rejected fails only its caller. Nothing is rolled back, so reject before you change
    anything. Any other exception ends every replica, because the state may be half changed.
    """

    __slots__ = ("_classes", "_initial", "_instance", "_may_change", "_replica", "_size")

    timers: Timers = _NoTimers()  # type: ignore[assignment]
    transient: ClassVar[tuple[str, ...]] = ()
    """Names of attributes that are no part of the state, such as a logger."""
    state_types: ClassVar[tuple[type, ...]] = ()
    """Dataclasses, named tuples and enums in the state, beside those in the module or in annotations."""

    _is_paxos_service: ClassVar[bool] = True
    _commands: ClassVar[dict[str, Command]] = {}
    _queries: ClassVar[dict[str, Query]] = {}
    _defaults: ClassVar[dict[str, Any]] = {}
    _classes: _state.Classes
    _initial: bytes | None
    _instance: int
    _may_change: bool
    _replica: Replica | None
    _size: int

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        if vars(cls).get("__slots__"):
            raise TypeError(f"{cls.__name__} must keep its state in ordinary attributes, not in __slots__")
        members = {name: one for base in reversed(cls.__mro__) for name, one in vars(base).items()}
        for name, member in members.items():
            if isinstance(member, Method) and name in _RESERVED:
                raise TypeError(f"{name}() belongs to paxos.Service, so the method needs another name")
        cls._commands = {name: one for name, one in members.items() if isinstance(one, Command)}
        cls._queries = {name: one for name, one in members.items() if isinstance(one, Query)}
        cls._defaults = {name: one for name, one in members.items() if _is_initial_value(cls, name, one)}
        if cls.on_timer is not Service.on_timer and isinstance(members["timers"], _NoTimers):
            cls.timers = Timers()
        if "on_upgrade" in vars(cls) and not is_deferred(cls.on_upgrade):  # which the replica will refuse
            cls.on_upgrade = _changing(cls.on_upgrade)  # type: ignore[method-assign]

    def __new__(cls, *arguments: object, **keywords: object) -> Self:
        if cls.__init__ is object.__init__ and (arguments or keywords):
            raise TypeError(f"{cls.__name__}() takes no arguments")
        service = super().__new__(cls)
        service._initial, service._replica = None, None
        service._instance, service._may_change, service._size = 0, False, 0
        vars(service).update(copy.deepcopy(cls._defaults))
        return service

    @property
    def replica(self) -> Replica:
        """The replica that runs this service, for its status, for waits, and to close it."""
        if self._replica is None:
            raise AttributeError("the service has no replica yet; give it to Node.service()")
        return self._replica

    def on_timer(self, key: Any) -> None:
        """A timer has fired, at the same place in the order on every replica. `key` is a str."""

    @_changing
    def apply(self, command: Value) -> bytes:
        self._instance = command.position.instance
        return self._dispatch("command", self._commands, command.bytes, self.service_name)

    def snapshot(self) -> bytes:
        attributes = self._attributes()
        deleted = sorted(json.loads(self._initial or b"{}").keys() - attributes.keys())
        if self._awaits_upgrade():  # a replica of the former release must not adopt the new attributes
            initial = _state.read(self._initial or b"{}", self._classes)
            before, now = (_state.write_unshared(one, self._classes) for one in (initial, attributes))
            unchanged = dict(before.items() & now.items())
            attributes = {name: one for name, one in attributes.items() if name not in unchanged}
        return _state.write({**attributes, DELETED: deleted} if deleted else attributes, self._classes)

    def restore(self, state: bytes) -> None:
        assert self._initial is not None
        # An attribute that the snapshot lacks is new in this release, and gets its initial value.
        attributes = {**_state.read(self._initial, self._classes), **_state.read(state, self._classes)}
        for name in attributes.pop(DELETED, ()):
            attributes.pop(name, None)
        for name in self._attributes().keys() - attributes.keys():
            del vars(self)[name]
        vars(self).update((name, one) for name, one in attributes.items() if name not in self.transient)
        self._size = len(state)

    def digest(self) -> int | None:
        """A large state is compared less often. Return None to turn the comparison off."""
        bits = (self._size // DIGEST_BUDGET).bit_length()
        if self._instance * 0x9E3779B97F4A7C15 % 2**64 >> (64 - bits) or self._awaits_upgrade():
            return None
        data = _state.write(self._attributes(), self._classes, for_digest=True)
        self._size = len(data)
        return int.from_bytes(hashlib.sha256(data).digest()[:8], "big")

    def _prepare(self) -> None:
        """Finds mistakes in the class before the first command does."""
        if self._initial is not None:
            raise ValueError("this service has been given to a replica before; make a new one")
        kind, methods = type(self), self._commands.values()
        for method in methods:
            _ = method.converters
        candidates = [*self.state_types, *_state.hints_of(kind)]
        candidates += [hint for method in methods for hint in _state.hints_of(method.function)]
        for base in kind.__mro__[: kind.__mro__.index(Service)]:
            module = getattr(sys.modules.get(base.__module__), "__dict__", {})
            candidates += [one for one in (*vars(base).values(), *module.values()) if isinstance(one, type)]
        self._classes = _state.find_classes(candidates)
        self._initial = _state.write(self._attributes(), self._classes) if self._is_encoded() else b"{}"

    @_changing
    def _fire(self, key: bytes) -> object:
        return self.on_timer(key.decode(errors="surrogatepass"))  # type: ignore[func-returns-value]

    def _awaits_upgrade(self) -> bool:
        """Until then, peers may run a release whose state has other attributes."""
        return self.service_versions is not None and self.service_version < self.service_versions[1]

    def _is_encoded(self) -> bool:
        return type(self).snapshot is Service.snapshot

    def _attributes(self) -> dict[str, Any]:
        others = ("timers", "service_version", *self.transient)
        return {name: one for name, one in vars(self).items() if name not in others}

    def _answer(self, query: bytes) -> bytes:
        """Runs a query from the gateway, which has the form of a command."""
        return self._dispatch("query", self._queries, query, None)

    def _dispatch(self, what: str, methods: Mapping[str, Method], data: bytes, address: str | None) -> bytes:
        try:
            name, plain = _split(parse(data), address)
            if name not in methods:
                raise ValueError(f"there is no {what} {name[:40]!r}")
            arguments = methods[name].decode_arguments(plain)
        except MISMATCH as error:
            return dump({"malformed": f"the service cannot decode the {what}: {error}"})
        return methods[name].run(self, arguments)


_RESERVED = {*dir(Service), *Service.__annotations__}


def _split(plain: Any, address: str | None) -> tuple[str, Any]:
    """Returns the name of the method, and its arguments."""
    if address is not None:
        if not (isinstance(plain, list) and len(plain) == 2 and plain[0] == address):
            raise ValueError(f'it is not addressed to this service, as in ["{address}", ...]')
        plain = plain[1]
    if isinstance(plain, str):
        return plain, {}
    if not isinstance(plain, dict) or len(plain) != 1:
        raise ValueError("it must be the name of a method, or an object with that name as its only key")
    [(name, arguments)] = plain.items()
    return name, arguments


def _is_initial_value(kind: type[Service], name: str, value: object) -> bool:
    is_code = callable(value) or hasattr(type(value), "__get__")
    is_special = name.startswith(("__", "_abc_")) or name.isupper() or name in kind.transient
    return not (is_code or is_special or name in _RESERVED)
