"""events.py CONF ID KIND: a replica with the events of release 0.5.0. Never adapt it to a change.

KIND is `orders`, or one of the package's own services, `locks` and `queues`. The program answers the
lines that ledger.rs describes. Only `orders` can `replay`.
"""

import enum
import json
import logging
import sys
from collections import ChainMap
from dataclasses import dataclass, field
from datetime import datetime, time, timedelta
from fractions import Fraction
from types import SimpleNamespace
from typing import Any, TypedDict
from uuid import UUID

import paxos
from paxos.locks import Locks
from paxos.queues import Queue, Queues

LONG = 120
# The lengths of the timers that the two parts of a history set.
SECONDS = {1: 3600, 2: 100 * 365 * 24 * 3600}


class Lane(enum.Enum):
    SLOW = "slow"
    FAST = "fast"


class Address(TypedDict):
    street: str
    floor: int


@dataclass
class Order:
    item: str
    address: Address
    within: timedelta
    placed: datetime
    parts: dict[UUID, int]
    fees: dict[Lane, float]
    label: str = field(default="", init=False)

    def __post_init__(self) -> None:
        self.item = self.item.strip()
        self.label = self.item.upper()


class SoldOut(paxos.Rejected):
    code = "sold-out"


class Orders(paxos.Service):
    service_name, service_versions = "orders", (1, 2)
    service_retired = ("count",)
    service_event_bytes = 1 << 20
    transient = ("is_restored",)

    is_restored = False
    count: int = 0
    total: int = 0
    orders: list[Order] = []
    extras: list[Any] = []

    @paxos.command
    def place(self, order: Order, lane: Lane = Lane.SLOW) -> timedelta:
        self.emit(f"wanted/{order.item}", order)
        if order.item == "gold":
            raise SoldOut("no gold is left", data={"lane": lane})
        if self.service_version < 2:
            self.count += 1
        else:
            self.total += 1
        self.orders.append(order)
        extras = [bytearray(b"\0\xff"), 1j, Fraction(1, 3), range(3), time(1, 2), SimpleNamespace(a=1)]
        self.extras = [*extras, ChainMap({"a": 1}, {"b": 2})]
        return order.within

    @paxos.command
    def remind(self, seconds: int) -> None:
        self.timers.set(str(seconds), seconds)
        self.emit("reminding")

    @paxos.command
    def clear(self) -> None:
        self.orders = []

    @paxos.query
    def length(self) -> int:
        return len(self.orders)

    def on_timer(self, key: str) -> None:
        self.emit("reminder", key)

    def on_upgrade(self, version: int) -> None:
        self.total, self.count = self.count, 0
        self.emit("upgraded", version)

    def on_restore(self) -> None:
        self.is_restored = True


def make_order(item: str) -> Order:
    placed, parts = datetime(2020, 10, 25, 2, 30, fold=1), {UUID(int=2): 1, UUID(int=1): 2}
    address: Address = {"street": "é", "floor": -1}
    return Order(item, address, timedelta(days=1, microseconds=5), placed, parts, {Lane.FAST: 0.1})


def once(command: Any, key: str, *arguments: object) -> object:
    try:
        return repr(command.using(timeout=LONG, request_id=key)(*arguments))
    except paxos.Rejected as rejection:
        return [type(rejection).__name__, rejection.code, rejection.data]


def apply_with_keys(service: Any, part: int) -> list[object]:
    seconds = SECONDS[part]
    if isinstance(service, Locks):
        return [
            once(service.acquire, f"{owner} {part}", f"door {part}", owner, seconds)
            for owner in ("ada", "bob")
        ]
    if isinstance(service, Queues):
        mails = Queue(service, "mails")
        ids = [mails.put({"part": [part, at, None, 0.5]}, LONG, key=f"é {part}.{at}") for at in range(3)]
        return [*ids, once(service.take, f"take {part}", "mails", f"lease {part}", seconds)]
    return [once(service.place, f"{item} {part}", make_order(item)) for item in (" tea ", "gold")]


