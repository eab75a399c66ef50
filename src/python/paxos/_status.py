"""What a replica says about itself."""

from __future__ import annotations

import enum
from dataclasses import dataclass

from ._values import Position


class Agreement(enum.Enum):
    """How a replica's digests compare with those of the others."""

    UNCHECKED = "unchecked"
    AGREED = "agreed"
    DISPUTED = "disputed"
    """Digests differ, but no majority is against this replica."""
    DIVERGED = "diverged"
    """A majority has another digest, so this replica has ended."""


@dataclass(frozen=True)
class ReplicaStatus:
    """How a replica fares."""

    is_ready: bool
    """It has caught up, answers calls and hears the cluster. Use this for a health check."""
    applied: Position | None
    """The last command that it has applied."""
    saved: Position | None
    """The last command that is known to be durable here."""
    lag: int
    """Decided instances that it has heard of and not applied."""
    leader: int | None
    snapshot_error: str | None
    """Why the last save failed, if it did."""
    agreement: Agreement
    lacks_time: bool
    """It has timers, and no majority of the acceptors' clocks agrees."""
    version: int = 1
    """The version of the service after the last command that it has applied."""
    clock_offset: float = 0.0
    """How many seconds cluster time runs ahead of the acceptors' clocks, because those have stepped back."""
    queued: int = 0
    """How many calls wait here and are not submitted yet."""
    is_stuck: bool = False
    """Its state machine has not returned for 5 s. It is not ready then."""
    failure: str | None = None
    """Why it has ended, if it has."""
    transfer_error: str | None = None
    """Why it cannot hand its state to new replicas and backups, if it cannot. It keeps trying."""
    apply_time: float = 0.0
    """For how many seconds it has applied commands and timers since its start."""
    save_pause: float = 0.0
    """For how many seconds calls have waited while the last save copied the state."""
    save_bytes: int = 0
    """The length of the last snapshot that it has written since its start."""
    undone: int = 0
    """How many commands and timers it has undone since its start, after a failure or a late rejection."""
    timers: int = 0
    """How many timers are set."""
    oldest_event_age: float | None = None
    """The least age in seconds of the oldest event after which a subscriber can resume here."""
