package kunci.client;

/** Chooses the TTL of each renewal for {@link HeldLock#keepBetween}. */
final class Bounds {
  /**
   * The lease outlasts the upper bound by this and the margin, so that the bound comes before the
   * deadline.
   */
  private static final long ROOM = 50 * Nanos.MILLI;

  private final Timing timing;
  private final long keptUntil;
  private final long endsAt;
  private long policyMin = Nanos.SECOND;
  private long policyMax = Nanos.FOREVER;

  Bounds(Timing timing, long keptUntil, long endsAt) {
    this.timing = timing;
    this.keptUntil = keptUntil;
    this.endsAt = endsAt;
  }

  long ttlAt(long now) {
    long usual = Math.min(timing.ttl(), endsAt - now + timing.margin() + ROOM);
    // The line has whole milliseconds, and the lower bound must not be rounded down.
    return Nanos.clamp(Math.max(usual, keptUntil - now + Nanos.MILLI - 1), policyMin, policyMax);
  }

  /** Notes the TTLs that the policy allows, and tells whether the answer named them. */
  boolean learnFrom(Answer answer) {
    if (answer instanceof Answer.Refused refused && refused.code().equals("out_of_policy")) {
      policyMin = refused.time("min_ms").orElse(policyMin);
      policyMax = refused.time("max_ms").orElse(policyMax);
      return true;
    }
    return false;
  }
}
