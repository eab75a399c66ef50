"""failing.py CONF ID: a replica whose log has failed commands. Never adapt it to a change.

A payment fails after it has changed the state, but only while the variable BROKEN is set. So a replay
that missed the note of a failed command would apply it.
"""

import json
import logging
import os
import sys
from typing import Any

import paxos

LONG = 120


class Payments(paxos.Service):
    service_name = "payments"

    paid: list[int] = []

    @paxos.command
    def pay(self, amount: int) -> int:
        self.paid.append(amount)
        if amount % 2 == 0 and "BROKEN" in os.environ:
            raise KeyError(amount)
        return sum(self.paid)


def main(conf: str, id: str) -> None:
    logging.basicConfig(level=logging.INFO)
    service = Payments()
    with paxos.Replica(conf, int(id), f"replica-{id}", service) as replica:

        def pay(amount: str) -> Any:
            try:
                return service.pay(int(amount))
            except paxos.Failed:
                return "failed"

        answers: dict[str, Any] = {
            "pay": pay,
            "save": lambda: replica.save(LONG) or "saved",
            "look": lambda: json.dumps(replica.read(lambda state: list(state.paid), LONG)),
        }
        for request, *arguments in map(str.split, sys.stdin):
            print(answers[request](*arguments), flush=True)


main(*sys.argv[1:])
