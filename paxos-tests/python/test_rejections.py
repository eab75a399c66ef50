"""A rejection has no effect. test_writes.py covers the analysis that spares most undos."""

import json
import logging
import shutil
import subprocess
import sys
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

import paxos
import pytest
from machines import LONG, configure
from paxos._typed._adapter import ServiceAdapter
from paxos.locks import Locks
from paxos.queues import Queues
from paxos.testing import Fixture, simulate

log = logging.getLogger("bank")


class Bank(paxos.Service):
    balances: dict[str, int] = {"ada": 1000, "bob": 0}
    junk: object = None

    @paxos.command
    def pay(self, to: str) -> int:
        self.balances["ada"] -= 1
        self.emit("paid", to)
        self.timers.set(to, 600)
        if to not in self.balances:
            raise paxos.Rejected(f"who is {to}?", code="unknown", data=[to])
        self.balances[to] += 1
        return self.balances[to]

    @paxos.command
    def look_up(self, name: str) -> int:
        return self.balances[name]

    @paxos.command
    def spoil(self, is_spoilt: bool) -> None:
        self.junk = object() if is_spoilt else None

    def on_timer(self, key: str) -> None:
        pass


class OwnSnapshots(Bank):
    def snapshot(self):
        return json.dumps(self.balances).encode()

    def restore(self, state):
        self.balances = json.loads(state)


def books(bank):
    return dict(bank.balances), bank.timers.remaining("eve")


def pay_eve(bank, **options):
    with pytest.raises(paxos.Rejected, match="who is eve") as raised:
        bank.pay.using(**options)("eve")
    assert (raised.value.code, raised.value.data) == ("unknown", ["eve"])


@pytest.fixture
def undos(monkeypatch):
    """Gets an item whenever a service restores its state."""
    restores, finish = [], ServiceAdapter._finish_restore
    monkeypatch.setattr(ServiceAdapter, "_finish_restore", lambda adapter: restores.append(finish(adapter)))
    return restores


@pytest.mark.parametrize("kind", [Bank, OwnSnapshots])
def test_a_fixture_undoes_the_state_the_timers_and_the_events(kind):
    fixture = Fixture(bank := kind())
    for count in range(1, 81):
        assert bank.pay("bob") == count
        pay_eve(bank)
    assert fixture.read(books) == ({"ada": 920, "bob": 80}, None)
    assert [event.value for event in fixture.take_events()] == ["bob"] * 80


def test_a_replica_its_restart_and_a_replay_undo_alike(node):
    bank = node.service(Bank())
    bank.pay("bob")
    first, events = bank.replica.status().applied, bank.replica.events("paid")
    bank.replica.save(LONG)
    shutil.copytree("node/replica", "early")
    pay_eve(bank, request_id="once")
    replies = bank.replica.call_many([Bank.pay.encode(to) for to in ["bob", "eve", "eve"] * 20], LONG)
    assert [json.loads(one).get("ok") for one in replies[::3]] == list(range(2, 22))
    pay_eve(bank, request_id="once")
    expected = {"ada": 978, "bob": 22}
    assert (bank.pay("bob"), bank.replica.read(books, LONG)) == (22, (expected, None))
    assert [events.receive(LONG).value for _ in range(21)] == ["bob"] * 21

    subprocess.run([sys.executable, "-m", "paxos", "-q", "backup", "paxos.conf", "backup"], check=True)
    assert paxos.replay("backup", Bank(), after=first).state.balances == expected
    with paxos.Replica("paxos.conf", 2, "early", Bank()) as restarted:
        assert restarted.read(books, LONG) == (expected, None)


def test_a_state_that_cannot_be_copied_is_undone_from_its_snapshot(node):
    bank = node.service(Bank())
    bank.pay("bob")
    bank.replica.save(LONG)
    bank.spoil(True)
    for _ in range(3):
        pay_eve(bank)
    bank.spoil(False)
    assert bank.replica.read(books, LONG) == ({"ada": 999, "bob": 1}, None)


def test_a_failure_before_the_first_write_restores_nothing(node, undos):
    bank = node.service(Bank())
    for count in range(1, 4):
        with pytest.raises(paxos.Failed, match="KeyError"):
            bank.look_up("eve")
        assert bank.pay("bob") == bank.replica.read_local(lambda bank: bank.balances["bob"]) == count
    assert not undos


@pytest.mark.computes
def test_a_simulation_and_its_other_processes_undo_a_rejection(monkeypatch):
    monkeypatch.setattr(paxos._typed.kit._replay, "HASH_SEEDS", (1, 2))
    invariants = [lambda bank: sum(bank.balances.values()) == 1000, lambda bank: books(bank)[1] is None]
    simulate(
        Bank,
        lambda random: Bank.pay.encode(random.choice(["bob", "eve"])),
        invariants=invariants,
        seeds=range(1, 2),
    )


