package kunci.client.junit;

/** A kind of request about a lock. */
public enum Operation {
  /** An acquire, with or without a wait. */
  ACQUIRE,
  RENEW,
  RELEASE,
  TRANSFER,
  /** The cancellation of an acquire. */
  CANCEL,
  STATUS
}
