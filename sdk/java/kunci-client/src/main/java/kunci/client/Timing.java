package kunci.client;

import static kunci.client.Nanos.MILLI;
import static kunci.client.Nanos.SECOND;

/**
 * The times that follow from the TTL of a lease.
 *
 * @param renewEvery from the sending of one renewal to the next
 * @param answerWithin how long the answer to a renewal may take before another connection is tried
 */
record Timing(long ttl, long renewEvery, long answerWithin) {
  static Timing of(long ttl, long renewEvery) {
    if (ttl < 100 * MILLI) {
      throw Errors.invalid(
          "a ttl of "
              + Nanos.text(ttl)
              + " is too short for its safety margin: use at least 100 ms");
    }
    if (renewEvery < 10 * MILLI || renewEvery > ttl / 2) {
      throw Errors.invalid(
          "a renewal every %s can't keep a ttl of %s: use 10 ms to half of the ttl"
              .formatted(Nanos.text(renewEvery), Nanos.text(ttl)));
    }
    // After a missing answer there must be time for another try.
    long answerMax = (ttl - renewEvery - marginOf(ttl)) / 2;
    return new Timing(
        ttl, renewEvery, Math.min(Nanos.clamp(ttl / 6, 100 * MILLI, 5 * SECOND), answerMax));
  }

  /** What is subtracted from each answered time, because clocks run at different rates. */
  long margin() {
    return marginOf(ttl);
  }

  /** The pause from a round of failed renewals to the next. */
  long retryAfter() {
    return Nanos.clamp(ttl / 20, 20 * MILLI, SECOND);
  }

  /** A lease is uncertain when no renewal was answered for this long. */
  long doubtAfter() {
    return ttl / 2 + Math.min(answerWithin, ttl / 6);
  }

  /** Until when no other client can get the resource. More time than the TTL isn't believed. */
  long deadline(long sentAt, long remaining) {
    return sentAt + Math.max(0, Math.min(remaining, ttl) - margin());
  }

  private static long marginOf(long ttl) {
    return ttl / 100 + 20 * MILLI;
  }
}
