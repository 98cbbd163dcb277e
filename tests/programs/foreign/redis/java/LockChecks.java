import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.Test;

/** What every lock of every Java library must do. */
abstract class LockChecks {
  static final int CLIENTS = 3;
  /** No test waits for a lock of this TTL to end. */
  static final Duration LONG = Duration.ofSeconds(90);
  /** A lock of this TTL is renewed every second. */
  static final Duration SHORT = Duration.ofSeconds(3);
  /** The short TTL and three renewal periods. */
  static final Duration HOLD = SHORT.plusSeconds(3);

  static final ExecutorService THREADS = Executors.newCachedThreadPool();

  final String name = Ground.fresh("java");

  /** One client's handle on a lock. */
  record Contender(BooleanSupplier attempt, Runnable take, Runnable release) {
    static Contender of(Lock lock) {
      return new Contender(lock::tryLock, lock::lock, lock::unlock);
    }

    boolean tryLock() {
      return attempt.getAsBoolean();
    }

    void lock() {
      take.run();
    }

    void unlock() {
      release.run();
    }
  }

  /** The lock called `name`, on the connections of one of the clients. It renews itself. */
  abstract Contender contender(int client, Duration ttl);

  /** Who has the lock first. */
  Contender holder(Duration ttl) {
    return contender(0, ttl);
  }

  /** One of several that take turns at the lock. */
  Contender worker(int number) {
    return contender(number % CLIENTS, LONG);
  }

  /** Runs a check again and again for the time of `HOLD`, and once after it. */
  static void whileHolding(Runnable check) throws InterruptedException {
    long end = System.nanoTime() + HOLD.toNanos();
    while (System.nanoTime() < end) {
      check.run();
      Thread.sleep(100);
    }
    check.run();
  }

  static void assertWaits(Future<?> waiter) {
    assertThrows(TimeoutException.class, () -> waiter.get(1000, MILLISECONDS));
  }

  static void finish(List<? extends Future<?>> workers) throws Exception {
    for (var worker : workers) worker.get(30, SECONDS);
  }

  @Test
  void itIsTakenOnceAndGivenBack() {
    Contender holder = holder(LONG), rival = contender(1, LONG);
    assertTrue(holder.tryLock());
    assertFalse(rival.tryLock());
    holder.unlock();
    assertTrue(rival.tryLock());
    assertFalse(holder.tryLock());
    rival.unlock();
  }

  @Test
  void aWaiterGetsItAfterAnUnlock() throws Exception {
    Contender holder = holder(LONG), rival = contender(1, LONG);
    holder.lock();
    var waiter = THREADS.submit(() -> {
      rival.lock();
      rival.unlock();
    });
    assertWaits(waiter);
    holder.unlock();
    waiter.get(20, SECONDS);
  }

  @Test
  void itIsKeptForThreeRenewalsBeyondItsTtl() throws Exception {
    Contender holder = holder(SHORT), rival = contender(1, LONG);
    holder.lock();
    whileHolding(() -> assertFalse(rival.tryLock(), "a rival got it"));
    holder.unlock();
    assertTrue(rival.tryLock());
    rival.unlock();
  }

  @Test
  void workersNeverOverlap() throws Exception {
    var inside = new AtomicInteger();
    var workers = new ArrayList<Future<?>>();
    for (int number = 0; number < 2 * CLIENTS; number++) {
      Contender lock = worker(number);
      workers.add(THREADS.submit(() -> {
        for (int turn = 0; turn < 4; turn++) {
          lock.lock();
          int found = inside.incrementAndGet();
          Thread.sleep(10);
          inside.decrementAndGet();
          lock.unlock();
          assertEquals(1, found);
        }
        return null;
      }));
    }
    finish(workers);
  }
}
