"""Locks with leases and fencing tokens. docs/program/events.md shows how to run them.

with Lock(locks, "printer") as held:      # `locks` is the service, or a Remote
    storage.write(page, fencing_token=held.token)
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import threading
import uuid
from collections.abc import Callable
from typing import Any, NamedTuple

import paxos
from paxos.leases import Lease, LeaseLost, Link, checked_name, clean_up, deadline_after
from paxos.remote import _AWAITING, _BLOCKING, Remote, _Io, _run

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
        if (holder := self.holders.get(name)) and holder.owner != owner:
            raise paxos.Rejected(f"{holder.owner} holds {name}", code="wait", data={"owner": holder.owner})
        if not holder:
            self.last_token = max(self.last_token + 1, _lowest_token(self))
            self.holders[name] = Holder(owner, self.last_token)
            self.emit(f"{name}/acquired", self.holders[name])
        self.timers.set(name, seconds)
        return self.holders[name].token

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


def _lowest_token(locks: Locks) -> int:
    """A restore sets the count of tokens back, and not the clocks. Earlier levels must replay as they ran."""
    return int(locks.timers.now() * 1e6) if locks._keeper_ and locks._keeper_.has_level_7 else 0


class Lock:
    """The client of one lock. Threads and tasks can share it. It is not reentrant.

    Waiters have no order, and wait for up to `seconds` if the holder dies. `on_lost` runs in another thread,
    or in the event loop if the lock was awaited.

    A block may end in another thread. After a fork, only the process that has entered it ends it. Without a
    block, a lock is renewed until release(). It runs out earlier only if nothing refers to it, and the
    thread that acquired it has died of an exception, or the task that awaited it has ended. However short a
    timeout is, the service gets one second to answer.

    A cancelled task gives its lock back, also one that the service grants at that moment. It waits up to a
    second for that, and the release then goes on in the background.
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
        self._async_blocks: dict[asyncio.AbstractEventLoop, _AsyncBlock] = {}

    def acquire(self, timeout: float | None = None) -> HeldLock:
        """Waits for the lock, or raises paxos.TimedOut. With a timeout of 0 it tries once."""
        return _run(self._acquire(_BLOCKING, timeout))

    async def aacquire(self, timeout: float | None = None) -> HeldLock:
        """The same for asyncio. Cancelling it gives back a lock that is granted meanwhile."""
        return await self._acquire(_AWAITING, timeout)

    async def _acquire(self, io: _Io, timeout: float | None) -> HeldLock:
        owner = f"{socket.gethostname()}:{os.getpid()}:{uuid.uuid4().hex}"
        proof, deadline = {"name": self.name, "owner": owner}, deadline_after(timeout)
        request = {**proof, "seconds": self._link.seconds}
        token, begun = await self._link.obtain(
            io, "acquire", request, f"{self.name}/released", deadline, lambda _: proof
        )
        held = HeldLock(io, self._link, proof, begun, self._on_lost)
        held._term.outlive_reference(io)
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

    async def __aenter__(self) -> HeldLock:
        loop = asyncio.get_running_loop()
        block = self._async_blocks.setdefault(loop, _AsyncBlock())
        block.users += 1
        async with contextlib.AsyncExitStack() as stack:
            stack.callback(self._leave, loop)
            await stack.enter_async_context(block.turn)
            held = await stack.enter_async_context(await self.aacquire())
            block.stack = stack.pop_all()
        return held

    async def __aexit__(self, *exception: Any) -> None:
        await self._async_blocks[asyncio.get_running_loop()].stack.__aexit__(*exception)

    def _leave(self, loop: asyncio.AbstractEventLoop) -> None:
        block = self._async_blocks[loop]
        block.users -= 1
        if not block.users:
            del self._async_blocks[loop]


class _Block:
    """The `with` blocks of one Lock take turns, so a block finds its lease in any thread."""

    def __init__(self) -> None:
        self.turn = threading.Lock()
        self.held: HeldLock | None = None


class _AsyncBlock:
    """The `async with` blocks of one Lock and one event loop take turns in the same way."""

    stack: contextlib.AsyncExitStack
    """Ends the block whose turn it is."""

    def __init__(self) -> None:
        self.turn, self.users = asyncio.Lock(), 0


class HeldLock(Lease):
    """A `with` block releases it at its end, and raises LeaseLost if it was lost before."""

    token: int
    """The fencing token, of 64 bits. What the lock protects should refuse a lower token than the last one."""

    def release(self) -> None:
        """Raises LeaseLost if the lock was lost before. A second call does nothing."""
        _run(self._leave(_BLOCKING, None))

    async def arelease(self) -> None:
        """The same for asyncio. Cancelling it does not stop the release."""
        await clean_up(self._leave(_AWAITING, None))

    def __enter__(self) -> HeldLock:
        _run(self._enter(_BLOCKING))
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        _run(self._leave(_BLOCKING, kind))

    async def __aenter__(self) -> HeldLock:
        await self._enter(_AWAITING)
        return self

    async def __aexit__(self, kind: object, *_: object) -> None:
        await clean_up(self._leave(_AWAITING, kind), is_cancelled=kind is asyncio.CancelledError)

    async def _leave(self, io: _Io, kind: object) -> None:
        """`kind` is that of the block's exception, which LeaseLost must not replace."""
        if not self._term.is_over.is_set():
            was_valid = self.is_valid
            await self._term.give_back(io)
            if kind is None and not was_valid:
                raise LeaseLost(f"the lock {self._term.proof['name']} was lost while it was in use")
