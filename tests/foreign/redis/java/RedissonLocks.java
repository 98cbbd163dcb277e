import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Collections;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Redisson's RLock: reentry, the watchdog, and waiters that a published message wakes. */
class RedissonLocks {
  private static final long WATCHDOG_MS = 3000;
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();
  private static RedissonClient one;
  private static RedissonClient two;

  private final String name = Ground.fresh("redisson");
  private final RLock mine = one.getLock(name);
  private final RLock theirs = two.getLock(name);

  @BeforeAll
  static void connect() {
    one = client();
    two = client();
  }

  private static RedissonClient client() {
    var config = new Config().setLockWatchdogTimeout(WATCHDOG_MS);
    config.useSingleServer().setAddress("redis://" + Ground.HOST + ":" + Ground.PORT);
    return Redisson.create(config);
  }

  @Test
  void aLockIsTakenOnceAndGivenBack() {
    assertFalse(mine.isLocked());
    assertTrue(mine.tryLock());
    assertTrue(mine.isHeldByCurrentThread() && theirs.isLocked());
    assertFalse(theirs.tryLock() || theirs.isHeldByCurrentThread());
    mine.unlock();
    assertTrue(theirs.tryLock());
    theirs.unlock();
  }

  @Test
  void itsHolderEntersAgainAndLeavesAsOften() {
    mine.lock();
    mine.lock();
    assertEquals(2, mine.getHoldCount());
    mine.unlock();
    assertEquals(1, mine.getHoldCount());
    assertFalse(theirs.tryLock());
    mine.unlock();
    assertFalse(theirs.isLocked());
  }

  @Test
  void anotherCannotUnlockIt() {
    mine.lock();
    assertThrows(IllegalMonitorStateException.class, theirs::unlock);
    assertTrue(mine.isHeldByCurrentThread());
    mine.unlock();
  }

  @Test
  void aLockWithALeaseTimeEndsByItself() throws Exception {
    mine.lock(1, SECONDS);
    assertTrue(theirs.tryLock(20, 30, SECONDS));
    assertThrows(IllegalMonitorStateException.class, mine::unlock);
    long left = theirs.remainTimeToLive();
    assertTrue(left > 10_000 && left <= 30_000, left + " ms are left");
    theirs.unlock();
  }

  @Test
  void theWatchdogKeepsALockBeyondItsTime() throws Exception {
    mine.lock();
    Thread.sleep(WATCHDOG_MS + 1000);
    assertTrue(mine.isHeldByCurrentThread());
    mine.unlock();
  }

  /** It renews them in scripts of a hundred each. */
  @Test
  void theWatchdogKeepsManyLocks() throws Exception {
    var locks = IntStream.range(0, 150).mapToObj(number -> one.getLock(name + "/" + number)).toList();
    locks.forEach(RLock::lock);
    Thread.sleep(WATCHDOG_MS + 1000);
    assertEquals(locks.size(), locks.stream().filter(RLock::isHeldByCurrentThread).count());
    locks.forEach(RLock::unlock);
  }

  /** Without the message the waiter would sleep for the whole minute. */
  @Test
  void anUnlockWakesAWaiter() throws Exception {
    mine.lock(60, SECONDS);
    var waiter = THREADS.submit(() -> theirs.lock(5, SECONDS));
    assertThrows(TimeoutException.class, () -> waiter.get(500, MILLISECONDS));
    mine.unlock();
    waiter.get(20, SECONDS);
  }

  @Test
  void aWaitIsGivenUp() throws Exception {
    mine.lock(60, SECONDS);
    assertFalse(theirs.tryLock(300, MILLISECONDS));
    mine.unlock();
    assertFalse(theirs.isLocked());
  }

  @Test
  void aForcedUnlockFreesIt() {
    mine.lock(60, SECONDS);
    assertTrue(theirs.forceUnlock());
    assertFalse(mine.isLocked() || theirs.forceUnlock());
  }

  @Test
  void workersUnderOneLockNeverOverlap() throws Exception {
    var inside = new AtomicInteger();
    var started = new AtomicInteger();
    Callable<Integer> worker =
        () -> {
          RLock lock = started.incrementAndGet() % 2 == 0 ? mine : theirs;
          lock.lock();
          int found = inside.incrementAndGet();
          Thread.sleep(10);
          inside.decrementAndGet();
          lock.unlock();
          return found;
        };
    for (var done : THREADS.invokeAll(Collections.nCopies(10, worker))) {
      assertEquals(1, done.get());
    }
  }
}
