package kunci.client;

import java.time.Duration;

/** The options of a lock as the caller gave them, unchecked. Null leaves one to the library. */
record Choices(
    Duration ttl,
    Duration waitUpTo,
    String owner,
    Duration lockDelay,
    Duration renewEvery,
    String requestId) {
  static final Choices DEFAULT =
      new Choices(Duration.ofSeconds(30), null, null, Duration.ZERO, null, null);

  /** A lock to acquire, checked. Without a request id, each request gets a fresh one. */
  record Wanted(String resource, String owner, String requestId, Timing timing, long lockDelay) {
    /** Whether another call, even of another process, may hold the same grant. */
    boolean mayBeRepeated() {
      return requestId != null;
    }
  }

  Choices withTtl(Duration value) {
    return new Choices(value, waitUpTo, owner, lockDelay, renewEvery, requestId);
  }

  Choices withWait(Duration value) {
    return new Choices(ttl, value, owner, lockDelay, renewEvery, requestId);
  }

  Choices withOwner(String value) {
    return new Choices(ttl, waitUpTo, value, lockDelay, renewEvery, requestId);
  }

  Choices withLockDelay(Duration value) {
    return new Choices(ttl, waitUpTo, owner, value, renewEvery, requestId);
  }

  Choices withRenewEvery(Duration value) {
    return new Choices(ttl, waitUpTo, owner, lockDelay, value, requestId);
  }

  Choices withRequestId(String value) {
    return new Choices(ttl, waitUpTo, owner, lockDelay, renewEvery, value);
  }

  Wanted check(String resource, String clientOwner) {
    long lease = Nanos.of("ttl", ttl);
    return new Wanted(
        Names.resource(resource),
        owner == null ? clientOwner : Names.owner(owner),
        requestId == null ? null : Names.requestId(requestId),
        Timing.of(lease, renewEvery == null ? lease / 3 : Nanos.of("renewEvery", renewEvery)),
        Nanos.of("lockDelay", lockDelay));
  }

  Wait checkWait() {
    if (waitUpTo == null) {
      return Wait.NO_LIMIT;
    }
    long wait = Nanos.of("the wait", waitUpTo);
    if (wait < Nanos.MILLI) {
      throw Errors.invalid("a wait of less than 1 ms: use tryAcquire to not wait at all");
    }
    return new Wait.UpTo(wait);
  }
}