def make_history(service: Any, part: int) -> list[object]:
    replies = apply_with_keys(service, part)
    if isinstance(service, Locks):
        service.renew(f"door {part}", "ada", SECONDS[part])
        service.acquire("gate", "eve", SECONDS[2])
        service.release("gate", "eve")
    elif isinstance(service, Queues):
        job = service.take("mails", "first try", SECONDS[2])
        service.renew(job["id"], "first try", SECONDS[2])
        (service.release if part == 1 else service.finish)(job["id"], "first try")
    else:
        service.clear()
        service.place(make_order("rice"), Lane.FAST)
        service.remind(SECONDS[part])
        if part == 1:
            service.replica.upgrade(2, LONG)
    return replies


def more(service: Any) -> str:
    if isinstance(service, Locks):
        service.acquire("gate", "eve", SECONDS[2])
        service.release("gate", "eve")
        return "gate/released"
    if isinstance(service, Queues):
        service.put("other", None)
        with Queue(service, "other").take(LONG):
            return "other/finished"
    service.remind(SECONDS[2])
    return "reminding"


def describe(service: Any) -> dict[str, object]:
    """Unlike ==, repr() shows types and the order of dictionaries."""
    if isinstance(service, Locks):
        state: object = [
            {name: (one.owner, one.token) for name, one in service.holders.items()},
            service.last_token,
        ]
    elif isinstance(service, Queues):
        jobs = {id: (job.queue, job.payload, job.attempt, job.lease) for id, job in service.jobs.items()}
        state = [jobs, service.waiting, service.last_id]
    else:
        state = [service.count, service.total, service.orders, service.extras]
    return {
        "state": repr(state),
        "pending": service.timers.count(),
        "digest": service.digest(),
        "restored": getattr(service, "is_restored", None),
    }


def look(replica: Any) -> dict[str, object]:
    state, last = replica.read_with_event_id(describe, LONG)
    events, seen = [], "start"
    with replica.events(oldest=True, timeout=LONG) as subscription:
        while seen != last:
            event = subscription.receive(LONG)
            seen = event.id
            events.append([seen, event.key, event.value])
    return {**state, "events": events, "agrees": replica.status().agreement is paxos.Agreement.AGREED}


def replay() -> str:
    end: paxos.Replayed[Orders] = paxos.replay("archive", Orders())
    assert (end.state.total, end.state.orders) == (4, [make_order("rice")])
    found = paxos.replay(
        archive="archive", machine=Orders(), find=lambda state: state.total > 2 and not state.orders
    )
    assert found and found.time and found.command == Orders.clear.encode()
    assert len(paxos.replay("archive", Orders(), before=found.position).state.orders) == 2
    assert paxos.replay("archive", Orders(), until=str(found.position)).state.orders == []
    assert paxos.replay("archive", Orders(), until=found.time).state.total >= 3
    assert paxos.replay("archive", Orders(), after=found.position, find=lambda state: state.total > 4) is None
    return "replayed"


def main(conf: str, id: str, kind: str) -> None:
    logging.basicConfig(level=logging.INFO)
    service = {"orders": Orders, "locks": Locks, "queues": Queues}[kind]()
    with (
        paxos.Replica(conf, int(id), f"replica-{id}", service) as replica,
        paxos.serve(service, "127.0.0.1:0") as server,
    ):
        answers: dict[str, Any] = {
            "history": lambda part: json.dumps(make_history(service, int(part))),
            "retry": lambda: json.dumps(apply_with_keys(service, 1) + apply_with_keys(service, 2)),
            "more": lambda: more(service),
            "replay": replay,
            "save": lambda: replica.save(LONG) or "saved",
            "look": lambda: json.dumps(look(replica)),
            "url": lambda: server.url,
        }
        for request, *arguments in map(str.split, sys.stdin):
            print(answers[request](*arguments), flush=True)


main(*sys.argv[1:])
