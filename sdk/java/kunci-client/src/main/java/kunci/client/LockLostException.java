package kunci.client;

/** A lock isn't held any more, and another client may hold its resource. */
public final class LockLostException extends KunciException {
  private static final long serialVersionUID = 1;

  private final String resource;
  private final Loss reason;

  LockLostException(String resource, Loss reason) {
    super(
        ErrorKind.LOST,
        reason.isServersWord() ? Certainty.NOT_APPLIED : Certainty.UNKNOWN,
        Retry.NEVER,
        "the lock on " + resource + " is lost: " + reason.words);
    this.resource = resource;
    this.reason = reason;
  }

  /** A fence has refused the lock's token, and can't know how the lease ended. */
  LockLostException(String resource, Exception refusal) {
    super(
        ErrorKind.LOST,
        Certainty.NOT_APPLIED,
        Retry.NEVER,
        0,
        "fenced",
        "the lock on " + resource + " is lost: " + Loss.FENCED.words + "; roll back, and stop");
    initCause(refusal);
    this.resource = resource;
    this.reason = Loss.FENCED;
  }

  /** Returns the resource of the lock. For a lock on several, it returns the first by name. */
  public String resource() {
    return resource;
  }

  /** Returns why it was lost. */
  public Loss reason() {
    return reason;
  }
}
