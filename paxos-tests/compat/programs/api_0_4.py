"""Uses what the Python package has gained in release 0.4.0. Never adapt it to a change.

It runs its own nodes, so it needs a network of its own, and a directory with only the key file `keys`.
typed.py and database.py use the rest.
"""

import asyncio
import contextlib
import dataclasses
import itertools
import json
import pathlib
import socket
import subprocess
import sys
import time
import uuid

from paxos import (
    Client,
    Config,
    Error,
    FailureKind,
    Learner,
    Malformed,
    Member,
    MemberList,
    Members,
    Node,
    Outcome,
    Overloaded,
    Rejected,
    RequestId,
    Server,
    Service,
    StateMachine,
    TimedOut,
    Unsupported,
    WrongConfiguration,
    command,
    query,
    serve,
)
from paxos.remote import OutcomeUnknown, Producer, Refused, Remote, RemoteError, RemoteValue, Unavailable
from paxos.testing import Counterexample, Step, simulate

LONG, DAY = 120, 24 * 3600
READ, WRITE = "a-token-for-reading", "a-token-for-writing"


class Account(Service):
    service_name, service_versions = "account", (1, 2)
    state_types = (dataclasses.make_dataclass("Alarm", ["key"]),)
    transient = ("output",)

    balance = 0
    fired = []

    def __init__(self):
        self.output = sys.stderr

    @command
    def add(self, amount: int = 1) -> int:
        if amount < 0:
            raise Rejected("negative")
        self.balance += amount * self.service_version
        return self.balance

    @command
    def remind(self):
        self.timers.set("soon", 0.02)
        self.timers.set("never", DAY)
        assert self.timers.cancel("never") and self.timers.remaining("never") is None

    @command
    def lie(self) -> int:
        return "text"

    @query
    def alarms(self):
        return self.fired

    @query
    def times(self, factor: int) -> int:
        return self.balance * factor

    def on_timer(self, key):
        self.fired.append(self.state_types[0](key))

    def on_upgrade(self, version):
        self.add(100 * version)


class Sum(Service):
    total = 0

    @command
    def add(self, amount):
        self.total += amount
        return self.total


class Echo(StateMachine):
    def apply(self, command):
        return command.bytes


@contextlib.contextmanager
def raises(expected, **attributes):
    caught = []
    try:
        yield caught
    except expected as error:
        assert {name: getattr(error, name) for name in attributes} == attributes, vars(error)
        caught.append(error)
    assert caught, f"no {expected.__name__}"


def until(condition):
    deadline = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < deadline, "waited in vain"
        time.sleep(0.01)


def cluster(name, port):
    config = Config({1: f"127.0.0.1:{port}"}, cluster=name, key="keys", suspect="2s")
    return config, Node(config, 1, name)


def without_a_cluster():
    assert RequestId.from_key(key="abc") == RequestId(0xBA7816BF8F01CFEA, 0x414140DE5DAE2223)
    assert RequestId.from_key(uuid.UUID(int=1)) == RequestId.from_key(str(uuid.UUID(int=1)).encode())
    assert Account.add.encode() == b'["account",{"add":{"amount":1}}]'
    assert Account().remind.encode() == b'["account","remind"]'
    assert Sum.add.encode(amount=3) == b'{"add":{"amount":3}}'
    assert Sum().add(2) == Sum.add(Sum(), 2) == 2
    assert issubclass(Overloaded, Error)


def a_typed_service():
    with cluster("typed", 7100)[1] as node:
        account = node.service(service=Account())
        replica = account.replica
        node.wait_leadership(is_leader=True, timeout=LONG)
        replica.wait_ready(timeout=LONG)
        for key in "key", b"key", RequestId.from_key("key"):
            assert account.add.using(timeout=LONG, request_id=key)() == 1
        with raises(Rejected, outcome=Outcome.REFUSED, args=("negative",)):
            account.add(-1)
        with raises(Malformed, outcome=Outcome.NOT_SUBMITTED):
            account.add("text")
        with raises(Malformed, outcome=Outcome.APPLIED):
            account.lie()
        commands = [Account.add.encode(2), Account.add.encode(-1), Account.lie.encode(), b'["account","no"]']
        replies = replica.call_many(commands=commands, timeout=LONG)
        assert replies[:2] == [b'{"ok":3}', b'{"rejected":"negative"}']
        assert [list(json.loads(reply)) for reply in replies[2:]] == [["unencodable"], ["malformed"]]
        assert account.remind() is None
        assert replica.wait_until(look=lambda state: len(state.fired), timeout=LONG) == 1
        account.alarms().clear()  # a copy
        replica.upgrade(version=2, timeout=LONG)
        assert account.add(amount=1) == 205 and account.times.using(timeout=LONG)(2) == 410
        until(lambda: replica.status().version == 2)
        status = replica.status()
        assert (status.queued, status.is_stuck, status.failure, status.transfer_error) == (
            0,
            False,
            None,
            None,
        )
        assert 0 <= status.clock_offset < DAY
        for handle in replica, node:
            with raises(TimedOut):
                handle.wait_failure(timeout=0)
        replica.save(LONG)
        replica.close()
        assert replica.wait_failure().kind is FailureKind.CLOSED

        account = node.service(Account())
        assert [alarm.key for alarm in account.alarms()] == ["soon"]
        over_http(account)
        asyncio.run(with_asyncio(node, account))


