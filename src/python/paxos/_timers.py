"""Cluster time and timers."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from . import _native
from ._values import to_bytes

if TYPE_CHECKING:
    from typing_extensions import Buffer


class Timers:
    """Make this the attribute `timers` of a state machine, before its replica opens.

    It works in apply() and on_timer(). Reads and digest() may look at it. It holds nothing itself: the
    replica keeps, saves and restores the timers.
    """

    def now(self) -> float:
        """Returns the cluster time in seconds since 1970, or 0 until it is known. It is the same for a
        command on every replica, and never falls."""
        return _native.timers_now()

    def set(self, key: Buffer | str, after: float) -> None:
        """Lets on_timer(key) run after so many seconds. It replaces a timer with this key."""
        if math.isnan(after):
            raise ValueError("the time is not a number")
        _native.timers_set(_key(key), after)

    def cancel(self, key: Buffer | str) -> bool:
        """Removes a timer. Returns whether there was one."""
        return _native.timers_cancel(_key(key))

    def remaining(self, key: Buffer | str) -> float | None:
        """Returns the seconds until a timer fires, or None if there is none."""
        return _native.timers_remaining(_key(key))

    def count(self) -> int:
        """Returns how many timers are set."""
        return _native.timers_count()


def _key(key: Buffer | str) -> bytes:
    return key.encode(errors="surrogatepass") if isinstance(key, str) else to_bytes(key)
