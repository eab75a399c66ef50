"""The service. Nodes run its methods, and the web application and the workers call them."""

import enum
from dataclasses import dataclass
from decimal import ROUND_HALF_UP, Decimal

import paxos
from paxos.queues import Queues

PRICES = {"tea": Decimal("1.50"), "cake": Decimal("3.20")}
TAX = Decimal("0.19")
DAY = 24 * 60 * 60
REVIEW_AFTER = 3 * DAY


class Status(enum.Enum):
    """Its values are strings, so that a later release can add one."""

    PLACED = "placed"
    PAID = "paid"
    FAILED = "failed"


@dataclass
class Order:
    id: int
    customer: int
    address: bytes
    """Encrypted, because logs and backups keep what a command has seen."""
    total: Decimal
    status: Status = Status.PLACED


class UnknownOrder(paxos.Rejected):
    code = "unknown-order"


class Shop(Queues):
    """Derives from Queues, so that one command changes an order and adds its job."""

    service_name = "shop"
    orders: dict[int, Order] = {}
    revenue: Decimal = Decimal(0)
    """Since the last report."""
    next_report: int = 0
    """In seconds since 1970, or 0 before the first order."""

    @paxos.command
    def checkout(self, customer: int, address: bytes, items: list[str]) -> Order:
        if not items or not PRICES.keys() >= set(items):
            raise paxos.Rejected(f"order at least one item, and only {' or '.join(PRICES)}")
        net = sum(PRICES[item] for item in items)
        total = (net * (1 + TAX)).quantize(Decimal("0.01"), ROUND_HALF_UP)
        order = Order(len(self.orders) + 1, customer, address, total)
        self.orders[order.id] = order
        self.put("charges", {"order": order.id, "total": total})
        if not self.next_report:
            self._schedule_report((int(self.timers.now()) // DAY + 1) * DAY)
        return order

    @paxos.command
    def settle(self, id: int, is_paid: bool) -> None:
        """A job may run twice, so only the first call counts."""
        order = self.order(id)
        if order.status is not Status.PLACED:
            return
        order.status = Status.PAID if is_paid else Status.FAILED
        self.emit(f"order/{id}/status", order.status)
        if is_paid:
            self.revenue += order.total
            self.put("mails", {"kind": "receipt", "order": id})
            self.timers.set(f"review/{id}", REVIEW_AFTER)  # A delayed job is a timer that adds the job.

    @paxos.query
    def order(self, id: int) -> Order:
        if id not in self.orders:
            raise UnknownOrder(f"there is no order {id}")
        return self.orders[id]

    def on_timer(self, key: str) -> None:
        if key == "report":
            self.put("mails", {"kind": "report", "until": self.next_report, "revenue": self.revenue})
            self.revenue = Decimal(0)
            self._schedule_report(self.next_report + DAY)
        else:
            self.put("mails", {"kind": "review", "order": int(key.removeprefix("review/"))})

    def _schedule_report(self, time: int) -> None:
        """Each timer fires a little late, so a schedule that counted from now() would drift."""
        self.next_report = time
        self.timers.set("report", time - self.timers.now())
