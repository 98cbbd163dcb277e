package kunci.client;

/** Whether to try again. The client's own retries are used up, so each try is a new request. */
public enum Retry {
  /** The same request would fail again. */
  NEVER,
  /** Another try may succeed at any time. */
  ANYTIME,
  /** Another try may succeed after {@link KunciException#retryAfter}. */
  AFTER
}
