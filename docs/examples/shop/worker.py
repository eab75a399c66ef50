"""Does the jobs of one queue: python3 worker.py charges|mails

It prints what a real worker would ask of a payment provider or a mail server.
"""

import logging
import os
import sys

import vault
from paxos.queues import Job, Queue
from paxos.remote import Remote
from shop import Shop

ATTEMPTS = 10
"""The pauses between so many attempts outlast an outage of four minutes."""

cluster = Remote(os.environ.get("GATEWAYS", "http://127.0.0.1:7081").split(","), timeout=15)
shop = cluster.service(Shop)


def charge(job: Job) -> None:
    is_paid = job.attempt <= ATTEMPTS
    if is_paid:  # Give the provider the order's id as an idempotency key, because a job may run twice.
        print(f"charging {job.payload['total']} for order {job.payload['order']}", flush=True)
    shop.settle(job.payload["order"], is_paid)


def mail(job: Job) -> None:
    if job.payload["kind"] == "report":
        print(f"reporting a revenue of {job.payload['revenue']}", flush=True)
        return
    order = shop.order(job.payload["order"])
    if address := vault.decrypt(order.customer, order.address):
        print(f"mailing the {job.payload['kind']} of order {order.id} to {address}", flush=True)


work, queue = {"charges": charge, "mails": mail}[sys.argv[1]], Queue(cluster, sys.argv[1])
while True:
    try:
        with queue.take() as job:
            work(job)
    except Exception:
        logging.exception("a job has failed, and will return to its queue")
