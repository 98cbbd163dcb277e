import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;

/** Redisson's locks, with the semaphores and the latch that it inherits. */
@Execution(ExecutionMode.CONCURRENT)
class RedissonLocks extends RedissonCounters {
  abstract static class Kind extends LockChecks {
    final RLock mine = lock(client(0, LONG));
    final RLock theirs = lock(client(1, LONG));

    abstract RLock lock(RedissonClient client);

    @Override
    Contender contender(int client, Duration ttl) {
      return Contender.of(lock(client(client, ttl)));
    }
  }

  @Nested
  class Plain extends Kind {
    @Override
    RLock lock(RedissonClient client) {
      return client.getLock(name);
    }

    @Test
    void itTellsWhoHoldsIt() {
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

    /** Newer versions renew them in scripts of a hundred each. */
    @Test
    void theWatchdogKeepsManyLocks() throws Exception {
      var locks = IntStream.range(0, 150).mapToObj(number -> client(0, SHORT).getLock(name + "/" + number)).toList();
      locks.forEach(RLock::lock);
      Thread.sleep(HOLD.toMillis());
      assertEquals(locks.size(), locks.stream().filter(RLock::isHeldByCurrentThread).count());
      locks.forEach(RLock::unlock);
    }
  }

  @Nested
  class Spin extends Kind {
    @Override
    RLock lock(RedissonClient client) {
      return client.getSpinLock(name);
    }
  }

  @Nested
  class Fair extends Kind {
    @Override
    RLock lock(RedissonClient client) {
      return client.getFairLock(name);
    }

    @Test
    void waitersAreServedInTheirOrder() throws Exception {
      var queue = client(0, LONG).getList("redisson_lock_queue:{" + name + "}");
      var served = new CopyOnWriteArrayList<Integer>();
      var waiters = new ArrayList<Future<?>>();
      mine.lock();
      for (int number : List.of(1, 2, 3, 4, 5)) {
        RLock lock = lock(client(number % CLIENTS, LONG));
        waiters.add(THREADS.submit(() -> {
          lock.lock();
          served.add(number);
          lock.unlock();
        }));
        Ground.until("a place in the queue", () -> queue.size() == number);
      }
      mine.unlock();
      finish(waiters);
      assertEquals(List.of(1, 2, 3, 4, 5), served);
    }

    @Test
    void whoGaveUpLeavesTheQueue() throws Exception {
      mine.lock();
      assertFalse(theirs.tryLock(500, MILLISECONDS));
      mine.unlock();
      RLock third = lock(client(2, LONG));
      assertTrue(third.tryLock(10, SECONDS));
      third.unlock();
    }
  }

  @Nested
  class Fenced extends Kind {
    @Override
    RLock lock(RedissonClient client) {
      return client.getFencedLock(name);
    }

    @Test
    void tokensGrowFromHolderToHolder() {
      long last = 0;
      for (int turn = 0; turn < 6; turn++) {
        var lock = client(turn % 2, LONG).getFencedLock(name);
        long token = lock.lockAndGetToken();
        assertTrue(token > last, token + " came after " + last);
        assertEquals(token, lock.getToken());
        assertNull(client(2, LONG).getFencedLock(name).tryLockAndGetToken(0, SECONDS));
        lock.unlock();
        last = token;
      }
    }

    @Test
    void tokensGrowAfterALockHasEnded() {
      long first = client(0, LONG).getFencedLock(name).tryLockAndGetToken(20, 1, SECONDS);
      long second = client(1, LONG).getFencedLock(name).lockAndGetToken();
      assertTrue(second > first, second + " came after " + first);
      theirs.unlock();
    }
  }

  @Nested
  class Multi extends Kind {
    @Override
    RLock lock(RedissonClient client) {
      return client.getMultiLock(client.getLock(name + "/a"), client.getLock(name + "/b"), client.getLock(name + "/c"));
    }

