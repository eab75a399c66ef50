"""Work queues that hand each job out until it is finished. See docs/program/events.md.

mails = Queue(queues, "mails")      # `queues` is the service, or a Remote
mails.put({"to": "ada"})
with mails.take() as job:
    send(job.payload)
"""

from __future__ import annotations

import hashlib
import json
import uuid
from collections import deque
from dataclasses import dataclass
from typing import Any, TypedDict

import paxos
from paxos.leases import Lease, LeaseLost, Link, checked_name, deadline_after
from paxos.remote import Remote

__all__ = ["Job", "LeaseLost", "Queue", "Queues"]


@dataclass
class StoredJob:
    queue: str
    payload: Any
    attempt: int = 0
    lease: str = ""
    """Empty while the job waits. Workers name their leases, because numbers can repeat after a restore."""


class Assignment(TypedDict):
    id: int
    attempt: int
    payload: Any


class Queues(paxos.Service):
    """The service. It emits `QUEUE/ready` when an empty queue gets a job, and `QUEUE/finished` with an id."""

    service_name = "queues"
    jobs: dict[int, StoredJob] = {}
    waiting: dict[str, deque[int]] = {}
    last_id: int = 0

    @paxos.command
    def put(self, queue: str, payload: Any) -> int:
        self.last_id += 1
        self.jobs[self.last_id] = StoredJob(queue, payload)
        self._enqueue(self.last_id)
        return self.last_id

    @paxos.command
    def take(self, queue: str, lease: str, seconds: float) -> Assignment:
        """`lease` is a new unique name, such as a UUID."""
        if queue not in self.waiting:
            raise paxos.Rejected(f"no job waits in {queue}", code="wait")
        id = self.waiting[queue].popleft()
        if not self.waiting[queue]:
            del self.waiting[queue]
        job = self.jobs[id]
        job.attempt, job.lease = job.attempt + 1, lease
        self.timers.set(str(id), seconds)
        return {"id": id, "attempt": job.attempt, "payload": job.payload}

    @paxos.command
    def renew(self, id: int, lease: str, seconds: float) -> None:
        self._stop_timer(id, lease)
        self.timers.set(str(id), seconds)

    @paxos.command
    def finish(self, id: int, lease: str) -> None:
        self._stop_timer(id, lease)
        self.emit(f"{self.jobs.pop(id).queue}/finished", id)

    @paxos.command
    def release(self, id: int, lease: str) -> None:
        self._stop_timer(id, lease)
        self._enqueue(id)

    @paxos.query
    def length(self, queue: str) -> int:
        """Counts the jobs that wait for a worker."""
        return len(self.waiting.get(queue, ()))

    def on_timer(self, id: str) -> None:
        self._enqueue(int(id))

    def _enqueue(self, id: int) -> None:
        job = self.jobs[id]
        job.lease = ""
        if job.queue not in self.waiting:
            self.emit(f"{job.queue}/ready")
        self.waiting.setdefault(job.queue, deque()).append(id)

    def _stop_timer(self, id: int, lease: str) -> None:
        if not lease or id not in self.jobs or self.jobs[id].lease != lease:
            raise paxos.Rejected(f"this lease of job {id} has ended", code="lost")
        self.timers.cancel(str(id))


class Queue:
    """The client of one queue. Threads can share it. A dead worker's job returns after `seconds`."""

    def __init__(self, service: Queues | Remote, name: str, *, seconds: float = 30) -> None:
        self._link, self.name = Link(service, seconds), checked_name(name)

    def put(self, payload: Any, timeout: float | None = None, *, key: str | None = None) -> int:
        """Adds a job of plain JSON, and returns its id. With a `key` you can repeat it after TimedOut."""
        request = {"queue": self.name, "payload": payload}
        Queues.put.encode(self.name, payload)  # A Remote would change what JSON cannot hold, so this raises.
        if key is not None:  # A header cannot hold every string, and each queue has its own keys.
            key = hashlib.sha256(json.dumps([self.name, key]).encode()).hexdigest()
        return int(self._link.call("put", request, deadline_after(timeout), key))

    def take(self, timeout: float | None = None) -> Job:
        """Waits for a job, or raises paxos.TimedOut. With a timeout of 0 it tries once."""
        lease = uuid.uuid4().hex
        request = {"queue": self.name, "lease": lease, "seconds": self._link.seconds}
        event, deadline = f"{self.name}/ready", deadline_after(timeout)
        assignment, begun = self._link.obtain(
            "take", request, event, deadline, lambda job: {"id": job["id"], "lease": lease}
        )
        return Job(self._link, assignment, lease, begun)


class Job(Lease):
    """A `with` block finishes it at its end, or releases it after an exception. `attempt` counts from 1.

    A job that is no longer referenced returns to its queue when its lease runs out. After a fork, the
    process that has entered the block ends it.
    """

    def __init__(self, link: Link, assignment: Assignment, lease: str, begun: float) -> None:
        self.id, self.attempt, self.payload = assignment["id"], assignment["attempt"], assignment["payload"]
        super().__init__(link, {"id": self.id, "lease": lease}, begun, None)

    def finish(self) -> None:
        """Removes the job for good. Raises LeaseLost if the job has gone back to the queue."""
        try:
            self._term.end("finish")
        except paxos.Rejected as rejection:
            raise LeaseLost(str(rejection)) from None

    def release(self) -> None:
        """Puts the job at the end of its queue, for another attempt."""
        self._term.give_back()

    def __enter__(self) -> Job:
        self._enter()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind is not None or self._term.is_inherited:
            self.release()
        elif not self._term.is_over.is_set():
            self.finish()
