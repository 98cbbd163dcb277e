"""Decides what a stall of the machine explains. All times are seconds on the monotonic clock."""

import math
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

P99_MS_MAX = 100
DISK_STALL_SECONDS = 0.04
# A modest disk of 100 MB/s needs DISK_STALL_SECONDS for this much. So with more traffic, the load may have caused a stall.
FOREIGN_TRAFFIC_BYTES_MAX = 4_000_000
# With the default election timeout, a leader survives a silence of this length.
SILENCE_SECONDS = 0.5

# A run is `slow` if it has failed on a machine that stood still, or if its filling took too long.
EventVerdict = Literal["ok", "FAIL", "slow"]


@dataclass(frozen=True)
class Span:
    began: float
    ended: float


@dataclass(frozen=True)
class Stall(Span):
    # Of a disk's stall: what the machine asked of its disks during the stall, and shortly before.
    traffic_bytes: int = 0


def stalled_seconds(span: Span, stalls: Iterable[Stall]) -> float:
    """How much of `span` had a stall. Stalls that overlap count once."""
    total, counted_until = 0.0, span.began
    for stall in sorted(stalls, key=lambda stall: stall.began):
        began, ended = max(stall.began, counted_until), min(stall.ended, span.ended)
        if began < ended:
            total, counted_until = total + ended - began, ended
    return total


def percentile_ms(renewals: Sequence[Span], percent: int, without: Sequence[Stall] = ()) -> float:
    ordered = sorted(renewal.ended - renewal.began - stalled_seconds(renewal, without) for renewal in renewals)
    return 1000 * ordered[math.ceil(len(ordered) * percent / 100) - 1] if ordered else math.nan


def disk_explains(renewals: Sequence[Span], stalls: Sequence[Stall]) -> bool:
    """Whether the renewals meet their bound without the time that each has spent in foreign stalls."""
    foreign = [stall for stall in stalls if stall.traffic_bytes <= FOREIGN_TRAFFIC_BYTES_MAX]
    return percentile_ms(renewals, 99, without=foreign) < P99_MS_MAX


def machine_stood_still(run: Span, stalls: Sequence[Stall]) -> bool:
    """Whether stalls took up half of the silence that a leader survives, at some time of the run."""
    beginnings = (max(stall.began, run.began) for stall in stalls)
    silences = (Span(began, min(began + SILENCE_SECONDS, run.ended)) for began in beginnings)
    return any(stalled_seconds(silence, stalls) >= SILENCE_SECONDS / 2 for silence in silences)


def confirmed(run: Callable[[], EventVerdict]) -> EventVerdict:
    """Repeats a run that has failed, once. The probes don't see everything that a shared machine does to a node."""
    verdict = run()
    return run() if verdict == "FAIL" else verdict
