"""What the Rust tests in processes/embedded.rs ask of the library, asked of the installed Python package and so of the C
functions below it: bindings.py CONF DIRECTORY. A cluster must run."""

import asyncio
import itertools
import select
import sys
import threading
import time

import paxos

conf, directory = sys.argv[1:]
PATIENCE = 60


class Text(paxos.StateMachine):
    """Appends every command, and replies how long it is then."""

    def __init__(self):
        self.text = b""

    def apply(self, command):
        if command.bytes == b"fail":
            raise ValueError("this is expected")
        self.text += command.bytes
        return str(len(self.text)).encode()

    def snapshot(self):
        return self.text

    def restore(self, state):
        self.text = state


def refuses(kind, call):
    try:
        call()
    except kind as error:
        return str(error)
    raise AssertionError(f"no {kind.__name__}")


def values():
    """Of all lengths up to some packets, with any bytes."""
    return [bytes((at * 7 + number) % 256 for at in range(number * number % 7001)) for number in range(300)]


def learners_get_the_submitted_bytes_in_one_order():
    learner = paxos.Learner(conf, 1, oldest=True)
    with paxos.Client(conf, 1) as client:
        assert client.resume_after(PATIENCE) == 0
        tickets = [client.submit(value) for value in values()]
        client.wait(tickets[-1], PATIENCE)
        refuses(paxos.TooLong, lambda: client.submit(bytes((1 << 20) + 1)))
    all_clients = iter(lambda: learner.receive(PATIENCE), None)
    came = list(itertools.islice((value for value in all_clients if value.client == 1), 300))
    assert [value.bytes for value in came] == values()
    assert [value.sequence for value in came] == list(range(300))
    refuses(paxos.TimedOut, lambda: learner.receive(0.01))
    after = paxos.Position.parse(str(came[100].position))
    with paxos.Learner(conf, 2, after) as later:
        assert [value for _, value in zip(range(199), later)] == came[101:]
    with paxos.Client(conf, 1) as client:
        assert client.resume_after(PATIENCE) == 300


def replicas_reply_what_apply_says():
    replicas = [paxos.Replica(conf, id, f"{directory}/replica-{id}", Text()) for id in (3, 4)]
    before = len(replicas[0].read(lambda machine: machine.text, PATIENCE))
    for number in range(1, 101):
        assert replicas[number % 2].call(b"12345", PATIENCE) == str(before + 5 * number).encode()
    threads = [threading.Thread(target=replica.call, args=(b"x", PATIENCE)) for replica in replicas * 10]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    texts = [replica.read(lambda machine: machine.text, PATIENCE) for replica in replicas]
    assert len(texts[0]) == before + 520 and texts[0] == texts[1]
    refuses(ZeroDivisionError, lambda: replicas[0].read(lambda machine: 1 / 0, PATIENCE))
    refuses(paxos.Ended, lambda: replicas[0].call(b"fail", PATIENCE))
    try:
        replicas[0].call(b"x", PATIENCE)
        raise AssertionError("it has ended")
    except paxos.Ended as error:
        assert (error.outcome, error.kind) == (paxos.Outcome.NOT_SUBMITTED, paxos.FailureKind.STATE_MACHINE)
        assert str(error.position) in str(error)


def select_tells_that_a_value_has_come():
    learner = paxos.Learner(conf, 6, oldest=True)
    with paxos.Client(conf, 6) as client:
        client.submit(b"selected")
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        select.select([learner], [], [], 0.1)
        try:
            while learner.receive(0).bytes != b"selected":
                pass
            return
        except paxos.TimedOut:
            pass
    raise AssertionError("it does not come")


async def asyncio_waits_as_well():
    learner = paxos.Learner(conf, 5, oldest=True)
    client = paxos.Client(conf, 5)
    await client.decided(client.submit(b"awaited"), PATIENCE)
    async for value in learner:
        if value.bytes == b"awaited":
            break
    client.close()


def errors_are_sentences():
    assert "no-such-file" in refuses(paxos.WrongConfiguration, lambda: paxos.Client("no-such-file", 1))


learners_get_the_submitted_bytes_in_one_order()
replicas_reply_what_apply_says()
select_tells_that_a_value_has_come()
asyncio.run(asyncio_waits_as_well())
errors_are_sentences()
print("bindings.py: all is as in Rust")
