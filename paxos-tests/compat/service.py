"""Drives the programs that run a node whose replica has timers and request ids."""

import json
import subprocess
import time
from pathlib import Path
from typing import Any

from harness import HERE, RELEASES, TIMEOUT, Cluster, compiled, http_request, wait_for

HOUR, CENTURY = 3600, 100 * 365 * 24 * 3600
LANGUAGES = ("rust", "python")
# The typed services that share the order of a fixture, by their nodes.
KINDS = {1: "unnamed", 2: "upgraded", 3: "waiting"}
COMMANDS_AFTER_SNAPSHOT = 4
# The services with events that share the order of a fixture, by the ids of their replicas.
EVENT_KINDS = {11: "ledger", 12: "orders", 13: "locks", 14: "queues"}


class Program:
    """Node `number`, which answers each line of its input. `paxos init` names its directory."""

    def __init__(self, cluster, number, command):
        self.cluster, self.name, self.asked = cluster, f"node{number}", 0
        self.process = cluster.spawn(self.name, command, stdin=subprocess.PIPE, bufsize=0)

    def ask(self, line):
        def has_answered():
            assert self.process.poll() is None, f"{self.name} exited before it answered `{line}`"
            return self.cluster.read(f"{self.name}.out").count(b"\n") == self.asked

        self.asked += 1
        self.process.stdin.write(f"{line}\n".encode())
        wait_for(f"{self.name} to answer `{line}`", has_answered)
        return self.cluster.read(f"{self.name}.out").decode().splitlines()[-1]

    def expect(self, line, expected):
        answer = self.ask(line)
        assert answer == expected, f"{self.name} answered `{line}` with {answer}, not {expected}"

    def close(self):
        self.process.stdin.close()
        assert self.process.wait(TIMEOUT) == 0

    def await_state(self, **expected):
        wait_for(f"{self.name} to have {expected}", lambda: expected.items() <= self.look().items())


class Service(Program):
    """programs/service.c, with the library of `build`."""

    def __init__(self, cluster, build, number, conf="paxos.conf"):
        command = [compiled("service", build), conf, str(number), f"data-{number}"]
        super().__init__(cluster, number, command)

    def look(self):
        """The state. `pending` refers to the timer of a century."""
        return json.loads(self.ask(f"look {CENTURY}"))

    def make_history(self):
        """Leaves timers and request ids in a snapshot, and more of both in the log after it."""
        self.expect("1 huge", "1")
        self.expect("2 add", "2")
        self.expect(f"0 timer {HOUR}", "3")
        self.expect(f"0 timer {CENTURY}", "4")
        self.expect("save", "saved")
        self.expect("3 add", "5")
        self.expect(f"0 timer {2 * HOUR}", "6")

    def check_history(self, fired):
        """The state is the one that `make_history` left, once this many timers have fired."""
        self.expect("1 huge", "too old")
        self.expect("2 add", "2")
        self.expect("3 add", "5")
        self.expect("2 timer 1", "reused")
        self.await_state(count=6, fired=fired, pending=1)


class TypedService(Program):
    """programs/typed.rs or programs/typed.py, with the library of `build`."""

    def __init__(self, cluster, build, number, language, kind):
        self.kind = kind
        if language == "rust":
            program = [build / "examples/typed"]
        else:
            program = [*cluster.python(build), HERE / "programs/typed.py"]
        super().__init__(cluster, number, [*program, "paxos.conf", str(number), kind])

    def look(self):
        return json.loads(self.ask("look"))

    def post_timer(self, seconds, count):
        """Sets a timer through the gateway, which leaves the caller's own spelling in the log."""
        body, key = f'{{ "timer": {{"seconds": {seconds}}} }}', {"Idempotency-Key": f"{self.kind} {seconds}"}
        answer = http_request(self.ask("url"), "POST /v1/commands", body, key).text
        assert json.loads(answer) == [count, None], answer

    def begin_history(self):
        """Leaves a sample, timers, request keys, a rejection and perhaps an upgrade in a snapshot."""
        self.expect(f"put 1 {self.kind}-first", "1")
        if self.kind == "upgraded":
            self.expect("upgrade", "upgraded")
        self.expect(f"put 1 {self.kind}-again", "taken")
        self.expect(f"timer {HOUR}", "2")
        self.post_timer(CENTURY, 3)
        self.expect("save", "saved")

    def end_history(self):
        """Leaves more of the same in the log after the snapshot."""
        self.expect(f"timer {2 * HOUR}", "4")
        self.post_timer(CENTURY + 1, 5)
        self.expect(f"put 2 {self.kind}-second", "6")
        self.expect("count", "7")

    def check_history(self):
        """Each retry gets its first reply. That needs the stored replies, and the same encoding."""
        self.expect(f"put 1 {self.kind}-first", "1")
        self.expect(f"put 1 {self.kind}-again", "taken")
        self.expect(f"put 2 {self.kind}-second", "6")
        self.expect(f"put 9 {self.kind}-again", "reused")
        self.post_timer(CENTURY, 3)
        self.post_timer(CENTURY + 1, 5)

    def settled_state(self):
        """The replicated state of a fixture, once its timers of one and two hours have fired."""
        self.await_state(pending=2)
        return {name: value for name, value in self.look().items() if name not in ("applied", "agrees")}


