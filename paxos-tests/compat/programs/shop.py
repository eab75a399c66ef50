"""A shop that derives from Queues and has timers of its own. long_rolling_shop.py runs it.

shop.py node ID       runs a node with a gateway
shop.py work          places an order, fails each job's first two attempts, and finishes it, for ever
shop.py hold QUEUE S  holds a job with a lease of S seconds, and finishes it when stdin ends
"""

import contextlib
import signal
import sys
import time
from decimal import Decimal

import paxos
from paxos.queues import Queue, Queues
from paxos.remote import Remote


class Shop(Queues):
    taxes: list[Decimal] = []
    fired: list[str] = []

    @paxos.command
    def checkout(self, queue: str) -> None:
        tax = (Decimal("1.50") * Decimal("0.19")).quantize(Decimal("0.01"))
        self.taxes.append(tax)
        self.put(queue, {"tax": tax if queue == "priced" else str(tax)})
        self.timers.set(f"cart/{len(self.taxes)}", 0.1)

    @paxos.query
    def look(self) -> dict[str, object]:
        return {
            "jobs": [[id, job.queue, job.attempt, job.lease] for id, job in self.jobs.items()],
            "waiting": {queue: list(ids) for queue, ids in self.waiting.items()},
            "taxes": [str(tax) for tax in self.taxes],
            "fired": list(self.fired),
            "timers": self.timers.count(),
        }

    def on_timer(self, key):
        self.fired.append(key)
        if key.isdigit() and self.jobs[int(key)].queue != "lost":
            super().on_timer(key)


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
remote = Remote([f"http://127.0.0.1:{7080 + id}" for id in (1, 2, 3)], timeout=180)
role, *arguments = sys.argv[1:]
if role == "node":
    id = int(arguments[0])
    with paxos.Node("paxos.conf", id, f"data-{id}") as node:
        shop = node.service(Shop())
        with paxos.serve(shop, f"127.0.0.1:{7080 + id}"):
            raise shop.replica.wait_failure()
elif role == "hold":
    with Queue(remote, arguments[0], seconds=float(arguments[1])).take() as job:
        print(job.attempt, flush=True)
        sys.stdin.read()
else:
    while True:
        remote.service(Shop).checkout("mails")
        is_done = False
        while not is_done:
            with contextlib.suppress(ConnectionError), Queue(remote, "mails").take() as job:
                if job.attempt < 3:
                    raise ConnectionError
                is_done = True
        print(job.id, flush=True)
        time.sleep(0.05)
