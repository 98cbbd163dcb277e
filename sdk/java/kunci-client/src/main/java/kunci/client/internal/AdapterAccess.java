package kunci.client.internal;

import java.util.Optional;
import kunci.client.HeldLock;
import kunci.client.LockRequest;

/** What kunci's adapters for frameworks need from the client beyond its public interface. */
public abstract class AdapterAccess {
  private static volatile AdapterAccess installed;

  protected AdapterAccess() {}

  /** The client calls this before it makes a request or a lock. */
  public static void install(AdapterAccess access) {
    installed = access;
  }

  public static AdapterAccess get() {
    return installed;
  }

  /**
   * Treats a task's result as {@link LockRequest#call} does. If it is an unfinished future, the
   * next release of the lock returns at once, and takes effect when that future completes.
   *
   * @return what the task's caller gets
   */
  public abstract <T> T holdUntilDone(HeldLock lock, T result);

  /**
   * After a task has failed by a timeout or a cancellation, the next release leaves the lease to
   * expire.
   */
  public abstract void noteFailure(HeldLock lock, Exception thrown);

  /**
   * Takes the lock of a task if it is free. If it is closed for a known time, this logs the skip.
   */
  public abstract Optional<HeldLock> acquireOrSkip(LockRequest request);
}
