package kunci.client;

import java.time.Duration;

/** A lock is still held, but its renewals are failing, so no new work should start. */
public final class LockUncertainException extends KunciException {
  private static final long serialVersionUID = 1;

  private final String resource;
  private final Duration remaining;

  LockUncertainException(String resource, Duration remaining) {
    super(
        ErrorKind.UNCERTAIN,
        Certainty.NOT_APPLIED,
        Retry.ANYTIME,
        "renewals of the lock on "
            + resource
            + " don't get through; it lasts for another "
            + Nanos.text(remaining.toNanos()));
    this.resource = resource;
    this.remaining = remaining;
  }

  public String resource() {
    return resource;
  }

  /** Returns how long the lock was still certainly held at the check. */
  public Duration remaining() {
    return remaining;
  }
}