def over_http(account):
    tokens = pathlib.Path("tokens")
    tokens.write_text(f"read {READ}\nwrite {WRITE}\n")
    with serve(service=account, address="127.0.0.1:0", tokens=tokens, tls=None) as server:
        remote = Remote(gateways=[server.url], read_token=READ, write_token=WRITE, timeout=LONG, tls=None)
        for _ in range(2):
            assert remote.command(command={"add": {"amount": 1}}, key="remote") == 207
        assert remote.query(query={"times": {"factor": 2}}) == 414
        with raises(Refused, status=422, code="rejected") as caught:
            remote.command({"add": {"amount": -1}})
        assert caught[0].problem["detail"] == "negative"
        tokens.write_text(f"read {READ}\n")
        server.reload()
        with raises(RemoteError, status=401):
            remote.command("remind")
    with raises(Unavailable):
        Remote(server.url, timeout=0.1).command("remind")
    with socket.create_server(("127.0.0.1", 7190)), raises(OutcomeUnknown, key="unanswered"):
        Remote("http://127.0.0.1:7190", timeout=0.5).command("remind", key="unanswered")
    with raises(WrongConfiguration):
        serve(account, "127.0.0.1:0", tls=("none", "none"))


async def with_asyncio(node, account):
    replica = account.replica
    await node.await_leadership(is_leader=True, timeout=LONG)
    await replica.await_ready(timeout=LONG)
    await replica.aupgrade(version=2, timeout=LONG)
    assert await account.add.acall(1) == await account.times.acall(factor=1) == 209
    assert await replica.acall_many(commands=[Account.add.encode()], timeout=LONG) == [b'{"ok":211}']
    assert await replica.await_until(look=lambda state: state.balance, timeout=LONG) == 211
    node.close()
    for handle in replica, node:
        assert (await handle.await_failure(timeout=LONG)).kind is FailureKind.CLOSED


def a_batch_that_fails():
    config = Config({1: "127.0.0.1:7200", 2: "127.0.0.1:7202"}, cluster="silent", data="none")
    with Node(config, 1, "silent") as node, node.replica(Echo()) as replica, raises(TimedOut) as caught:
        replica.call_many([b"one", b"two"], 0.01)
    assert [type(result) for result in caught[0].results] == [TimedOut, TimedOut]


def plain_values():
    config, node = cluster("values", 7300)
    pathlib.Path("values.conf").write_text(str(config))
    with node, Client(config) as client, Learner(config, "auto", passive=True) as learner:
        client.wait(client.submit(b"first"), LONG)
        assert learner.receive(LONG).client == client.id
        gateway = subprocess.Popen([sys.executable, "-m", "paxos", "gateway", "values.conf"])
        try:
            remote = Remote("http://127.0.0.1:7080", timeout=LONG)
            assert next(remote.values(oldest=True)).bytes == b"first"
            position = remote.submit(value="second")
            producer: Producer = remote.producer(id=7, sequence=0)
            third, fourth = producer.submit("third", b"\xff")
            assert (producer.id, producer.sequence) == (7, 2)
            expected = [RemoteValue(third, 7, 0, b"third"), RemoteValue(fourth, 7, 1, b"\xff")]
            assert list(itertools.islice(remote.values(after=position), 2)) == expected
        finally:
            gateway.terminate()
            gateway.wait()
        server: Server = serve(node.replica(Echo()), "127.0.0.1:0", allow_hosts=["proxy"])
        assert Remote(server.url, timeout=LONG).command(b"\0\xff") == b"\0\xff"
        server.close()


def members_change():
    config, first = cluster("members", 7400)
    with first:
        members = Members(conf=config)
        with raises(Unsupported):
            first.members().remove(id=1, timeout=LONG)
        with raises(WrongConfiguration):
            members.replace(id=1, host="no host", timeout=LONG)
        added: MemberList = members.add(host="127.0.0.1:7402", timeout=LONG)
        assert added.nodes[1] == Member(id=2, address="127.0.0.1:7402", votes=False)
        assert "2=127.0.0.1:7402" in str(members.config())
        with Node.join(seed=added.seed, id=added.id, directory="joined", key="keys", timeout=LONG):
            until(lambda: members.list(timeout=LONG).nodes[1].votes)
            assert members.lead(id=2, timeout=LONG).leader == 2


def simulations():
    def make_command(random):
        return Sum.add.encode(random.randrange(9))

    def adds(step: Step[Sum]):
        if step.command is not None:
            total = step.before.total + json.loads(step.command)["add"]["amount"]
            assert step.after.total == total == json.loads(step.reply)["ok"]

    simulate(
        machine=Sum, command=make_command, step_invariants=[adds], previous_version=Sum, seeds=range(1, 2)
    )
    with raises(Counterexample, seed=1):
        simulate(Sum, make_command, invariants=[lambda state: state.total < 9])


without_a_cluster()
a_typed_service()
a_batch_that_fails()
plain_values()
members_change()
simulations()
print("ok: Python")
