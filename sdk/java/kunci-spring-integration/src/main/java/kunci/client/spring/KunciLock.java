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
import kunci.client.internal.AdapterAccess;

/**
 * A lock of a {@link KunciLockRegistry}, which behaves as a {@link ThreadLock}: it belongs to a
 * thread and is reentrant.
 *
 * <p>When the lease was lost, locking again and the last {@link #unlock} throw {@link
 * LockLostException}, so {@code LockRegistryLeaderInitiator} revokes leadership at its next
 * heartbeat. A leader that is cut off is revoked before its lease ends, if the heartbeat is below a
 * quarter of the TTL. When it stops or yields, the lease is kept until {@code onRevoked} has
 * returned.
 */
public final class KunciLock implements Lock {
  private final String resource;
  private final ThreadLock lock;
  private volatile boolean hasWarned;

  private final boolean isForLeader = Revocation.isInitiatorStarting();

  /** The holds of a leader, which locks again at each heartbeat. The lock itself guards this. */
  private int leaderHolds;

  /** The end of the leader's last term, or null. */
  private volatile Revocation revocation;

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
    if (revocation != null) {
      revocation.noteNewCampaign();
    }
    awaitNearEnd(unit.toNanos(time));
    try {
      boolean isHeld = lock.tryLock(time, unit);
      if (isHeld && isForLeader) {
        leaderHolds++;
      }
      return isHeld;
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
    HeldLock held = lock.held();
    if (isForLeader && --leaderHolds == 0) {
      endTerm(held);
    } else {
      lock.unlock();
    }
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

  private void endTerm(HeldLock held) {
    try {
      revocation = Revocation.ofCurrentThread();
      AdapterAccess.get().holdUntilDone(held, revocation.end);
      lock.unlock();
    } catch (OutOfMemoryError | LinkageError e) {
      // After an Error, Spring wouldn't call onRevoked. The lease is either lost or stays held.
    }
  }

  /** After each try, Spring's leader sleeps for the try's time, and would sleep through a loss. */
  private void awaitNearEnd(long withinNanos) throws InterruptedException {
    HeldLock held;
    try {
      held = lock.held();
    } catch (IllegalMonitorStateException notHeld) {
      return;
    }
    // A renewal may move the deadline of a final lock during the sleep.
    while (held.remaining().toNanos() <= withinNanos) {
      held.awaitCertain();
      if (!held.isFinal()) {
        return;
      }
      Thread.sleep(held.remaining().toMillis() + 1);
    }
  }
}
