import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.stream.Stream;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.redisson.Redisson;
import org.redisson.api.RCountDownLatch;
import org.redisson.api.RPermitExpirableSemaphore;
import org.redisson.api.RSemaphore;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Redisson's semaphores and its latch, and the clients of all Redisson tests. */
abstract class RedissonCounters {
  private static final RedissonClient RENEWING = connect(LockChecks.SHORT);
  private static final List<RedissonClient> LASTING = Stream.generate(() -> connect(LockChecks.LONG)).limit(LockChecks.CLIENTS).toList();

  private final String key = Ground.fresh("redisson");

  static RedissonClient connect(Duration watchdog) {
    var config = new Config().setLockWatchdogTimeout(watchdog.toMillis()).setNettyThreads(4);
    config.useSingleServer().setAddress("redis://" + Ground.HOST + ":" + Ground.PORT).setTimeout(10_000);
    return Redisson.create(config);
  }

  /** There is one client with the short TTL: only holders need it. */
  static RedissonClient client(int number, Duration ttl) {
    return ttl.equals(LockChecks.SHORT) ? RENEWING : LASTING.get(number);
  }

  /** Twenty threads take a permit three times each. `take` waits for one, and returns what gives it back. */
  private static void contend(int permits, Function<RedissonClient, Callable<Runnable>> take) throws Exception {
    var inside = new AtomicInteger();
    var workers = new ArrayList<Future<?>>();
    for (int number = 0; number < 20; number++) {
      var taker = take.apply(LASTING.get(number % LASTING.size()));
      workers.add(LockChecks.THREADS.submit(() -> {
        for (int turn = 0; turn < 3; turn++) {
          Runnable giveBack = taker.call();
          int found = inside.incrementAndGet();
          Thread.sleep(20);
          inside.decrementAndGet();
          giveBack.run();
          assertTrue(found <= permits, found + " were inside");
        }
        return null;
      }));
    }
    LockChecks.finish(workers);
  }

  @Nested
  class Semaphore {
    private final RSemaphore mine = LASTING.get(0).getSemaphore(key);
    private final RSemaphore theirs = LASTING.get(1).getSemaphore(key);

    @Test
    void permitsAreCounted() {
      assertTrue(mine.trySetPermits(3));
      assertFalse(theirs.trySetPermits(9));
      assertTrue(mine.tryAcquire(2));
      assertFalse(theirs.tryAcquire(2));
      mine.release(2);
      mine.addPermits(2);
      assertEquals(5, theirs.drainPermits());
      assertFalse(mine.tryAcquire());
      assertTrue(mine.delete());
    }

    @Test
    void aReleaseWakesAWaiter() throws Exception {
      mine.trySetPermits(1);
      mine.acquire();
      var waiter = theirs.acquireAsync();
      LockChecks.assertWaits(waiter);
      mine.release();
      waiter.get(20, SECONDS);
      assertEquals(0, mine.availablePermits());
    }

    @Test
    void twentyThreadsShareThreePermits() throws Exception {
      mine.trySetPermits(3);
      contend(3, client -> () -> {
        var semaphore = client.getSemaphore(key);
        semaphore.acquire();
        return semaphore::release;
      });
      assertEquals(3, mine.availablePermits());
    }
  }

  @Nested
  class ExpirableSemaphore {
    private final RPermitExpirableSemaphore mine = LASTING.get(0).getPermitExpirableSemaphore(key);
    private final RPermitExpirableSemaphore theirs = LASTING.get(1).getPermitExpirableSemaphore(key);

    @Test
    void permitsAreGivenBackByTheirIds() throws Exception {
      assertTrue(mine.trySetPermits(2));
      List<String> permits = mine.acquire(2, 90, SECONDS);
      assertNull(theirs.tryAcquire());
      assertEquals(2, theirs.acquiredPermits());
      assertTrue(mine.tryRelease(permits.get(0)));
      assertFalse(mine.tryRelease(permits.get(0)));
      assertEquals(1, theirs.availablePermits());
      mine.setPermits(4);
      assertEquals(3, theirs.availablePermits());
      assertTrue(mine.delete());
    }

    @Test
    void aPermitEndsByItself() throws Exception {
      mine.trySetPermits(1);
      String permit = mine.acquire(1, SECONDS);
      assertNotNull(theirs.tryAcquire(20, 90, SECONDS));
      assertFalse(mine.tryRelease(permit));
    }

    @Test
    void aPermitIsKeptForThreeRenewalsBeyondItsTtl() throws Exception {
      mine.trySetPermits(1);
      long ttl = LockChecks.SHORT.toMillis();
      var holder = RENEWING.getPermitExpirableSemaphore(key);
      String permit = holder.acquire(90, SECONDS);
      assertTrue(holder.updateLeaseTime(permit, ttl, MILLISECONDS));
      // On a thread of its own, so that a slow answer to the rival delays no renewal.
      var timer = Executors.newSingleThreadScheduledExecutor();
      timer.scheduleAtFixedRate(() -> holder.updateLeaseTime(permit, ttl, MILLISECONDS), 1, 1, SECONDS);
      LockChecks.whileHolding(() -> assertNull(theirs.tryAcquire(), "a rival got it"));
      timer.shutdown();
      mine.release(permit);
      assertNotNull(theirs.tryAcquire());
    }

    @Test
    void twentyThreadsShareThreePermits() throws Exception {
      mine.trySetPermits(3);
      contend(3, client -> () -> {
        var semaphore = client.getPermitExpirableSemaphore(key);
        String permit = semaphore.acquire(90, SECONDS);
        return () -> semaphore.release(permit);
      });
      assertEquals(3, mine.availablePermits());
    }
  }

  @Nested
  class Latch {
    private final RCountDownLatch mine = LASTING.get(0).getCountDownLatch(key);
    private final RCountDownLatch theirs = LASTING.get(1).getCountDownLatch(key);

    @Test
    void theLastCountWakesAllWaiters() throws Exception {
      assertTrue(mine.trySetCount(2));
      assertFalse(theirs.trySetCount(5));
      var waiters = List.of(theirs.awaitAsync(), LASTING.get(2).getCountDownLatch(key).awaitAsync());
      mine.countDown();
      assertEquals(1, theirs.getCount());
      waiters.forEach(LockChecks::assertWaits);
      mine.countDown();
      LockChecks.finish(waiters);
      assertEquals(0, theirs.getCount());
    }

    @Test
    void itIsSetAgainOnceDeleted() throws Exception {
      mine.trySetCount(1);
      assertFalse(theirs.await(300, MILLISECONDS));
      assertTrue(mine.delete());
      assertTrue(theirs.trySetCount(1));
      theirs.countDown();
      assertTrue(mine.await(20, SECONDS));
    }
  }
}
