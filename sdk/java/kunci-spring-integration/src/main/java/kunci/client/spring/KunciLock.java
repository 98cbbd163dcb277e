package kunci.client.spring;

import java.lang.System.Logger.Level;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import kunci.client.ErrorKind;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.Retry;
import kunci.client.ThreadLock;

/**
 * A lock of a {@link KunciLockRegistry}, which behaves as a {@link ThreadLock}: it belongs to a
 * thread and is reentrant.
 *
 * <p>When the lease was lost, locking again and the last {@link #unlock} throw {@link
 * LockLostException}, so {@code LockRegistryLeaderInitiator} revokes leadership at its next
 * heartbeat. A leader that is cut off is revoked before its lease ends, if the heartbeat is below a
 * quarter of the TTL. When it stops or yields, Spring unlocks before it calls {@code onRevoked}.
 */
public final class KunciLock implements Lock {
  private final String resource;
  private final ThreadLock lock;
  private volatile boolean hasWarned;

  KunciLock(String resource, ThreadLock lock) {
    this.resource = resource;
    this.lock = lock;
  }

  @Override
  public void lock() {
    lock.lock();
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    lock.lockInterruptibly();
  }

  @Override
  public boolean tryLock() {
    return lock.tryLock();
  }

  /**
   * Waits for the lock for this long. If this thread holds it with a lease that is about to end
   * within that time, it waits for a renewal or the loss.
   */
  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    awaitNearEnd(unit.toNanos(time));
    try {
      return lock.tryLock(time, unit);
    } catch (KunciException e) {
      // Spring's leader initiator retries every error for ever, and logs it only for debugging.
      if (e.retry() == Retry.NEVER && e.kind() != ErrorKind.LOST && !hasWarned) {
        hasWarned = true;
        System.getLogger("kunci.client")
            .log(Level.WARNING, "the lock on " + resource + " is refused: " + e.getMessage());
      }
      throw e;
    }
  }

  @Override
  public void unlock() {
    lock.unlock();
  }

  /** Returns this thread's lease; see {@link ThreadLock#held}. */
  public HeldLock held() {
    return lock.held();
  }

  @Override
  public Condition newCondition() {
    return lock.newCondition();
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof KunciLock that && lock.equals(that.lock);
  }

  @Override
  public int hashCode() {
    return lock.hashCode();
  }

  @Override
  public String toString() {
    return "KunciLock[" + resource + "]";
  }

  /** After each try, Spring's leader sleeps for the try's time, and would sleep through a loss. */
  private void awaitNearEnd(long withinNanos) throws InterruptedException {
    HeldLock held;
    try {
      held = lock.held();
    } catch (IllegalMonitorStateException notHeld) {
      return;
    }
    if (held.remaining().toNanos() <= withinNanos) {
      held.awaitCertain();
      if (held.isFinal()) {
        Thread.sleep(held.remaining().toMillis() + 1);
      }
    }
  }
}
