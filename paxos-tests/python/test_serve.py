"""paxos.serve, through the client paxos.remote."""

import paxos
import pytest
from machines import LONG, Counter
from paxos.remote import Refused, Remote, Unavailable
from test_services import Locks


class NamedLocks(Locks):
    service_name = "locks"

    @paxos.query
    def owner(self, name: str) -> str:
        return self.owners[name]


def test_a_service_takes_commands_and_queries_as_json(node):
    def acquire(owner):
        return {"acquire": {"name": "door", "owner": owner, "seconds": 600}}

    locks = node.service(NamedLocks())
    locks.replica.wait_ready(LONG)
    with paxos.serve(locks, "127.0.0.1:0") as server:
        remote = Remote(server.url)
        assert [remote.command(acquire("ada"), key="a retry") for _ in range(2)] == [1, 1]
        assert remote.query({"owner": {"name": "door"}}) == locks.owner("door") == "ada"
        for send, request, code in [
            (remote.command, acquire("bob"), "rejected"),
            (remote.command, acquire(7), "malformed"),
            (remote.query, acquire("ada"), "malformed"),
            (remote.query, {"owner": {"name": "none"}}, "service-failed"),
        ]:
            with pytest.raises(Refused) as raised:
                send(request)
            assert raised.value.code == code
    with pytest.raises(Unavailable):
        Remote(server.url, timeout=0.1).command(acquire("ada"))
    assert locks.acquire("door", "ada", 600) == 2


def test_a_state_machine_takes_bytes_and_only_loopback_is_open(node):
    replica = node.replica(Counter())
    with paxos.serve(replica, "127.0.0.1:0") as server:
        assert Remote(server.url).command(b"x") == b"1"
    for address, advice in [("0.0.0.0:0", "tokens"), ("7080", "not an address")]:
        with pytest.raises(paxos.WrongConfiguration, match=advice):
            paxos.serve(replica, address)
