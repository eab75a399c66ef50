"""Nodes come and go through the library."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import paxos
import pytest
from machines import LONG, Counter, configure, until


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


def test_replicas_leave_it_to_their_nodes_to_end_after_a_recovery(port):
    config = configure(port, 3, data="data-%i", cluster="recovery", suspect="1s", cache="4MiB")

    def start(stack, id):
        return stack.enter_context(paxos.Node(config, id, f"data-{id}")).replica(Counter())

    with ExitStack() as stack:
        for replica in [start(stack, id) for id in (1, 2, 3)]:
            replica.call(b"before", LONG)
    subprocess.run([os.environ["PAXOS_BIN"], "recover", "data-3", "--alone", "--yes"], check=True)
    with ExitStack() as stack:
        former = [start(stack, id) for id in (1, 2)]
        former[0].call(b"in the old log", LONG)
        survivor = start(stack, 3)
        for id, replica in enumerate(former, 1):
            with pytest.raises(paxos.Ended, match="recover"):
                until(lambda replica=replica: not replica.call(b"until it ends", LONG))
            assert any(Path(f"data-{id}").glob("superseded-*"))
        assert survivor.call(b"in the new log", LONG) == b"4"
