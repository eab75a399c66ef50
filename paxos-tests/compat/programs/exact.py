"""exact.py CONF ID: a replica with the exact commands of release 0.7.0. Never adapt it to a change.

The annotations of a poll do not describe what its constructor makes, so the log holds the objects.
A replica that ran the constructor again would reach another state. No snapshot can hold a rule, so
each replica constructs it, with the id that the caller's replica has drawn.
"""

import enum
import json
import logging
import os
import re
import sys
from collections import Counter
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from uuid import UUID, uuid4

import paxos

LONG = 120


class Scope(enum.Enum):
    OPEN = "open"


class Limit(NamedTuple):
    hours: int


@dataclass
class Poll:
    answers: str
    id: UUID = field(default_factory=uuid4)
    scope: Scope = Scope.OPEN
    limit: Limit = Limit(1)
    votes: dict[str, int] = field(init=False)

    def __post_init__(self) -> None:
        self.votes = self.latest = Counter(self.answers)
        self.judged_in = f"process {os.getpid()}"


@dataclass
class Rule:
    text: str
    id: UUID = field(default_factory=uuid4)

    def __post_init__(self) -> None:
        self.pattern = re.compile(self.text)


class Polls(paxos.Service):
    service_name = "polls"

    polls: list[Poll] = []
    rules: list[str] = []

    @paxos.command
    def poll(self, poll: Poll) -> int:
        self.polls.append(poll)
        return len(self.polls) + len(self.rules)

    @paxos.command
    def rule(self, rule: Rule) -> int:
        self.rules.append(f"{rule.id} {rule.pattern}")
        return len(self.polls) + len(self.rules)


def look(state: Polls) -> list[Any]:
    # Unlike ==, repr() shows types.
    assert all(type(poll.votes) is Counter and poll.latest is poll.votes for poll in state.polls)
    return [repr(state.polls), [poll.judged_in for poll in state.polls], state.rules, state.digest()]


def main(conf: str, id: str) -> None:
    logging.basicConfig(level=logging.INFO)
    with paxos.Replica(conf, int(id), f"replica-{id}", Polls()) as replica:

        def post(name: str, key: str, argument: dict[str, str]) -> int:
            command = json.dumps(["polls", {name: {name: argument}}]).encode()
            reply = replica.call(command, LONG, request_id=paxos.RequestId.from_key(f"{name} {key}"))
            return json.loads(reply)["ok"]

        answers: dict[str, Any] = {
            "poll": lambda key: post("poll", key, {"answers": f"aab{key}"}),
            "rule": lambda key: post("rule", key, {"text": f"a+{key}"}),
            "save": lambda: replica.save(LONG) or "saved",
            "look": lambda: json.dumps(replica.read(look, LONG)),
        }
        for request, *arguments in map(str.split, sys.stdin):
            print(answers[request](*arguments), flush=True)


main(*sys.argv[1:])
