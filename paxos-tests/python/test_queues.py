"""The jobs of paxos.queues, also in a derived class. test_leases.py covers the clients' leases."""

import contextlib
import datetime
import json
from decimal import Decimal
from random import Random

import paxos
import pytest
from machines import LONG
from paxos.queues import Queue, Queues
from paxos.remote import Remote
from paxos.testing import Fixture

LEASE = "paxos.queues/x"


class Shop(Queues):
    """Its timers have the same keys as the ids of its jobs."""

    fired: list[str] = []

    @paxos.command
    def remind(self, key: str, seconds: float) -> None:
        self.timers.set(key, seconds)

    @paxos.command
    def forget(self, key: str) -> bool:
        return self.timers.cancel(key)

    @paxos.command
    def bill(self, total: Decimal, day: datetime.date) -> None:
        self.put("bills", {"total": total, "days": {day: 1}})
        self.put("bills", float("nan"))

    @paxos.command
    def report(self) -> None:
        self.put("reports", self.fired)

    def on_timer(self, key):
        self.fired.append(key)


@pytest.mark.parametrize("seed", range(5))
def test_leases_and_the_timers_of_a_derived_class_never_meet(seed):
    """The shop must do with its jobs what plain Queues do, and fire just the timers that it has set."""
    random, shop, plain = Random(seed), Fixture(Shop()), Fixture(Queues())
    due, fired = {}, []

    def outcome(service, method, *arguments):
        with contextlib.suppress(paxos.Rejected):
            return [getattr(service, method)(*arguments)]

    for now in range(300):
        id, seconds = max(plain.service.last_id - random.randrange(3), 0), random.randrange(1, 5)
        calls = ("put", "a", id), ("take", "a", LEASE, seconds), ("renew", id, LEASE, seconds)
        call = random.choice([*calls, ("finish", id, LEASE), ("release", id, LEASE)])
        assert outcome(shop.service, *call) == outcome(plain.service, *call)
        key = random.choice(["{}", "0{}"]).format(id)
        if random.random() < 0.5:
            shop.service.remind(key, seconds)
            due.pop(key, None)
            due[key] = now + seconds
        else:
            assert shop.service.forget(key) == (due.pop(key, None) is not None)
        shop.advance(1)
        plain.advance(1)
        fired += [key for key in list(due) if due[key] == now + 1 and due.pop(key)]
        assert (shop.service.list_jobs("a"), shop.service.fired) == (plain.service.list_jobs("a"), fired)


def at_level(level, service):
    fixture = Fixture(service)
    fixture._replica._adapter.set_switches(has_level_7=level >= 7, undoes_rejections=False)
    return fixture


@pytest.mark.parametrize(("level", "expected"), [(6, (["1"], 0)), (7, ([], 1))])
def test_a_lease_without_the_prefix_ends_in_on_timer_only_below_level_7(level, expected):
    fixture = at_level(level, shop := Shop())
    shop.put("mails", 0)
    shop.take("mails", "5f3c09aa", 30)
    fixture.advance(30)
    assert (shop.fired, shop.length("mails")) == expected


@pytest.mark.parametrize(("level", "expected"), [(6, ["late"]), (7, [])])
def test_a_job_has_a_copy_of_its_payload_from_level_7_on(level, expected):
    fixture = at_level(level, shop := Shop())
    shop.report()
    shop.remind("late", 1)
    fixture.advance(1)
    assert shop.take("reports", LEASE, 30)["payload"] == expected


def test_a_lease_ends_after_its_class_has_gained_timers(monkeypatch):
    fixture = at_level(6, shop := Shop())
    with monkeypatch.context() as former:
        former.delattr(Shop, "on_timer")
        shop.put("mails", 0)
        shop.take("mails", LEASE, 30)
        assert fixture.read(lambda shop: shop.timers.remaining("1")) == 30
    fixture.advance(30)
    assert (shop.fired, shop.length("mails")) == ([], 1)


def test_a_failing_job_pauses_longer_each_time():
    fixture = Fixture(shop := Shop())
    queue, pauses = Queue(shop, "charges"), []
    queue.put(17)
    for _ in range(10):
        with pytest.raises(ConnectionError), queue.take(0):
            raise ConnectionError
        pauses.append(queue.list_jobs()[0]["returns_in"])
        fixture.advance(pauses[-1] or 0)
    assert (pauses, shop.fired) == ([None, 1, 2, 4, 8, 16, 32, 64, 64, 64], [])

    with pytest.raises(SystemExit), queue.take(0):
        raise SystemExit
    with pytest.raises(ConnectionError), queue.take(0) as job:
        job.release()
        raise ConnectionError
    assert shop.length("charges") == 1


def test_a_payload_arrives_as_the_value_of_an_event_does():
    Fixture(shop := Shop())
    shop.bill(Decimal("1.50"), datetime.date(2030, 1, 2))
    assert shop.take("bills", LEASE, 30)["payload"] == {"total": "1.50", "days": {"2030-01-02": 1}}
    assert list(shop.take("bills", LEASE, 30)["payload"]) == ["unencodable"]


@pytest.mark.parametrize("is_remote", [False, True])
def test_a_queue_lists_its_jobs_page_by_page(node, port, is_remote):
    with paxos.serve(queues := node.service(Queues()), f"127.0.1.1:{port}") as server:
        queue = Queue(Remote(server.url) if is_remote else queues, "mails")
        for name in "mails", "others", "mails", "mails":
            queues.put(name, name)
        with queue.take(LONG):
            held, waiting = queue.list_jobs(limit=2)
        assert (held["id"], held["attempt"]) == (1, 1) and 0 < held["returns_in"] < 31
        assert waiting == {"id": 3, "attempt": 0, "payload": "mails", "returns_in": None}
        assert [job["id"] for job in queue.list_jobs(after=3, limit=10**30)] == [4]
        assert queue.list_jobs(limit=-1) == []


def test_the_shape_of_queues_has_only_what_release_0_9_recorded():
    """Otherwise each derived class would need a new version."""
    shape = json.loads(Fixture(Queues()).service._keeper_.shape)
    assert list(shape["commands"]["choice"]) == ["finish", "put", "release", "renew", "take"]
    fields = [f"StoredJob.{name}" for name in ("attempt", "lease", "payload", "queue")]
    assert list(shape["attributes"]) == ["StoredJob", *fields, "jobs", "last_id", "waiting"]
