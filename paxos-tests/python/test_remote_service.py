"""Remote.service: a service's own class, called through gateways."""

import asyncio
import contextlib
import copy
import socket
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, Optional, Union
from unittest import mock

import paxos
import pydantic
import pytest
from machines import LONG, configure
from ordinary import CALLS, describe, holder_of
from paxos.locks import Lock, Locks
from paxos.remote import Refused, Remote
from ports import draw_ports
from test_ordinary import SCALED


@dataclass
class Ticket:
    number: int
    buyer: str


class SoldOut(paxos.Rejected):
    code = "sold-out"


class Patch(pydantic.BaseModel):
    name: str = ""
    state: Literal["open", "closed"] = "open"


class User(pydantic.BaseModel):
    name: str
    password: str = pydantic.Field("", exclude=True)


class Office(paxos.Service):
    service_name = "office"
    sold: list[Ticket] = []

    @paxos.command
    def buy(self, buyer: str, limit: pydantic.PositiveInt = 1000) -> Ticket:
        if len(self.sold) >= limit:
            raise SoldOut("no seat is left", data={"sold": len(self.sold)})
        self.sold.append(Ticket(len(self.sold) + 1, buyer))
        self.emit("sold", self.sold[-1])
        return self.sold[-1]

    @paxos.command
    def patch(self, patch: Patch) -> list[str]:
        return sorted(patch.model_fields_set)

    @paxos.command
    def join(self, user: User) -> User:
        return user

    @paxos.command
    def tag(self, tags: list[str] = []) -> list[str]:  # noqa: B006
        tags.append("new")
        return tags

    @paxos.command
    def lie(self) -> int:
        return "one"

    @paxos.query
    def count(self) -> int:
        return len(self.sold)

    @paxos.query
    def ticket(self, number: int) -> Ticket:
        if number < 1:
            raise paxos.Rejected("tickets begin with 1", code="low")
        return self.sold[number - 1]

    @paxos.query
    def among(self, *numbers: int) -> int:
        return len(numbers)


@contextlib.contextmanager
def served(node, service, **options):
    node.service(service).replica.wait_ready(LONG)
    with paxos.serve(service, "127.0.0.1:0", **options) as server:
        yield server.url


@pytest.fixture
def offices(node):
    """The same service, in this process and through its gateway."""
    with served(node, local := Office()) as url:
        yield local, Remote(url, timeout=LONG).service(Office)


@pytest.fixture
def frozen():
    """The URL of a gateway that takes connections, and never answers."""
    with socket.create_server(("127.0.0.1", 0), backlog=128) as listener:
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"


def result_of(method, *arguments):
    try:
        return describe(method(*arguments))
    except paxos.Error as error:
        return type(error), error.outcome, getattr(error, "code", None), getattr(error, "data", None)


def test_replies_and_errors_are_those_of_a_local_call(offices):
    local, remote = offices
    assert remote.buy.using(request_id="first")("ada") == remote.ticket(number=1) == Ticket(1, "ada")
    for call in [
        lambda office: office.buy("bob", limit=1),
        lambda office: office.buy("bob", limit=0),
        lambda office: office.buy(7),
        lambda office: office.buy("long" * (1 << 20)),
        lambda office: office.buy.using(request_id="first")("ada"),
        lambda office: office.buy.using(request_id="first")("bob"),
        lambda office: office.buy.encode("bob"),
        lambda office: office.patch(Patch(name="a")),
        lambda office: office.tag(),
        lambda office: office.lie(),
        lambda office: office.ticket(0),
        lambda office: asyncio.run(office.buy.acall("bob", 1)),
        lambda office: asyncio.run(office.count.acall()),
    ]:
        assert result_of(call, remote) == result_of(call, local)
    with pytest.raises(SoldOut, match="^no seat is left$"):
        remote.buy("bob", 1)
    with pytest.raises(TypeError, match="buyer"):
        remote.buy()
    assert remote.count() == 1


