package kunci.client;

import java.time.Duration;
import java.util.Objects;

/**
 * The options that requests for one lock and for several share. A request is immutable: each option
 * returns a new one, and each request can be acquired many times.
 *
 * @param <R> the kind of request
 */
public abstract sealed class LockOptions<R> permits LockRequest, LocksRequest {
  final Choices choices;

  LockOptions(Choices choices) {
    this.choices = choices;
  }

  /**
   * Sets how long the lease lasts without a renewal, which is the longest time that others wait for
   * a holder that died. The default is 30 s; the default policy allows 1 s to 1 h.
   */
  public final R ttl(Duration ttl) {
    return with(choices.withTtl(Objects.requireNonNull(ttl, "ttl")));
  }

  /** Limits the wait: from 1 ms to the policy's longest wait. By default there is no limit. */
  public final R waitUpTo(Duration wait) {
    return with(choices.withWait(Objects.requireNonNull(wait, "wait")));
  }

  /** Names the owner, for people: 1 to 128 bytes. The default is the client's owner. */
  public final R owner(String owner) {
    return with(choices.withOwner(Objects.requireNonNull(owner, "owner")));
  }

  /**
   * Keeps the resource closed for this long after the lease expires or is ended by force. The
   * default is zero; the default policy allows up to 60 s.
   */
  public final R lockDelay(Duration delay) {
    return with(choices.withLockDelay(Objects.requireNonNull(delay, "delay")));
  }

  /** Sets how often the lease is renewed: 10 ms to half of the TTL. The default is a third. */
  public final R renewEvery(Duration interval) {
    return with(choices.withRenewEvery(Objects.requireNonNull(interval, "interval")));
  }

  abstract R with(Choices changed);
}
