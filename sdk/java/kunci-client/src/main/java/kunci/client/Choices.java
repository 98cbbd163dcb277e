package kunci.client;

import java.time.Duration;
import java.util.List;
import java.util.Objects;

/** The options of a lock as the caller gave them, unchecked. Null means the default. */
record Choices(
    Duration ttl,
    Duration waitUpTo,
    String owner,
    Duration lockDelay,
    Duration renewEvery,
    String requestId,
    Claim claim,
    boolean mayUseSession,
    String metadata) {
  static final Choices DEFAULT =
      new Choices(
          Duration.ofSeconds(30), null, null, Duration.ZERO, null, null, Claim.EXCLUSIVE, true, "");

  /** A lock to acquire, checked. Without a request id, each request gets a fresh one. */
  record Wanted(
      List<String> resources,
      Claim claim,
      String owner,
      String requestId,
      Timing timing,
      long lockDelay,
      boolean mayUseSession,
      String metadata) {
    /** The first resource by name, which stands for all in later requests. */
    String resource() {
      return resources.get(0);
    }

    /** The lock that a grant has given, if that names members of a pool. */
    Wanted narrowedTo(Answer.Granted grant) {
      return grant.members().isEmpty()
          ? this
          : new Wanted(
              grant.members(),
              Claim.EXCLUSIVE,
              owner,
              requestId,
              timing,
              lockDelay,
              mayUseSession,
              metadata);
    }

    String nextRequestId() {
      return Objects.requireNonNullElseGet(requestId, Names::freshRequestId);
    }

    /** The session may be null. */
    Request.Acquire request(String id, Wait wait, SessionProof session) {
      return new Request.Acquire(
          resources, claim, timing.ttl(), wait, id, owner, lockDelay, metadata, session);
    }

    /** Whether another call, even of another process, may hold the same grant. */
    boolean mayBeRepeated() {
      return requestId != null;
    }
  }

  Choices withTtl(Duration value) {
    return new Choices(
        value, waitUpTo, owner, lockDelay, renewEvery, requestId, claim, mayUseSession, metadata);
  }

  Choices withWait(Duration value) {
    return new Choices(
        ttl, value, owner, lockDelay, renewEvery, requestId, claim, mayUseSession, metadata);
  }

  Choices withOwner(String value) {
    return new Choices(
        ttl, waitUpTo, value, lockDelay, renewEvery, requestId, claim, mayUseSession, metadata);
  }

  Choices withLockDelay(Duration value) {
    return new Choices(
        ttl, waitUpTo, owner, value, renewEvery, requestId, claim, mayUseSession, metadata);
  }

  Choices withRenewEvery(Duration value) {
    return new Choices(
        ttl, waitUpTo, owner, lockDelay, value, requestId, claim, mayUseSession, metadata);
  }

  Choices withRequestId(String value) {
    return new Choices(
        ttl, waitUpTo, owner, lockDelay, renewEvery, value, claim, mayUseSession, metadata);
  }

  Choices withClaim(Claim value) {
    return new Choices(
        ttl, waitUpTo, owner, lockDelay, renewEvery, requestId, value, mayUseSession, metadata);
  }

  Choices withMetadata(String value) {
    return new Choices(
        ttl, waitUpTo, owner, lockDelay, renewEvery, requestId, claim, mayUseSession, value);
  }

  Choices withoutSession() {
    return new Choices(
        ttl, waitUpTo, owner, lockDelay, renewEvery, requestId, claim, false, metadata);
  }

  Wanted check(List<String> resources, String clientOwner) {
    return check(
        resources, clientOwner, claim instanceof Claim.Any ? Names.POOL_MAX : Names.RESOURCES_MAX);
  }

  Wanted check(List<String> resources, String clientOwner, int resourcesMax) {
    claim.check();
    if (claim instanceof Claim.Any any) {
      if (any.count() < 1 || any.count() > resources.size()) {
        throw Errors.invalid(
            "the count of any is %s: expected 1 to %s, the number of resources"
                .formatted(any.count(), resources.size()));
      }
    } else if (resources.size() > 1 && !claim.isExclusive()) {
      throw Errors.invalid(
          "a lock on several resources is exclusive: leave out shared and permits");
    }
    return new Wanted(
        Names.resources(resources, resourcesMax),
        claim,
        owner == null ? clientOwner : Names.owner(owner),
        requestId == null ? null : Names.requestId(requestId),
        checkTiming(),
        Nanos.of("lockDelay", lockDelay),
        mayUseSession && requestId == null,
        Names.metadata(metadata));
  }

  Timing checkTiming() {
    long lease = Nanos.of("ttl", ttl);
    return Timing.of(lease, renewEvery == null ? lease / 3 : Nanos.of("renewEvery", renewEvery));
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
