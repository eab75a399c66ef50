"""marked.py CONF ID: a replica with the marked commands of release 0.6.0. Never adapt it to a change.

Its argument has a drawn default and a validator. A replica that ran either of them again for a
decided command would reach another state.
"""

import json
import logging
import os
import sys
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID, uuid4

import paxos

LONG = 120


@dataclass
class Ticket:
    title: str
    id: UUID = field(default_factory=uuid4)
    judged_in: str = field(default="", init=False)

    def __post_init__(self) -> None:
        self.title = self.title.strip()
        self.judged_in = f"process {os.getpid()}"


class Tickets(paxos.Service):
    service_name = "tickets"

    tickets: list[Ticket] = []

    @paxos.command
    def file(self, ticket: Ticket) -> int:
        self.tickets.append(ticket)
        return len(self.tickets)


def main(conf: str, id: str) -> None:
    logging.basicConfig(level=logging.INFO)
    service = Tickets()
    with (
        paxos.Replica(conf, int(id), f"replica-{id}", service) as replica,
        paxos.serve(service, "127.0.0.1:0") as server,
    ):
        answers: dict[str, Any] = {
            "save": lambda: replica.save(LONG) or "saved",
            "look": lambda: json.dumps(replica.read(lambda state: repr(state.tickets), LONG)),
            "url": lambda: server.url,
        }
        for request in map(str.strip, sys.stdin):
            print(answers[request](), flush=True)


main(*sys.argv[1:])
