"""The clock that leases are counted on. It goes on while the machine is suspended.

In this package an `int` time is nanoseconds on this clock, and a `float` time is seconds.
"""

import sys
from collections.abc import Callable
from functools import cache, partial
from typing import TypeAlias

from ._log import warn
from ._own_time import own_time

Clock: TypeAlias = Callable[[], int]

MS = 1_000_000
SECOND = 1_000 * MS


class FasterClock:
    """Follows whichever of two clocks says that more time has passed. Any thread may read it."""

    def __init__(self, first: Clock, second: Clock) -> None:
        self._first, self._second = first, second
        self._base = (first(), second(), 0)

    def now(self) -> int:
        first_then, second_then, shown = self._base
        first, second = self._first(), self._second()
        passed, other = first - first_then, second - second_then
        passed = passed if passed > other else other
        # The clocks are set equal once a second, so that one's lag can't hide its later leap. A
        # pause between the two readings would count twice, so such a pair isn't kept.
        if passed >= SECOND and self._first() - first < MS:
            self._base = (first, second, shown + passed)
        return shown + passed


@cache
def system_clock() -> Clock:
    """Returns the best clock of this system."""
    if sys.platform == "linux":
        # Only the first counts a suspend, and only the second is never slowed by a time daemon.
        boot = partial(own_time.clock_gettime_ns, own_time.CLOCK_BOOTTIME)
        raw = partial(own_time.clock_gettime_ns, own_time.CLOCK_MONOTONIC_RAW)
        return FasterClock(boot, raw).now
    if sys.platform == "darwin":
        # There this one counts a suspend, and no time daemon slows it: see clock_gettime(3).
        return partial(own_time.clock_gettime_ns, own_time.CLOCK_MONOTONIC_RAW)
    if sys.platform != "win32":
        warn("this system's clock may stand still in a suspend: a lost lock may seem held then")
    return own_time.monotonic_ns
