package kunci.client.spring;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import kunci.client.HeldLock;
import kunci.client.LockLostException;
import kunci.client.ThreadLock;

/**
 * A lock of a {@link KunciLockRegistry}, which behaves as a {@link ThreadLock}: it belongs to a
 * thread and is reentrant.
 *
 * <p>When the lease was lost, locking again and the last {@link #unlock} throw {@link
 * LockLostException}, so {@code LockRegistryLeaderInitiator} revokes leadership at its next
 * heartbeat.
 */
public final class KunciLock implements Lock {
  private final String resource;
  private final ThreadLock lock;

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

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    return lock.tryLock(time, unit);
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
}
