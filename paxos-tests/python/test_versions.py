"""Names, versions, request keys and the records of databases."""

from __future__ import annotations

import shutil
import sqlite3
import time
import uuid

import paxos
import pytest
from machines import LONG


class Bank(paxos.StateMachine):
    """A deposit costs as much as the number of the active version."""

    def __init__(self, name: str | None = None, versions: tuple[int, int] | None = None) -> None:
        self.service_name, self.service_versions, self.balance = name, versions, 0

    def apply(self, command: paxos.Value) -> bytes:
        self.balance += int(command.bytes) - self.service_version
        return b"%d" % self.balance

    def on_upgrade(self, version: int) -> None:
        self.balance += 1000

    def snapshot(self) -> bytes:
        return b"%d" % self.balance

    def restore(self, state: bytes) -> None:
        self.balance = int(state)

    def digest(self) -> int:
        return self.balance


def open_bank(config: paxos.Config, id: int, *release: object) -> paxos.Replica:
    return paxos.Replica(config, id, f"bank-{id}", Bank(*release))


def test_a_deploy_rolls_back_before_the_switch_and_old_code_stops_after_it(config: paxos.Config) -> None:
    with open_bank(config, 2, "bank", (1, 2)) as new, open_bank(config, 4, "other") as other:
        with open_bank(config, 3, "bank", (1, 2)) as replica:
            assert replica.call(b"100", LONG) == b"99"
        with open_bank(config, 3, "bank") as old:
            assert old.call(b"100", LONG) == b"198"
            with pytest.raises(paxos.Unsupported, match="replica 3 cannot apply it"):
                new.upgrade(2, LONG)
        with pytest.raises(paxos.Unsupported, match="service_versions"):
            new.upgrade(3, LONG)
        shutil.copytree("bank-3", "bank-5")
        with open_bank(config, 3, "bank", (1, 2)) as replica:
            replica.upgrade(2, LONG)
        assert (new.call(b"100", LONG), new.status().version) == (b"1296", 2)
        assert (other.call(b"1", LONG), other.status().version) == (b"297", 1)

        with pytest.raises(paxos.Error, match="`bank` has version 2"):
            open_bank(config, 3, "bank")
        with open_bank(config, 5, "bank") as late, pytest.raises(paxos.Ended, match="`bank` has version 2"):
            late.call(b"0", LONG)
        with pytest.raises(paxos.Error, match="belongs to service `bank`"):
            open_bank(config, 3, "other")
        new.save(LONG)
        with open_bank(config, 6, "bank", (2, 3)) as newest:  # which cannot replay the log
            assert newest.read(lambda bank: bank.balance, LONG) == new.read(lambda bank: bank.balance, LONG)


def test_a_new_service_begins_with_its_lowest_version(config: paxos.Config) -> None:
    with open_bank(config, 2, None, (3, 4)) as replica:
        assert (replica.call(b"10", LONG), replica.status().version) == (b"1007", 3)


def test_bad_names_and_versions_are_refused(config: paxos.Config) -> None:
    with pytest.raises(paxos.Error, match="service_name"):
        open_bank(config, 2, "my bank")
    for versions in (0, 1), (2, 1), range(1, 3), 2:
        with pytest.raises(ValueError, match="service_versions"):
            open_bank(config, 2, None, versions)


class Ledger(paxos.StateMachine):
    """Counts its commands and its timers in SQLite."""

    def __init__(self) -> None:
        self.timers = paxos.Timers()
        self.sqlite = sqlite3.connect("ledger.db", check_same_thread=False)
        self.sqlite.executescript(
            "CREATE TABLE IF NOT EXISTS events (x); CREATE TABLE IF NOT EXISTS log (at, record)"
        )

    def apply(self, command: paxos.Value) -> bytes:
        self.timers.set(b"later", 0.5)
        return b"%d" % self.sqlite.execute("INSERT INTO events VALUES (?)", (command.bytes,)).lastrowid

    def on_timer(self, key: bytes) -> None:
        self.sqlite.execute("INSERT INTO events VALUES (?)", (key,))

    def store_record(self, position: paxos.Position, record: bytes, replaces: bool) -> None:
        with self.sqlite:
            self.sqlite.execute("DELETE FROM log WHERE ?", (replaces,))
            self.sqlite.execute("INSERT INTO log VALUES (?, ?)", (str(position), record))

    def load_records(self) -> bytes:
        return b"".join(record for (record,) in self.sqlite.execute("SELECT record FROM log ORDER BY rowid"))

    def position(self) -> paxos.Position | None:
        row = self.sqlite.execute("SELECT at FROM log ORDER BY rowid DESC").fetchone()
        return paxos.Position.parse(row[0]) if row else None

    def events(self) -> list[bytes]:
        return [event for (event,) in self.sqlite.execute("SELECT x FROM events")]


def test_a_database_keeps_its_timers_and_request_keys_through_a_restart(config: paxos.Config) -> None:
    key = uuid.uuid4()
    for same_key in key, str(key):
        ledger = Ledger()
        with paxos.Replica(config, 2, "ledger", ledger) as replica:
            assert replica.call(b"pay", LONG, request_id=paxos.RequestId.from_key(same_key)) == b"1"
            while same_key is not key and replica.read(Ledger.events, LONG) != [b"pay", b"later"]:
                time.sleep(0.05)
        ledger.sqlite.close()


def test_a_key_has_the_same_id_as_in_rust() -> None:
    assert paxos.RequestId.from_key("abc") == (0xBA7816BF8F01CFEA, 0x414140DE5DAE2223)


def test_a_key_in_place_of_a_request_id_names_the_remedy(node: paxos.Node) -> None:
    with node.replica(paxos.StateMachine()) as replica, pytest.raises(TypeError, match="from_key"):
        replica.call(b"pay", LONG, request_id="a")