def test_the_differences_are_those_that_the_reference_lists(offices):
    local, remote = offices
    user = User(name="ada", password="secret")
    assert (local.join(user).password, remote.join(user).password) == ("secret", "")
    with pytest.raises(paxos.Error, match=r"ticket\(\): the query has failed"):
        remote.ticket(9)
    with pytest.raises(paxos.Malformed, match="number: expected int"):
        remote.ticket("9")
    with pytest.raises(TypeError, match=r"among\(\) can have no \*args"):
        remote.among(1, 2)
    for use in lambda: remote.sold, lambda: setattr(remote, "sold", []):
        with pytest.raises(AttributeError, match="Office has no command or query .* in another process"):
            use()
    with pytest.raises(AttributeError, match="another process, so it has no `read` here"):
        remote.replica.read(len)
    with pytest.raises(TypeError, match="no instance"):
        Remote("http://127.0.0.1:1").service(local)
    with mock.patch.object(remote, "count", return_value=7):
        assert copy.copy(remote).count() == 7
    assert remote.count() == 0


def test_events_and_their_errors_are_those_of_a_local_subscription(offices):
    async def follow(office):
        with await office.replica.aevents("sold", oldest=True) as events:
            first, bookmark = await events.__anext__(), events.bookmark
            with pytest.raises(paxos.TimedOut):
                await events.areceive(0.01)
        with pytest.raises(paxos.Ended):
            await events.areceive()
        with pytest.raises(paxos.EventsLost):
            office.replica.events(after=first.id[:-1] + "01"[first.id[-1] == "0"])
        return first, bookmark, next(office.replica.events(oldest=True))

    local, remote = offices
    remote.buy("ada")
    assert asyncio.run(follow(remote)) == asyncio.run(follow(local))


def test_a_worker_ignores_the_fields_that_a_later_release_has_added_to_a_result(node):
    @dataclass
    class Seat:
        number: int

    def release(ticket):
        class Desk(paxos.Service):
            @paxos.command
            def nested(self) -> dict[str, list[tuple[int, Optional[ticket]]]]:  # noqa: UP045
                return {"a": [(1, Ticket(2, "ada")), (3, None)]}

            @paxos.query
            def either(self) -> Union[ticket, Patch]:  # noqa: UP007
                return Ticket(2, "ada")

        return Desk

    with served(node, release(Ticket)()) as url:
        earlier = Remote(url).service(release(Seat))
        assert earlier.nested() == {"a": [(1, Seat(2)), (3, None)]}
        with pytest.raises(paxos.Malformed, match=r"either\(\) has run, but its reply does not fit"):
            earlier.either()


def test_a_worker_with_a_further_argument_makes_the_same_call_until_it_uses_that(offices):
    class Later(paxos.Service):
        @paxos.command
        def buy(self, buyer: str, limit: int = 1000, row: int = 0) -> Ticket: ...

    _, earlier = offices
    later = earlier._remote_.service(Later)
    for office in later, earlier, later:
        assert office.buy.using(request_id="key")("ada") == Ticket(1, "ada")
    with pytest.raises(paxos.Malformed, match="'row' is unknown"):
        later.buy("bob", row=2)


def test_any_request_id_makes_a_retry_safe(offices):
    local, remote = offices
    shared = ["key", "é", uuid.uuid4(), b"\xff"]
    keys = [*shared, paxos.request_id(), "", " key", "key ", '"key"', "a\nb", "k" * 256]
    for _ in range(2):
        numbers = [remote.buy.using(request_id=key).using(timeout=LONG)("ada").number for key in keys]
        assert numbers == list(range(1, len(keys) + 1))
    assert [local.buy.using(request_id=key)("ada").number for key in shared] == [1, 2, 3, 4]


def test_each_kind_of_call_sends_its_own_token(node):
    Path("tokens").write_text(f"read {'r' * 16}\nwrite {'w' * 16}")
    with served(node, Office(), tokens="tokens") as url:
        assert Remote(url, write_token="w" * 16).service(Office).buy("ada").number == 1
        reader = Remote(url, read_token="r" * 16).service(Office)
        assert reader.count() == 1
        with pytest.raises(Refused, match="token"):
            reader.buy("bob")


def test_a_lock_takes_the_object_like_a_remote(node):
    with served(node, Locks()) as url:
        locks = Remote(url).service(Locks)
        with Lock(locks, "door") as held, pytest.raises(paxos.TimedOut):
            assert locks.held()["door"].token == held.token
            Lock(locks, "door").acquire(timeout=0.1)


