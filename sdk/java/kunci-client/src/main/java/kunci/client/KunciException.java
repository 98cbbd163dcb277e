package kunci.client;

import java.time.Duration;
import java.util.Optional;

/**
 * An error of a request or a lock. {@link #certainty} says whether the request may have taken
 * effect, and {@link #retry} whether to try again.
 */
public sealed class KunciException extends RuntimeException
    permits LockLostException, LockUncertainException {
  private static final long serialVersionUID = 1;

  private final ErrorKind kind;
  private final Certainty certainty;
  private final Retry retry;
  private final Duration retryAfter;
  private final String code;
  private final boolean isBusy;

  KunciException(ErrorKind kind, Certainty certainty, Retry retry, String message) {
    this(kind, certainty, retry, 0, null, message);
  }

  KunciException(
      ErrorKind kind,
      Certainty certainty,
      Retry retry,
      long retryAfter,
      String code,
      String message) {
    this(kind, certainty, retry, retryAfter, code, message, /* isBusy= */ false);
  }

  KunciException(
      ErrorKind kind,
      Certainty certainty,
      Retry retry,
      long retryAfter,
      String code,
      String message,
      boolean isBusy) {
    super(message);
    this.kind = kind;
    this.certainty = certainty;
    this.retry = retry;
    this.retryAfter = Duration.ofNanos(retryAfter);
    this.code = code;
    this.isBusy = isBusy;
  }

  /** Returns what went wrong. */
  public ErrorKind kind() {
    return kind;
  }

  /** Returns the server's error code, such as {@code forbidden}, if it sent one. */
  public Optional<String> code() {
    return Optional.ofNullable(code);
  }

  /** Returns whether the request may have taken effect despite the error. */
  public Certainty certainty() {
    return certainty;
  }

  /** Returns whether to try again. */
  public Retry retry() {
    return retry;
  }

  /** Returns the pause for {@link Retry#AFTER}, and zero otherwise. */
  public Duration retryAfter() {
    return retryAfter;
  }

  /**
   * Returns whether a job couldn't run although it isn't done, so that it is worth trying later;
   * see {@link LockRequest#runOnce(LockedTask)}. {@link #code} says why.
   */
  public boolean isBusy() {
    return isBusy;
  }

  KunciException with(Certainty outcome) {
    return new KunciException(
        kind, outcome, retry, retryAfter.toNanos(), code, getMessage(), isBusy);
  }
}
