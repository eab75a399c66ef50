"""What mypy must know of a service. lint.sh checks this file, and nothing runs it."""

import paxos
from paxos.locks import Holder, Locks
from paxos.remote import Remote
from paxos.testing import Fixture
from typing_extensions import assert_type


async def reads_keep_their_types(node: paxos.Node, untyped: paxos.Replica) -> None:
    replica = node.service(Locks()).replica
    assert_type(replica.read(lambda locks: locks.last_token), int)
    assert_type(await replica.aread(lambda locks: locks.holders["door"]), Holder)
    assert_type(node.replica(Locks()).read_with_event_id(lambda locks: locks.last_token), tuple[int, str])
    assert_type(Fixture(Locks()).service.acquire("door", "ada", 30), int)
    untyped.read(lambda machine: machine.anything)


async def remote_calls_keep_their_types(remote: Remote) -> None:
    locks = remote.service(Locks)
    assert_type(locks.acquire("door", "ada", 30), int)
    assert_type(await locks.held.using(timeout=5).acall(prefix="d"), dict[str, Holder])
    async for event in await locks.replica.aevents("door/"):
        assert_type(event, paxos.Event)
    locks.acquire("door", "ada", "long")  # type: ignore[arg-type]
    await locks.acquire.using(request_id="key").acall("door")  # type: ignore[call-arg]