def test_a_call_without_a_gateway_ends_with_its_timeout(port, frozen):
    for url, text, outcome in [
        (f"http://127.0.0.1:{port}", f"was not submitted .*:{port}: .*refused", paxos.Outcome.NOT_SUBMITTED),
        (frozen, "may take effect .*timed out", paxos.Outcome.UNKNOWN),
    ]:
        office = Remote(url, timeout=0.05).service(Office)
        with pytest.raises(paxos.TimedOut, match=rf"no gateway has answered buy\(\), which {text}") as raised:
            office.buy("ada")
        assert raised.value.outcome is outcome
        with pytest.raises(paxos.TimedOut, match=r"no gateway has answered count\(\) \(127"):
            asyncio.run(office.count.acall())


def test_waiting_calls_leave_the_loop_and_its_executor_free(offices):
    local, remote = offices
    is_held, may_go = threading.Event(), threading.Event()
    holder = threading.Thread(target=local.replica.read, args=(lambda _: (is_held.set(), may_go.wait(LONG)),))

    async def main():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        calls = [asyncio.ensure_future(remote.buy.acall("ada")) for _ in range(200)]
        cancelled = asyncio.ensure_future(remote.buy.acall("bob"))
        with pytest.raises(paxos.TimedOut, match="waited behind") as raised:
            await asyncio.ensure_future(remote.buy.using(timeout=0.05).acall("bob"))
        assert raised.value.outcome is paxos.Outcome.NOT_SUBMITTED
        cancelled.cancel()
        assert not await asyncio.to_thread(any, [call.done() for call in calls])
        may_go.set()
        return await asyncio.gather(*calls)

    holder.start()
    assert is_held.wait(LONG)
    assert sorted(ticket.number for ticket in asyncio.run(main())) == list(range(1, 201))
    holder.join()
    assert remote.count() == 200


def test_a_cancelled_call_does_not_delay_the_exit(program, port):
    process = program(f"""
        import asyncio, paxos.locks, paxos.remote
        remote = paxos.remote.Remote("http://127.0.0.1:{port}", timeout=float("inf"))
        asyncio.run(asyncio.wait_for(remote.service(paxos.locks.Locks).held.acall(), 0.05))
    """)
    assert "TimeoutError" in process.communicate(timeout=LONG)[1]


def test_a_forked_worker_can_use_the_object_of_its_parent(node, program):
    with served(node, Locks()) as url:
        process = program(f"""
            import asyncio, paxos.locks, paxos.remote
            locks = paxos.remote.Remote("{url}").service(paxos.locks.Locks)
            for name in "parent", "child":
                print(asyncio.run(locks.acquire.acall(name, name, 60)), locks.acquire(name.upper(), name, 60))
                if name == "parent" and os.fork():
                    sys.exit(os.wait()[1])
        """)
        tokens = [int(token) for token in process.communicate(timeout=LONG)[0].split()]
        assert len(tokens) == 4 and tokens == sorted(set(tokens))


CHANGED_AGAIN = {*SCALED, "call: assigned after validation"}
"""A second validation would change these arguments. Only a caller in the process can prevent that."""


def echo_of(hint, arrived):
    def echo(self, item):
        arrived.append(describe(item))
        return item

    def same(self, item):
        return item

    echo.__annotations__ = same.__annotations__ = {"item": hint, "return": hint}
    members = {"echo": paxos.command(echo), "same": paxos.query(same), "__module__": "paxos"}
    return type("Echo", (type(holder_of(hint)),), members)


def test_ordinary_types_travel_as_they_do_in_a_local_call(tmp_path, end_a_hang):
    for name, (hint, value, is_post) in CALLS.items():
        if is_post:
            continue
        end_a_hang()
        local = echo_of(hint, arrived := [])()
        with paxos.Node(configure(draw_ports()), 1, tmp_path / name) as node, served(node, local) as url:
            remote = Remote(url, timeout=LONG).service(type(local))
            if name in CHANGED_AGAIN:
                with pytest.raises(paxos.Malformed, match="would change it again"):
                    remote.echo(value)
                continue
            reply = result_of(local.echo, value)
            assert result_of(remote.echo, value) == reply, name
            assert arrived[:1] == arrived[1:], name
            # A local query copies its result, whereas a remote one gets it as the reply of a command.
            assert result_of(remote.same, value) in (reply, result_of(local.same, value)), name
