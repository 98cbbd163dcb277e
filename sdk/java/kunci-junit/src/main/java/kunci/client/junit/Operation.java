package kunci.client.junit;

/** A kind of request about a lock. */
public enum Operation {
  /** An acquire, with or without a wait. */
  ACQUIRE,
  /** A renewal. */
  RENEW,
  /** A release. */
  RELEASE,
  /** A transfer. */
  TRANSFER,
  /** The cancellation of an acquire. */
  CANCEL,
  /** A status query. */
  STATUS
}
