"""Derives the timing of renewals from a TTL, and checks that the options are consistent."""

from functools import lru_cache
from typing import NamedTuple

from ._clock import MS, SECOND
from ._errors import Invalid

# With a shorter TTL, the margin and one round trip would take most of the lease.
_TTL_MIN = 100 * MS
# With a shorter interval, a client would do nothing but renew.
_RENEW_EVERY_MIN = 10 * MS


class Timing(NamedTuple):
    """When to renew a lease, and how long to rely on it."""

    ttl: int
    renew_every: int
    # What is subtracted from each answered time, because clocks don't run at equal rates.
    margin: int
    # How long the answer to a renewal may take before another connection is tried.
    answer_within: int
    # The pause from a round of failed renewals to the next.
    retry_after: int
    # The lease is uncertain when no renewal was answered for this long.
    doubt_after: int

    def deadline(self, sent_at: int, remaining: int) -> int:
        """Returns until when no other client can get the resource, exclusive."""
        # No lease has more time than its TTL, so a larger number is wrong.
        certain = (remaining if remaining < self.ttl else self.ttl) - self.margin
        return sent_at + certain if certain > 0 else sent_at


@lru_cache(maxsize=64)
def timing_of(ttl: int, renew_every: int | None = None) -> Timing:
    """Checks the two times against each other, and derives the others."""
    if ttl < _TTL_MIN:
        raise Invalid(f"a ttl of {ttl / SECOND:g} s is too short to rely on: use at least 0.1 s")
    if renew_every is None:
        renew_every = ttl // 3
    if not _RENEW_EVERY_MIN <= renew_every <= ttl // 2:
        raise Invalid(
            f"a renewal every {renew_every / SECOND:g} s can't keep a ttl of {ttl / SECOND:g} s: "
            "use 0.01 s to half of the ttl"
        )
    margin = ttl // 100 + 20 * MS
    # After a missing answer there must be time for another try.
    answer_within = min(max(ttl // 6, 100 * MS), 5 * SECOND, (ttl - renew_every - margin) // 2)
    return Timing(
        ttl=ttl,
        renew_every=renew_every,
        margin=margin,
        answer_within=answer_within,
        retry_after=min(max(ttl // 20, 20 * MS), SECOND),
        doubt_after=ttl // 2 + min(answer_within, ttl // 6),
    )
