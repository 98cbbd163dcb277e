// Derives the timing of renewals from a TTL, and checks that the options are consistent.

import { invalid } from "../errors.js";

/** With a shorter TTL, the safety margin and one round trip would take most of the lease. */
const TTL_MS_MIN = 100;
/** With a shorter interval, a client would do nothing but renew. */
const RENEW_EVERY_MS_MIN = 10;

export interface Timing {
  readonly ttlMs: number;
  /** From the sending of one renewal to the next. */
  readonly renewEveryMs: number;
  /** How long the answer to a renewal may take before the next connection is tried. */
  readonly answerWithinMs: number;
  /** What is subtracted from each answered remaining time, because clocks don't run at equal rates. */
  readonly marginMs: number;
  /** The pause from a round of failed renewals to the next. */
  readonly retryAfterMs: number;
  /** A lease is uncertain when no renewal was answered for this long. */
  readonly doubtAfterMs: number;
}

interface Choices {
  readonly ttlMs: number;
  readonly renewEveryMs?: number | undefined;
  /** By how much a reading of the clock may be behind. */
  readonly clockStepMs: number;
}

/** Most locks of a program have the same timing. One object for all of them stays in the CPU cache. */
let last: Timing | undefined;

export function timingOf({ ttlMs, renewEveryMs = ttlMs / 3, clockStepMs }: Choices): Timing {
  const marginMs = ttlMs / 100 + 20 + clockStepMs;
  if (last?.ttlMs === ttlMs && last.renewEveryMs === renewEveryMs && last.marginMs === marginMs) return last;
  if (ttlMs < TTL_MS_MIN) {
    throw invalid(
      `a TTL of ${ttlMs} ms is too short for a safety margin of ${Math.ceil(marginMs)} ms: use at least 100 ms`,
    );
  }
  if (renewEveryMs < RENEW_EVERY_MS_MIN || renewEveryMs > ttlMs / 2) {
    throw invalid(`a renewal every ${renewEveryMs} ms can't keep a TTL of ${ttlMs} ms: use 10 ms to half of the TTL`);
  }
  // After a missing answer there must be time for another try.
  const answerWithinMs = Math.min(clamp(ttlMs / 6, 100, 5_000), (ttlMs - renewEveryMs - marginMs) / 2);
  const retryAfterMs = clamp(ttlMs / 20, 20, 1_000);
  const doubtAfterMs = ttlMs / 2 + Math.min(answerWithinMs, ttlMs / 6);
  last = { ttlMs, renewEveryMs, answerWithinMs, marginMs, retryAfterMs, doubtAfterMs };
  return last;
}

function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max);
}
