"""Nodes come and go through the library."""

import paxos
import pytest
from machines import LONG


def test_a_node_joins_and_outlives_the_first(port: int) -> None:
    config = paxos.Config({1: f"127.0.0.1:{port}"}, cluster="members", suspect="3s", cache="4MiB")
    with paxos.Node(config, 1, "first") as first:
        members = first.members()
        with pytest.raises(paxos.Unsupported, match="only node that votes"):
            members.remove(1, LONG)
        with pytest.raises(paxos.WrongConfiguration):
            members.add("no host")
        added = members.add(f"127.0.0.1:{port + 2}", LONG)
        assert (added.id, [node.votes for node in added.nodes]) == (2, [True, False])
        with paxos.Node.join(added.seed, 2, "second", timeout=LONG):
            assert any(members.list(LONG).nodes[1].votes for _ in range(3000))
            assert members.list(LONG).seeds == f"127.0.0.1:{port},127.0.0.1:{port + 2}"
            assert members.lead(2, LONG).leader == 2
            assert members.remove(1, LONG).nodes == (paxos.Member(2, f"127.0.0.1:{port + 2}", True),)
            assert paxos.Members(members.config()).list(LONG).leader == 2