def typed_services(cluster, build, language):
    return [TypedService(cluster, build, number, language, kind) for number, kind in KINDS.items()]


class EventService(Program):
    """A replica of programs/ledger.rs or programs/events.py, with the library of `build`."""

    def __init__(self, cluster: Cluster, build: Path, number: int, kind: str) -> None:
        self.number, self.kind = number, kind
        if kind == "ledger":
            example = "api_0_5" if build == RELEASES["0.9.0"] else "ledger"
            command = [build / "examples" / example, "paxos.conf", str(number)]
        else:
            command = [*cluster.python(build), HERE / "programs/events.py", "paxos.conf", str(number), kind]
        super().__init__(cluster, number, command)

    def look(self) -> dict[str, Any]:
        return json.loads(self.ask("look"))

    def make_history(self, part: int) -> list[Any]:
        """Returns the replies that a retry must get again."""
        return json.loads(self.ask(f"history {part}"))

    def settled_state(self) -> dict[str, Any]:
        """The state of a fixture once its timer of an hour has fired. That event gets a new id each time."""
        self.await_state(pending=1)
        state = self.look()
        events = [[key, value] for _, key, value in state["events"]]
        return {"state": state["state"], "digest": state["digest"], "events": events}


def event_services(cluster: Cluster, build: Path) -> list[EventService]:
    return [EventService(cluster, build, number, kind) for number, kind in EVENT_KINDS.items()]


class TicketService(Program):
    """A replica of programs/marked.py, with the library of `build`."""

    def __init__(self, cluster: Cluster, build: Path, number: int) -> None:
        command = [*cluster.python(build), HERE / "programs/marked.py", "paxos.conf", str(number)]
        super().__init__(cluster, number, command)

    def file(self, count: int) -> None:
        """Posts a ticket, or repeats that request. It must be the one with this number."""
        body, key = json.dumps({"file": {"ticket": {"title": f" {count} "}}}), {"Idempotency-Key": str(count)}
        answer = http_request(self.ask("url"), "POST /v1/commands", body, key).text
        assert json.loads(answer) == count, answer


class PollService(Program):
    """A replica of programs/exact.py, with the library of `build`."""

    def __init__(self, cluster: Cluster, build: Path, number: int) -> None:
        command = [*cluster.python(build), HERE / "programs/exact.py", "paxos.conf", str(number)]
        super().__init__(cluster, number, command)

    def make_history(self, part: int) -> None:
        """Makes a call of each form, or repeats those requests. The parts count from 1."""
        self.expect(f"poll {part}", str(2 * part - 1))
        self.expect(f"rule {part}", str(2 * part))


class PaymentService(Program):
    """A replica of programs/failing.py, with the library of `build`."""

    def __init__(self, cluster: Cluster, build: Path, number: int) -> None:
        command = [*cluster.python(build), HERE / "programs/failing.py", "paxos.conf", str(number)]
        super().__init__(cluster, number, command)


def await_early_save(directory: Path) -> None:
    """Waits until a replica that gets no more commands has saved them all early."""
    file = directory / "snapshot.early"
    begun = time.time()

    def is_last():
        # A save follows a change within five seconds.
        return file.exists() and time.time() - max(begun, file.stat().st_mtime) > 5

    wait_for(f"an early save in {directory}", is_last)


def await_archived(cluster: Cluster, build: Path, line: bytes) -> None:
    """Waits until the directory `archive` holds this value."""
    command = "paxos history archive --format value"
    wait_for(
        f"{line!r} to be archived", lambda: b"\n" + line in cluster.run(build, command, status=None).stdout
    )
