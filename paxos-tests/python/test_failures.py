"""Commands and timers that raise an unexpected exception."""

import datetime
import json
import logging
import random
import subprocess
import sys
import threading
from asyncio import CancelledError

import paxos
import pytest
from machines import LONG, until
from paxos.remote import Refused, Remote
from paxos.testing import Fixture


class Bank(paxos.Service):
    IS_FIXED = False
    balances: dict[str, int] = {"ada": 100, "bob": 0}
    reminded: list[str] = []

    @paxos.command
    def pay(self, to: str, after: float = 600) -> int:
        self.balances["ada"] -= 1
        self.emit("paid", to)
        self.timers.set(to, after)
        if self.IS_FIXED:
            self.balances.setdefault(to, 0)
        self.balances[to] += 1
        return self.balances[to]

    @paxos.command
    def open(self, name: str) -> None:
        self.balances[name] = 0

    @paxos.command
    def close(self, name: str) -> None:
        del self.balances[name]

    @paxos.command
    def leave(self, kind: str) -> None:
        self.balances.clear()
        raise {one.__name__: one for one in (SystemExit, CancelledError, KeyboardInterrupt)}[kind]

    def on_timer(self, name: str) -> None:
        self.reminded.append(name)
        self.balances[name] += 0


def books(bank):
    return dict(bank.balances), list(bank.reminded), bank.timers.remaining("eve")


@pytest.fixture(params=["node", "fixture"])
def bank(request):
    """The service, and a function that reads it."""
    if request.param == "fixture":
        fixture = Fixture(Bank())
        return fixture.service, fixture.read
    service = request.getfixturevalue("node").service(Bank())
    return service, lambda look: service.replica.read(look, LONG)


def test_a_command_that_raises_has_no_effect_and_its_retry_fails_alike(bank):
    service, read = bank
    for count in range(1, 101):
        assert service.pay("bob") == count
        if count in (1, 2, 70, 100):
            with pytest.raises(paxos.Failed, match="KeyError: 'eve'") as raised:
                service.pay.using(request_id=f"try-{count}")("eve")
            assert raised.value.outcome is paxos.Outcome.REFUSED
            assert read(books) == ({"ada": 100 - count, "bob": count}, [], None)
    service.open("eve")
    with pytest.raises(paxos.Failed, match="KeyError: 'eve'"):
        service.pay.using(request_id="try-1")("eve")


def test_a_fixture_undoes_a_timer_and_fires_it_again_later():
    fixture = Fixture(bank := Bank())
    bank.pay("bob", 1)
    bank.close("bob")
    bank.pay("ada", 2)
    with pytest.raises(paxos.Failed, match="a timer .* KeyError: 'bob'"):
        fixture.advance(60)
    assert bank.reminded == ["ada"]
    bank.open("bob")
    fixture.advance(1)
    assert bank.reminded == ["ada", "bob"]
    assert [event.value for event in fixture.take_events()] == ["bob", "ada"]


def test_a_fixture_keeps_what_the_test_has_changed_itself():
    Fixture(bank := Bank())
    bank.pay("bob")
    bank.balances["ada"] = 7
    with pytest.raises(paxos.Failed):
        bank.pay("eve")
    assert bank.balances == {"ada": 7, "bob": 1}


def test_subscribers_and_local_reads_see_neither_half_a_command_nor_an_older_state(node):
    bank, seen, is_over = node.service(Bank()), [], threading.Event()
    bank.open("cy")
    bank.replica.save(LONG)
    events = bank.replica.events("paid")

    def watch():
        while not is_over.wait(0.0005):
            seen.append(bank.replica.read_local(lambda state: (state.balances["ada"], state.balances["bob"])))

    (watcher := threading.Thread(target=watch)).start()
    try:
        for count in range(1, 91):
            bank.pay("bob")
            if count % 30 == 0:
                with pytest.raises(paxos.Failed):
                    bank.pay("eve")
    finally:
        is_over.set()
        watcher.join()
    bank.pay("cy")
    assert {sum(pair) for pair in seen} == {100} and seen == sorted(seen, reverse=True)
    assert [events.receive(LONG).value for _ in range(91)] == ["bob"] * 90 + ["cy"]


def test_http_callers_and_the_status_hear_of_a_failure(node):
    bank = node.service(Bank())
    bank.replica.wait_ready(LONG)
    with paxos.serve(bank, "127.0.0.1:0") as server:
        with pytest.raises(Refused, match="KeyError") as raised:
            Remote(server.url).command({"pay": {"to": "eve"}})
        assert (raised.value.status, raised.value.code) == (500, "command-failed")
        with pytest.raises(paxos.Failed, match="KeyError"):
            Remote(server.url).service(Bank).pay("eve")
    status = [sys.executable, "-m", "paxos", "status", "paxos.conf", "--json"]

    def counts():
        processes = json.loads(subprocess.run(status, stdout=subprocess.PIPE, check=False).stdout)[
            "processes"
        ]
        return [one["replica"]["failed_commands"] for one in processes if one["replica"]]

    until(lambda: counts() == [2])


def test_a_replay_skips_a_void_command_also_with_the_fix(node, monkeypatch):
    bank = node.service(Bank())
    bank.pay("bob")
    first = bank.replica.status().applied
    with pytest.raises(paxos.Failed):
        bank.pay("eve")
    bank.pay("bob")
    subprocess.run([sys.executable, "-m", "paxos", "-q", "backup", "paxos.conf", "backup"], check=True)
    history = subprocess.check_output([sys.executable, "-m", "paxos", "history", "backup"], text=True)
    _, failed, verdict, _ = history.splitlines()
    assert verdict.endswith(f"(the command at {failed.split()[0]} has failed, and has no effect)")
    for is_fixed in False, True:
        monkeypatch.setattr(Bank, "IS_FIXED", is_fixed)
        assert paxos.replay("backup", Bank(), after=first).state.balances == {"ada": 98, "bob": 2}


def test_an_exit_or_a_cancellation_fails_only_its_call(bank):
    service, _ = bank
    for kind in "SystemExit", "CancelledError":
        with pytest.raises(paxos.Failed, match=kind):
            service.leave(kind)
    assert service.pay("bob") == 1


def test_an_interrupt_passes_through_a_fixture():
    with pytest.raises(KeyboardInterrupt):
        Fixture(Bank()).service.leave("KeyboardInterrupt")


class Stamps(paxos.Service):
    stamps: list[float] = []

    @paxos.command
    def stamp(self) -> None:
        self.stamps.append(datetime.datetime.now(datetime.timezone.utc).timestamp())


class Draws(paxos.Service):
    drawn = 0.0

    @paxos.command
    def draw(self, seed: int) -> None:
        logging.getLogger("draws").info("the log has the time")
        self.drawn = random.Random(seed).random()


@pytest.mark.parametrize(("service", "count"), [(Stamps, 1), (Draws, 0)])
def test_a_command_that_reads_the_clock_gets_a_warning(service, count, caplog):
    Fixture(service())
    assert sum("another result" in record.getMessage() for record in caplog.records) == count
