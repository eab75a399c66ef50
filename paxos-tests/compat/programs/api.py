"""Uses all of the Python package of version 0.2.0: python3 api.py paxos.conf. The cluster must not have
trimmed its log, and nobody else may submit meanwhile. Takes the ids 120 to 129."""

import asyncio
import contextlib
import os
import pathlib
import select
import sys
import tempfile
import time

from paxos import (
    Client,
    Ended,
    Error,
    Learner,
    Position,
    Replica,
    StateMachine,
    TimedOut,
    TooLong,
    Trimmed,
    Value,
    WrongConfiguration,
)

conf, tag, LONG, MIB = sys.argv[1], os.urandom(16), 20.0, 1 << 20
temporary = tempfile.TemporaryDirectory()
directory = pathlib.Path(temporary.name)


@contextlib.contextmanager
def raises(kind):
    try:
        yield
    except kind:
        return
    raise AssertionError(f"no {kind.__name__}")


assert issubclass(Error, Exception) and all(
    issubclass(e, Error) for e in (Ended, TimedOut, TooLong, Trimmed, WrongConfiguration)
)
assert (
    issubclass(TimedOut, TimeoutError)
    and issubclass(TooLong, ValueError)
    and issubclass(WrongConfiguration, ValueError)
)
with raises(WrongConfiguration):
    Client(directory / "none", 120)
at = Position(log_id=0xAB, instance=17, index=3)
assert (
    str(at) == "000000ab.17.3"
    and Position.parse(text=str(at)) == at == (0xAB, 17, 3)
    and at < Position(0xAB, 18, 0)
)
assert (at.log_id, at.instance, at.index) == tuple(at)
made = Value(bytes=b"x", position=at, client=1, session=2, sequence=3)
assert made == Value(b"x", at, 1, 2, 3)
assert StateMachine().snapshot() is None and StateMachine().position() is None
with raises(NotImplementedError):
    StateMachine().apply(command=made)
with raises(NotImplementedError):
    StateMachine().restore(state=b"")

with Client(conf=pathlib.Path(conf), id=120) as client:
    before = client.resume_after(timeout=LONG)
    ticket = client.submit(value=tag)
    assert ticket == 1
    client.wait(ticket=ticket, timeout=LONG)
    client.wait(ticket)
    asyncio.run(client.decided(ticket=client.submit(bytearray(b"\0\n\xff")), timeout=LONG))
    asyncio.run(client.decided(ticket))
    with raises(TooLong):
        client.submit(bytes(MIB + 1))
    client.submit(b"")
client = Client(conf, 120)
assert client.resume_after() == before + 3
client.submit(memoryview(b"last"))
client.finish()
Client(conf, 121).close()

values = []
with Learner(conf, 120) as learner:
    for value in learner:
        values.append(value.position)
        if value.bytes == tag:
            break
_, tagged, who, session, sequence = value
assert (who, sequence) == (value.client, value.sequence) == (120, before)
learner = Learner(conf=conf, id=121, after=None, oldest=True)
assert learner.receive().position == values[0]
learner.close()


async def first_of(learner):
    async for value in learner:
        return value


with Learner(conf, 122, tagged) as learner:
    select.select([learner.fileno()], [], [], 0.1)
    value = learner.receive(timeout=LONG)
    assert (value.bytes, value.session) == (b"\0\n\xff", session)
    assert next(learner).bytes == b""
    value = asyncio.run(first_of(learner))
    assert value.bytes == b"last" and value.session > session
    with raises(TimedOut):
        learner.receive(0)


class Count(StateMachine):
    count, restored = 0, False

    def apply(self, command):
        self.count += 1
        return None if command.bytes == b"quiet" else b"%d" % self.count

    def snapshot(self):
        return b"%d" % self.count

    def restore(self, state):
        self.count, self.restored = int(state), True


class Positioned(Count):
    last = tagged

    def apply(self, command):
        assert command.bytes != b"break", "this exception is expected"
        self.last = command.position
        return super().apply(command)

    def position(self):
        return self.last


with Replica(conf=conf, id=123, directory=directory / "a", machine=Positioned()) as replica:
    assert replica.call(command=b"x", timeout=LONG) == b"4"
    assert replica.call(b"quiet") == b""
    assert asyncio.run(replica.acall(command=b"x", timeout=LONG)) == b"6"
    assert asyncio.run(replica.acall(b"x")) == b"7"
    with raises(ZeroDivisionError):
        replica.read(lambda _: 1 / 0)
    with raises(TooLong):
        replica.call(bytes(MIB + 1))
    assert replica.read(look=lambda machine: machine.count, timeout=LONG) == 7
    with raises(Ended):
        replica.call(b"break", LONG)
replica = Replica(conf, 124, str(directory / "b"), Count())
for i in range(1, 21):
    assert int(replica.call(bytes(MIB), LONG)) == len(values) + 8 + i
time.sleep(1)  # a snapshot is written
replica.close()
with Replica(conf, 124, directory / "b", Count()) as replica:
    assert replica.read(lambda machine: (machine.count, machine.restored), LONG) == (len(values) + 28, True)
temporary.cleanup()
print("ok: Python")
