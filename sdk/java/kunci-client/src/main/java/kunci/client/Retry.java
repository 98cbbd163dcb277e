package kunci.client;

/**
 * Whether to try again. The client has repeated the request as often as made sense, so each try is
 * a new request.
 */
public enum Retry {
  /** The same request would fail again. */
  NEVER,
  /** At any time. */
  ANYTIME,
  /** After {@link KunciException#retryAfter}. */
  AFTER
}
