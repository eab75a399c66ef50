"""Clients, learners, nodes and the command."""

import array
import concurrent.futures
import contextlib
import logging
import select
import subprocess
import sys
from pathlib import Path

import paxos
import pytest
from machines import LONG, Counter, configure, until, value

NUMBERS = array.array("d", range(100))


@pytest.mark.parametrize(
    "buffer", [NUMBERS, memoryview(NUMBERS)[::3], memoryview(bytes(24)).cast("i", (2, 3))]
)
def test_any_buffer_is_taken_whole(node, buffer):
    with node.client() as client, node.learner() as learner:
        client.submit(buffer)
        assert learner.receive(LONG).bytes == buffer.tobytes()


@pytest.mark.parametrize("wrong", ["text", 5, None, [1]])
def test_only_buffers_are_values(node, wrong):
    with node.client() as client, pytest.raises(TypeError):
        client.submit(wrong)


def test_closing_twice_and_within_with_is_harmless(config):
    with paxos.Client(config, 2) as client, paxos.Learner(config, 2) as learner:
        client.submit(b"x")
        client.finish()
        client.finish()
        client.close()
        learner.close()
    for use in lambda: client.submit(b"x"), client.resume_after, learner.receive, learner.fileno:
        with pytest.raises(paxos.Ended) as raised:
            use()
        assert raised.value.kind is paxos.FailureKind.CLOSED
    assert client.failure().kind is learner.failure().kind is paxos.FailureKind.CLOSED


def test_finish_after_close_does_not_claim_success(silent):
    client = paxos.Client(silent, 2)
    client.submit(b"x")
    client.close()
    with pytest.raises(paxos.Ended):
        client.finish()


def test_close_ends_the_waits_of_other_threads(silent):
    client, learner = paxos.Client(silent, 2), paxos.Learner(silent, 2)
    ticket = client.submit(b"x")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        uses = lambda: client.wait(ticket), client.resume_after, client.finish, learner.receive
        waits = [pool.submit(use) for use in uses]
        assert not concurrent.futures.wait(waits, 0.1).done
        client.close()
        learner.close()
        assert all(isinstance(wait.exception(LONG), paxos.Ended) for wait in waits)


def test_a_full_client_times_out_and_later_goes_on(silent):
    client, count = paxos.Client(silent, 2), 0
    with pytest.raises(paxos.TimedOut):
        for _ in range(1000):
            count = client.submit(bytes(1 << 20), timeout=0.01)
    with paxos.Node(silent, 1, "node"):
        assert client.submit(bytes(1 << 20), LONG) == count + 1
        client.finish()


def test_threads_that_share_a_learner_get_each_value_once(node):
    def receive():
        return [learner.receive(LONG).sequence for _ in range(1000)]

    with node.client() as client, node.learner() as learner, concurrent.futures.ThreadPoolExecutor(4) as pool:
        shares = [pool.submit(receive) for _ in range(4)]
        for _ in range(4000):
            client.submit(b"x")
        assert sorted(number for share in shares for number in share.result()) == list(range(4000))


def test_three_nodes_survive_the_loss_of_their_leader(port):
    nodes = [paxos.Node(configure(port, 3), id, f"node-{id}") for id in (1, 2, 3)]
    replicas = {node: node.replica(Counter()) for node in nodes}
    assert [replica.call(b"", LONG) for replica in replicas.values()] == [b"1", b"2", b"3"]
    until(lambda: any(node.is_leader() for node in nodes))
    leader = max(nodes, key=paxos.Node.is_leader)
    leader.close()
    assert leader.failure().kind is replicas.pop(leader).failure().kind is paxos.FailureKind.CLOSED
    assert [replica.call(b"", LONG) for replica in replicas.values()] == [b"4", b"5"]
    for node in nodes:
        node.close()


def test_a_node_is_durable_and_its_handles_keep_it_alive(port):
    config = paxos.Config({1: f"127.0.0.1:{port}"}, keep="16MiB")
    replica = paxos.Node(config, 1, "node").replica(Counter())
    assert replica.call(b"", LONG) == b"1"
    del replica
    with paxos.Node(config, 1, "node") as node:
        with node.learner() as learner:
            assert learner.receive(LONG).client == 1
        assert node.replica(Counter()).read(value, LONG) == 1


def test_wrong_configurations_say_what_is_wrong(silent):
    with pytest.raises(paxos.WrongConfiguration, match="kep"):
        paxos.Config({1: "127.0.0.1"}, kep="1GiB")
    with pytest.raises(paxos.WrongConfiguration, match="no node 7"):
        paxos.Node(silent, 7, "node")
    with pytest.raises(paxos.WrongConfiguration, match="missing.conf"):
        paxos.Config.load("missing.conf")
    assert str(paxos.Config.parse(str(silent))) == str(paxos.Config.load(b"paxos.conf"))
    assert "127.0.0.1:7000" in str(paxos.Config.single_node())


def test_messages_reach_logging(silent, caplog):
    caplog.set_level(logging.INFO, "paxos")
    with paxos.Node(silent, 1, "node"):
        until(lambda: any(entry.name == "paxos" and "started" in entry.message for entry in caplog.records))


def command(*arguments, **options):
    words = [sys.executable, "-m", "paxos", *arguments]
    return subprocess.run(words, capture_output=True, timeout=LONG, check=False, **options)


def test_the_command_submits_and_returns_its_status(node):
    assert command("client", "2", "paxos.conf", input=b"line\n").returncode == 0
    assert node.learner().receive(LONG).bytes == b"line"
    wrong = command("check", "missing.conf")
    assert (wrong.returncode, b"missing.conf" in wrong.stderr + wrong.stdout) == (78, True)


def test_keys_are_read_again(port):
    assert command("keygen", "paxos.key").returncode == 0
    config = configure(port, key=Path("paxos.key"), encrypt=True)
    assert "key none\n" in str(configure(port, key=None))
    with paxos.Node(config, 1, "node") as node, paxos.Replica(config, 2, "replica", Counter()) as replica:
        handles = node, replica, paxos.Client(config, 3), paxos.Learner(config, 3)
        for handle in handles:
            handle.reload_keys()
        Path("paxos.key").write_text("no key\n")
        for handle in handles:
            with pytest.raises(paxos.WrongConfiguration, match="paxos.key"):
                handle.reload_keys()
        assert replica.call(b"", LONG) == b"1"


@pytest.mark.parametrize("is_in_node", [False, True])
def test_select_tells_that_a_value_has_come(config, node, is_in_node):
    def drain():
        with contextlib.suppress(paxos.TimedOut):
            while True:
                values.append(learner.receive(0).bytes)

    learner = node.learner() if is_in_node else paxos.Learner(config, 2)
    with learner, node.client() as client:
        client.submit(b"first")
        values = [learner.receive(LONG).bytes]
        drain()
        client.submit(b"selected")
        while len(values) < 2:
            assert select.select([learner], [], [], LONG)[0] == [learner]
            drain()
        assert values == [b"first", b"selected"]
