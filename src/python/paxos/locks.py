"""Locks with leases and fencing tokens. docs/program/events.md shows how to run them.

with Lock(locks, "printer") as held:      # `locks` is the service, or a Remote
    storage.write(page, fencing_token=held.token)
"""

from __future__ import annotations

import os
import socket
import threading
import uuid
from collections.abc import Callable
from typing import NamedTuple

import paxos
from paxos.leases import Lease, LeaseLost, Link, checked_name, deadline_after
from paxos.remote import Remote

__all__ = ["HeldLock", "Holder", "LeaseLost", "Lock", "Locks"]


class Holder(NamedTuple):
    owner: str
    token: int


class Locks(paxos.Service):
    """The service. It emits `NAME/acquired` and `NAME/released`, each with the Holder."""

    service_name = "locks"
    holders: dict[str, Holder] = {}
    last_token: int = 0

    @paxos.command
    def acquire(self, name: str, owner: str, seconds: float) -> int:
        """Returns a token that is higher than those of all earlier holders. Use each `owner` only once."""
        if name not in self.holders:
            self.last_token += 1
            self.holders[name] = Holder(owner, self.last_token)
            self.emit(f"{name}/acquired", self.holders[name])
        holder = self.holders[name]
        if holder.owner != owner:
            raise paxos.Rejected(f"{holder.owner} holds {name}", code="wait", data={"owner": holder.owner})
        self.timers.set(name, seconds)
        return holder.token

    @paxos.command
    def renew(self, name: str, owner: str, seconds: float) -> None:
        self._check(name, owner)
        self.timers.set(name, seconds)

    @paxos.command
    def release(self, name: str, owner: str) -> None:
        self._check(name, owner)
        self.timers.cancel(name)
        self.on_timer(name)

    @paxos.query
    def held(self, prefix: str = "") -> dict[str, Holder]:
        return {name: holder for name, holder in self.holders.items() if name.startswith(prefix)}

    def on_timer(self, name: str) -> None:
        self.emit(f"{name}/released", self.holders.pop(name))

    def _check(self, name: str, owner: str) -> None:
        if name not in self.holders or self.holders[name].owner != owner:
            raise paxos.Rejected(f"{owner} does not hold {name}", code="lost")


class Lock:
    """The client of one lock. Threads can share it. It is not reentrant, and waiters have no order.

    Others wait for up to `seconds` if the holder dies. `on_lost` runs in another thread.
    """

    def __init__(
        self,
        service: Locks | Remote,
        name: str,
        *,
        seconds: float = 30,
        on_lost: Callable[[], object] | None = None,
    ) -> None:
        self._link, self.name, self._on_lost = Link(service, seconds), checked_name(name), on_lost
        self._blocks: dict[int, _Block] = {}
        """By process, because a forked child must not wait for its parent's threads."""

    def acquire(self, timeout: float | None = None) -> HeldLock:
        """Waits for the lock, or raises paxos.TimedOut. With a timeout of 0 it tries once."""
        owner = f"{socket.gethostname()}:{os.getpid()}:{uuid.uuid4().hex}"
        proof, deadline = {"name": self.name, "owner": owner}, deadline_after(timeout)
        request = {**proof, "seconds": self._link.seconds}
        token, begun = self._link.obtain(
            "acquire", request, f"{self.name}/released", deadline, lambda _: proof
        )
        held = HeldLock(self._link, proof, begun, self._on_lost)
        held._term.outlive_reference()
        held.token = token
        return held

    def __enter__(self) -> HeldLock:
        block = self._blocks.setdefault(os.getpid(), _Block())
        block.turn.acquire()
        try:
            block.held = self.acquire().__enter__()
        except BaseException:
            block.turn.release()
            raise
        return block.held

    def __exit__(self, *exception: object) -> None:
        block = self._blocks.get(os.getpid())
        if block is None or block.held is None:  # The block began in the parent of this process.
            return
        held, block.held = block.held, None
        try:
            held.__exit__(*exception)
        finally:
            block.turn.release()


class _Block:
    """The `with` blocks of one Lock take turns, so a block finds its lease in any thread."""

    def __init__(self) -> None:
        self.turn = threading.Lock()
        self.held: HeldLock | None = None


class HeldLock(Lease):
    """A `with` block releases it at its end, and raises LeaseLost if it was lost before."""

    token: int
    """The fencing token. What the lock protects should refuse a lower token than the last one."""

    def release(self) -> None:
        """Raises LeaseLost if the lock was lost before. A second call does nothing."""
        if not self._term.is_over.is_set():
            was_valid = self.is_valid
            self._term.give_back()
            if not was_valid:
                raise LeaseLost(f"the lock {self._term.proof['name']} was lost while it was in use")

    def __enter__(self) -> HeldLock:
        self._enter()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind is None:
            self.release()
        else:
            self._term.give_back()