def test_the_run_in_another_process_undoes_a_rejection():
    kit, place = paxos._typed.kit._replay, paxos.Position(1, 1, 0)
    calls = [paxos.Value(Bank.pay.encode(to), place, 1, 1, 1) for to in ("bob", "eve")]
    adapter = ServiceAdapter(bank := Bank())
    paid, rejected = kit._replay(adapter, [kit.Event("apply", (one,), 0) for one in calls])
    assert rejected == {**paid, "the reply": None, "an event": "[]"} and bank.timers.count() == 1


def test_an_earlier_version_keeps_the_change_and_gets_advice_once(caplog):
    fixture = Fixture(bank := Bank())
    fixture._replica._adapter.set_switches(has_level_7=True, undoes_rejections=False)
    pay_eve(bank)
    pay_eve(bank)
    assert fixture.read(books) == ({"ada": 998, "bob": 0}, 600)
    assert ["new version" in one.getMessage() for one in caplog.records] == [True]


@dataclass
class Account:
    owner: str
    balance: Decimal = Decimal(0)

    def covers(self, amount: Decimal) -> bool:
        return self.balance >= amount


class Overdrawn(paxos.Rejected):
    def __init__(self, missing: Decimal) -> None:
        super().__init__(f"{missing:.2f} euros are missing", data={"missing": missing})


class Ledger(paxos.Service):
    accounts: dict[str, Account] = {"ada": Account("ada"), "bob": Account("bob")}

    @paxos.command
    def transfer(self, source: str, target: str, amount: Decimal) -> None:
        giver, taker = self._account(source), self._account(target)
        if not giver.covers(amount):
            log.info("%s cannot pay %s", source, amount)
            raise Overdrawn(amount - giver.balance)
        giver.balance -= amount
        taker.balance += amount

    def _account(self, name: str) -> Account:
        try:
            return self.accounts[name.strip().lower()]
        except KeyError:
            raise paxos.Rejected(f"{name} has no account") from None


class Seats(paxos.Service):
    transient = ("by_guest",)
    guests: dict[int, str] = {1: "ada"}

    def __init__(self) -> None:
        self.by_guest = {"ada"}

    @paxos.command
    def book(self, guest: str, seats: list[int]) -> None:
        if guest in self.by_guest:
            raise paxos.Rejected(f"{guest} has booked already")
        taken = []
        for seat in sorted(set(seats)):
            if seat in self.guests:
                taken.append(seat)
        if taken:
            raise paxos.Rejected("these seats are taken: " + ", ".join(str(one) for one in taken))
        self.guests.update(dict.fromkeys(seats, guest))


def test_sound_programs_that_often_reject_undo_nothing(undos, caplog, monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).parents[2] / "docs/examples/shop")
    services = Locks(), Queues(), __import__("shop").Shop(), Ledger(), Seats()
    locks, queues, shop, ledger, seats = (Fixture(one).service for one in services)
    locks.acquire("door", "ada", 30)
    refused = [
        *((method, "door", "bob", 30) for method in (locks.acquire, locks.renew)),
        (locks.release, "gate", "bob"),
        *((method, 1, "lease") for one in (queues, shop) for method in (one.finish, one.release)),
        *((one.take, "mails", "lease", 30) for one in (queues, shop)),
        (queues.renew, 1, "lease", 30),
        (shop.checkout, 1, b"", ["gold"]),
        (shop.settle, 7, True),
        *((ledger.transfer, "ada", target, Decimal(5)) for target in ("bob", "eve")),
        *((seats.book, guest, [1, 2]) for guest in ("ada", "bob")),
    ]
    with caplog.at_level(logging.INFO, "paxos"):
        for method, *arguments in refused * 2:
            with pytest.raises(paxos.Rejected):
                method(*arguments)
    assert not undos, caplog.text


def test_a_fencing_token_follows_the_clock_from_level_7_on():
    fixture = Fixture(locks := Locks())
    fixture._replica._adapter.set_switches(has_level_7=False, undoes_rejections=False)
    assert locks.acquire("door", "ada", 30) == 1
    fixture._replica._adapter.set_switches(has_level_7=True, undoes_rejections=False)
    assert [locks.acquire(name, "ada", 30) - 1_893_456_000_000_000 for name in ("gate", "hatch")] == [0, 1]


def test_a_fencing_token_is_higher_after_a_restore(port):
    run, config = [sys.executable, "-m", "paxos", "-q"], configure(port, data="data")
    Path("paxos.conf").write_text(str(config))
    with paxos.Node(config, 1, "data") as node:
        locks = node.service(Locks())
        locks.acquire("door", "ada", 600)
        first = locks.replica.status().applied
        kept = locks.acquire("gate", "ada", 600)
        subprocess.run([*run, "backup", "paxos.conf", "backup"], check=True)
        lost = max(locks.acquire(name, "ada", 600) for name in "abc")
    assert paxos.replay("backup", Locks(), after=first).state.last_token == kept
    subprocess.run([*run, "restore", "restored", "backup"], check=True)
    with paxos.Node(config, 1, "restored") as node:
        locks = node.service(Locks())
        assert locks.held()["gate"].token == kept and locks.acquire("a", "bob", 600) > lost
