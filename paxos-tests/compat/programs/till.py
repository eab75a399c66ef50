"""Runs node 1 with a service that releases have described differently.

It makes two calls, prints the state, and stays until its input ends.
"""

import collections
import sys
from dataclasses import dataclass, field

import paxos


@dataclass
class Basket:
    items: str
    counts: dict[str, int] = field(init=False)

    def __post_init__(self) -> None:
        self.counts = collections.Counter(self.items)


class Till(paxos.Service):
    sales: list[str] = []

    @paxos.command
    def pay(self, basket: Basket, note: str = None) -> list[str]:
        self.sales.append(f"{type(basket.counts).__name__}:{note}")
        return self.sales


with paxos.Node("paxos.conf", 1, "data-1") as node:
    till = node.service(Till())
    till.replica.call(b'{"pay":{"basket":{"items":"a"}}}')
    print(*till.pay(Basket("b"), "tip"), flush=True)
    sys.stdin.read()