    @Test
    void itTakesAllOrNone() {
      RLock last = client(1, LONG).getLock(name + "/c");
      last.lock();
      assertFalse(mine.tryLock());
      assertFalse(client(1, LONG).getLock(name + "/a").isLocked());
      last.unlock();
      assertTrue(mine.tryLock());
      assertFalse(last.tryLock());
      mine.unlock();
    }
  }

  abstract static class ReadWrite extends Kind {
    @Override
    RLock lock(RedissonClient client) {
      return client.getReadWriteLock(name).writeLock();
    }

    /** A writer's unlock wakes only the threads that sleep already. One that is about to would sleep for the TTL, so these ask again. */
    static Contender askingAgain(RLock lock) {
      return new Contender(lock::tryLock, () -> assertDoesNotThrow(() -> Ground.until("the lock", () -> lock.tryLock(2, SECONDS))), lock::unlock);
    }

    @Override
    Contender worker(int number) {
      return askingAgain(lock(client(number % CLIENTS, LONG)));
    }
  }

  @Nested
  class Write extends ReadWrite {
    @Test
    void aWriterKeepsReadersOutAndMayBecomeOne() {
      RLock myRead = client(0, LONG).getReadWriteLock(name).readLock();
      RLock theirRead = client(1, LONG).getReadWriteLock(name).readLock();
      mine.lock();
      assertFalse(theirRead.tryLock());
      assertTrue(myRead.tryLock());
      mine.unlock();
      assertFalse(theirs.tryLock());
      assertTrue(theirRead.tryLock());
      myRead.unlock();
      theirRead.unlock();
      assertTrue(theirs.tryLock());
      theirs.unlock();
    }
  }

  /** The holder reads, and its rivals want to write. */
  @Nested
  class Read extends ReadWrite {
    @Override
    Contender holder(Duration ttl) {
      return Contender.of(client(0, ttl).getReadWriteLock(name).readLock());
    }

    @Override
    Contender worker(int number) {
      return number == 0 ? askingAgain(client(0, LONG).getReadWriteLock(name).readLock()) : super.worker(number);
    }

    @Test
    void readersShareItAndEnterAgain() {
      RLock first = client(0, LONG).getReadWriteLock(name).readLock();
      RLock second = client(2, LONG).getReadWriteLock(name).readLock();
      assertTrue(first.tryLock() && second.tryLock() && first.tryLock());
      assertEquals(2, first.getHoldCount());
      for (RLock reader : List.of(first, second, first)) {
        assertFalse(theirs.tryLock());
        reader.unlock();
      }
      assertTrue(theirs.tryLock());
      theirs.unlock();
    }

    @Test
    void theWatchdogKeepsAHundredReadLocks() throws Exception {
      var names = IntStream.range(0, 100).mapToObj(number -> name + "/" + number).toList();
      var locks = names.stream().map(each -> client(0, SHORT).getReadWriteLock(each).readLock()).toList();
      locks.forEach(RLock::lock);
      Thread.sleep(HOLD.toMillis());
      assertEquals(List.of(), names.stream().filter(each -> client(1, LONG).getReadWriteLock(each).writeLock().tryLock()).toList());
      assertEquals(locks.size(), locks.stream().filter(RLock::isHeldByCurrentThread).count());
      locks.forEach(RLock::unlock);
    }

    /** They leave one by one, and the rest must keep the writer out. The first leaves last: the watchdog renews in its name. */
    @Test
    void theWatchdogKeepsAHundredReadersOfOneLock() throws Exception {
      // A client of its own: 3.52.0 renews the single readers only of the first read lock in a batch.
      RLock read = connect(SHORT).getReadWriteLock(name).readLock();
      for (long thread = 1; thread <= 100; thread++) assertTrue(read.tryLockAsync(thread).get());
      whileHolding(() -> assertFalse(theirs.tryLock(), "a writer got in"));
      for (long thread = 100; thread >= 1; thread--) {
        assertFalse(theirs.tryLock(), "a writer got in before reader " + thread + " left");
        read.unlockAsync(thread).get();
      }
      assertTrue(theirs.tryLock());
      theirs.unlock();
    }
  }
}
