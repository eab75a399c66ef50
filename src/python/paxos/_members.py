"""The members of a cluster."""

from __future__ import annotations

import math
import os
from dataclasses import dataclass, field

from . import _logging, _native
from ._config import Config, native_config
from ._values import Path
from ._waiting import wait


@dataclass(frozen=True)
class Member:
    """A node of a cluster."""

    id: int
    address: str
    """HOST:PORT. With multicast it is only a label, and may be empty."""
    votes: bool
    """A new node votes once it has caught up."""


@dataclass(frozen=True)
class MemberList:
    """The nodes of a cluster after a call of Members."""

    nodes: tuple[Member, ...]
    leader: int | None
    """None if no leader answers. The list may then be outdated."""
    id: int | None
    """The node that the call was about."""
    seed: str
    """A single address for Node.join. Prefer `seeds`."""
    seeds: str = field(default="", compare=False)
    """What a new node passes to Node.join. It works while any other voter runs."""


class Members:
    """Lists and changes the nodes of a running cluster.

    Each method waits until the change has taken effect, and can be repeated. Unsupported means that the
    cluster refuses the change, and after TimedOut it may still happen. With asyncio, use asyncio.to_thread.
    """

    def __init__(self, conf: Config | Path) -> None:
        """It finds the cluster while one node of this configuration runs."""
        _logging.start()
        self._inner = _native.Members(native_config(conf))

    def config(self) -> Config:
        """The configuration with the nodes that the last call has found. No file is changed."""
        return Config._of(self._inner.config())

    def list(self, timeout: float | None = 30) -> MemberList:
        """Lists the nodes."""
        return _list(*self._inner.list(_seconds(timeout)))

    def add(self, host: str, timeout: float | None = 30) -> MemberList:
        """Adds a node at "HOST" or "HOST:PORT". Then start it there, with Node.join."""
        return _list(*self._inner.add(host, _seconds(timeout)))

    def replace(self, id: int, host: str, timeout: float | None = 30) -> MemberList:
        """Gives the id of a node to a new host. The old one ends, now or when it returns."""
        return _list(*self._inner.replace(id, host, _seconds(timeout)))

    def remove(self, id: int, timeout: float | None = 30) -> MemberList:
        """Removes a node. It ends, now or when it returns."""
        return _list(*self._inner.remove(id, _seconds(timeout)))

    def lead(self, id: int, timeout: float | None = 30) -> MemberList:
        """Hands the lead to a node, which from then on leads whenever it can."""
        return _list(*self._inner.lead(id, _seconds(timeout)))


def joined_config(seed: str, id: int, directory: Path, key: Path | None, timeout: float | None) -> Config:
    key_file = None if key is None else os.fsdecode(key)
    pending, answer = _native.Members.join(seed, id, os.fsdecode(directory), key_file, _seconds(timeout))
    _finish(pending)
    return Config._of(answer.config())


def _seconds(timeout: float | None) -> float:
    return math.inf if timeout is None else timeout


def _finish(pending: _native.Pending) -> None:
    wait(pending, math.inf)
    pending.result()


def _list(pending: _native.Pending, answer: _native.Answer) -> MemberList:
    _finish(pending)
    nodes, leader, id, seed, seeds = answer.list()
    return MemberList(tuple(Member(*node) for node in nodes), leader, id, seed, seeds)
