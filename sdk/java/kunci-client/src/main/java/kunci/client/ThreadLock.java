package kunci.client;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A kunci lock that belongs to a thread and is reentrant, like {@link ReentrantLock}. {@link
 * ThreadLocks} makes it.
 *
 * <p>Unlike a local lock it can fail. Each way to lock throws {@link KunciException} when its
 * request reaches no queue. When the lease was lost, locking again and the last {@link #unlock}
 * throw {@link LockLostException}.
 */
public final class ThreadLock implements Lock {
  /**
   * The server counts waits up to this, so that a round trip doesn't use them up. The client counts
   * longer ones, which a cluster at feature level 8 may refuse.
   */
  private static final Duration SERVER_WAIT_MAX = Duration.ofSeconds(1);

  private final Turns turns;
  private final String resource;
  private final LockRequest request;

  private interface LocalStep<E extends Exception> {
    boolean lock(Lock local) throws E;
  }

  private interface RemoteStep<E extends Exception> {
    Optional<HeldLock> acquire() throws E;
  }

  ThreadLock(Turns turns, String resource, LockRequest request) {
    this.turns = turns;
    this.resource = resource;
    this.request = request;
  }

  /**
   * Waits for the lock. An interrupt doesn't end the wait; the thread's interrupt status is kept.
   */
  @Override
  public void lock() {
    take(
        local -> {
          local.lock();
          return true;
        },
        () -> Optional.of(join(request.acquireAsync())));
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    this.<InterruptedException>take(
        local -> {
          local.lockInterruptibly();
          return true;
        },
        () -> Optional.of(request.acquire()));
  }

  @Override
  public boolean tryLock() {
    return take(Lock::tryLock, request::tryAcquire);
  }

  /**
   * Waits for the lock for this long. With a second or less, it also waits for a server's answer.
   */
  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    long beganAt = System.nanoTime();
    Duration wait = Duration.ofNanos(unit.toNanos(time));
    return this.<InterruptedException>take(
        local -> local.tryLock(time, unit),
        () -> acquireWithin(wait.minusNanos(System.nanoTime() - beganAt)));
  }

  /**
   * Gives up one hold, and releases the lease with the last. In a transaction of Spring, the lease
   * is kept until that ends.
   *
   * @throws IllegalMonitorStateException when this thread doesn't hold the lock
   * @throws LockLostException when the lease was lost before; the hold is given up all the same
   */
  @Override
  public void unlock() {
    Turns.Turn turn = turns.ofCurrentThread(resource);
    try {
      if (turn.local.getHoldCount() == 1) {
        HeldLock held = turn.held;
        turn.held = null;
        held.close();
      }
    } finally {
      turn.local.unlock();
      turns.leave(turn);
    }
  }

  /**
   * Returns this thread's lease, for its {@linkplain HeldLock#token fencing token}, state and loss.
   * Leave its release to {@link #unlock}.
   *
   * @throws IllegalMonitorStateException when this thread doesn't hold the lock
   */
  public HeldLock held() {
    return turns.ofCurrentThread(resource).held;
  }

  /**
   * Throws {@link UnsupportedOperationException}, because other processes couldn't signal a
   * condition.
   */
  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("a kunci lock has no conditions");
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof ThreadLock lock
        && turns == lock.turns
        && resource.equals(lock.resource);
  }

  @Override
  public int hashCode() {
    return resource.hashCode();
  }

  @Override
  public String toString() {
    return "ThreadLock[" + resource + "]";
  }

  private <E extends Exception> boolean take(LocalStep<E> first, RemoteStep<E> second) throws E {
    Turns.Turn turn = turns.enter(resource, request.isKeptForTransaction());
    boolean hasTurn = false;
    boolean isHeld = false;
    try {
      hasTurn = first.lock(turn.local);
      if (!hasTurn) {
        return false;
      }
      if (turn.held == null) {
        turn.held = second.acquire().orElse(null);
      } else if (turn.held.state() == LockState.LOST) {
        turn.held.check();
      }
      isHeld = turn.held != null;
      return isHeld;
    } finally {
      if (!isHeld) {
        if (hasTurn) {
          turn.local.unlock();
        }
        turns.leave(turn);
      }
    }
  }

  private Optional<HeldLock> acquireWithin(Duration wait) throws InterruptedException {
    if (wait.compareTo(SERVER_WAIT_MAX) > 0) {
      return awaitOrCancel(request.acquireAsync(), wait);
    }
    try {
      return wait.toMillis() < 1
          ? request.tryAcquire()
          : Optional.of(request.waitUpTo(wait).acquire());
    } catch (KunciException e) {
      if (e.kind() != ErrorKind.TIMED_OUT) {
        throw e;
      }
      return Optional.empty();
    }
  }

  private static Optional<HeldLock> awaitOrCancel(CompletableFuture<HeldLock> lock, Duration wait)
      throws InterruptedException {
    try {
      return Optional.of(lock.get(wait.toNanos(), TimeUnit.NANOSECONDS));
    } catch (TimeoutException | ExecutionException e) {
      return lock.cancel(false) ? Optional.empty() : Optional.of(join(lock));
    } catch (InterruptedException e) {
      lock.cancel(false);
      lock.thenAccept(HeldLock::releaseAsync);
      throw e;
    }
  }

  private static HeldLock join(CompletableFuture<HeldLock> lock) {
    try {
      return lock.join();
    } catch (CompletionException e) {
      throw e.getCause() instanceof KunciException cause ? cause : e;
    }
  }
}
