package kunci.client;

import java.time.Duration;
import java.util.Objects;
import java.util.OptionalLong;

/** To whom a lock is transferred. It is immutable, and is checked by {@link HeldLock#transfer}. */
public final class NextHolder {
  private final String owner;

  /** Null keeps that of the lock. */
  private final Duration ttl;

  /** Null keeps that of the client. */
  private final String caller;

  private NextHolder(String owner, Duration ttl, String caller) {
    this.owner = owner;
    this.ttl = ttl;
    this.caller = caller;
  }

  /** Sets the name under which others will see the lock: 1 to 128 bytes. */
  public static NextHolder of(String owner) {
    return new NextHolder(Objects.requireNonNull(owner, "owner"), null, null);
  }

  /** Sets the TTL of the new lease, and so the time to adopt it. The default is the lock's. */
  public NextHolder ttl(Duration ttl) {
    return new NextHolder(owner, Objects.requireNonNull(ttl, "ttl"), caller);
  }

  /**
   * Sets the caller who will own the lease, on a cluster with access control. The default is this
   * client's caller.
   */
  public NextHolder caller(String caller) {
    return new NextHolder(owner, ttl, Objects.requireNonNull(caller, "caller"));
  }

  Request.Transfer request(Holding from) {
    // The next holder must be able to keep the lease that it gets.
    OptionalLong lease =
        ttl == null
            ? OptionalLong.empty()
            : OptionalLong.of(Choices.DEFAULT.withTtl(ttl).checkTiming().ttl());
    return new Request.Transfer(
        from.resource,
        from.leaseId,
        lease,
        Names.owner(owner),
        caller == null ? null : Names.caller(caller),
        Names.freshRequestId());
  }
}
