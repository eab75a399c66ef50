"""The errors of clients and learners, and the options that no other test needs."""

import asyncio

import paxos
import pytest
from machines import LONG, Counter, configure, until
from paxos.remote import Remote


class Ticker(paxos.Service):
    service_versions = (1, 2)
    count: int = 0

    @paxos.command
    def tick(self) -> None:
        self.count += self.service_version
        self.emit("tick", self.count)


def test_a_learner_tells_a_position_of_another_order(config):
    with paxos.Client(config) as client, paxos.Learner(config, "auto", passive=True) as learner:
        client.wait(client.submit(b"first"), LONG)
        first = learner.receive(LONG)
        assert first.client == client.id
    foreign = first.position._replace(log_id=2 if first.position.log_id == 1 else 1)
    with paxos.Learner(config, 3, foreign) as learner, pytest.raises(paxos.Ended) as caught:
        learner.receive(LONG)
    assert caught.value.kind is paxos.FailureKind.OTHER_ORDER


def test_a_learner_of_a_trimmed_log_must_ask_for_the_oldest_value(port):
    config = configure(port, keep="16MiB", mtu=9000, suspect="200ms")
    with paxos.Node(config, 1, "node") as node, node.client() as client:
        with pytest.raises(paxos.Trimmed) as caught:
            for _ in range(100):
                client.wait([client.submit(bytes(1 << 20)) for _ in range(8)][-1], LONG)
                with paxos.Learner(config, "auto", passive=True) as learner:
                    learner.receive(LONG)
        assert caught.value.kind is paxos.FailureKind.TRIMMED
        with paxos.Learner(config, 4, oldest=True) as learner:
            assert learner.receive(LONG).sequence > 0


def test_a_program_awaits_an_upgrade_an_event_id_and_the_end_of_a_client(config, node):
    async def main():
        ticker = node.service(Ticker())
        await ticker.tick.acall()
        await ticker.replica.aupgrade(2, LONG)
        await ticker.tick.acall()
        count, id = await ticker.replica.aread_with_event_id(lambda state: state.count, LONG)
        with await ticker.replica.aevents(oldest=True, timeout=LONG) as events:
            assert (await events.areceive(LONG)).value == 1
            assert await events.areceive(LONG) == paxos.Event(id, "tick", count) and count == 3
        client = paxos.Client(config, 7)
        await client.asubmit(b"last")
        await client.afinish()
        with paxos.Client(config, 7) as again:
            assert again.resume_after(LONG) == 1

    asyncio.run(main())


def test_the_status_of_a_healthy_replica(node):
    with node.replica(Counter()) as replica:
        replica.call(b"add", LONG)
        until(
            lambda: replica.status().is_ready and replica.status().lag == 0 and replica.status().leader == 1
        )
        status = replica.status()
        assert status.agreement is paxos.Agreement.UNCHECKED and 0 <= status.clock_offset < LONG
        assert (status.is_stuck, status.failure, status.transfer_error) == (False, None, None)


def test_a_gateway_takes_bytes_and_checks_its_certificate_at_once(node):
    replica = node.replica(Counter())
    with paxos.serve(replica, "127.0.0.1:0", allow_hosts=["proxy"]) as server:
        assert Remote(server.url, timeout=LONG).command(b"\0\xff") == b"1"
    with pytest.raises(paxos.WrongConfiguration, match="none"):
        paxos.serve(replica, "127.0.0.1:0", tls=("none", "none"))
