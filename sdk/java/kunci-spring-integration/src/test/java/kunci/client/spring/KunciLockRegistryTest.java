package kunci.client.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.Lock;
import java.util.function.BooleanSupplier;
import java.util.logging.Logger;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.RememberedNames;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.core.task.support.TaskExecutorAdapter;
import org.springframework.integration.leader.Context;
import org.springframework.integration.leader.DefaultCandidate;
import org.springframework.integration.support.leader.LockRegistryLeaderInitiator;

/**
 * The contract of {@link Lock}, and Spring's own users of a registry. The time limit of a test ends
 * every wait.
 */
@ExtendWith(KunciExtension.class)
@ParameterizedClass(name = "sessions={0}")
@ValueSource(booleans = {false, true})
class KunciLockRegistryTest {
  private final ExecutorService other = Executors.newSingleThreadExecutor();
  private final TestServer kunci;
  private final Client client;
  private final KunciLockRegistry registry;
  private final KunciLock lock;

  KunciLockRegistryTest(boolean hasSessions, TestServer kunci) {
    this.kunci = kunci;
    client = kunci.client(options -> options.sessions(hasSessions));
    registry = new KunciLockRegistry(client, "app/");
    lock = registry.obtain("r");
  }

  @AfterEach
  void noKeyIsRememberedAfterItsUse() throws InterruptedException {
    other.shutdownNow();
    eventually(() -> RememberedNames.count(registry.locks) == 0);
  }

  @Test
  void aThreadLocksAgainUnderOneTokenAndTheLastUnlockReleases() throws Exception {
    lock.lock();
    long token = registry.executeLocked("r", () -> registry.obtain("r").held().token());
    assertEquals(token, client.status("app/r").holder().orElseThrow().token());
    lock.unlock();
    assertFalse(client.status("app/r").isHeld());
  }

  @Test
  void anotherThreadNeitherLocksNorUnlocks() throws Exception {
    assertTrue(lock.tryLock());
    assertFalse(other.submit(() -> lock.tryLock(10, TimeUnit.MILLISECONDS)).get());
    other.submit(() -> assertThrows(IllegalMonitorStateException.class, lock::unlock)).get();
    lock.unlock();
  }

  @Test
  void aTimedTryOfAnyLengthGetsAFreeLock() throws Exception {
    for (long days : new long[] {Long.MIN_VALUE, 0, Long.MAX_VALUE}) {
      assertTrue(lock.tryLock(days, TimeUnit.DAYS));
      lock.unlock();
    }
  }

  @Test
  void aTimedTryGivesUpOnAnotherProcessAndLeavesTheQueue() throws Exception {
    kunci.hold("app/r");
    for (long millis : new long[] {0, 50, 1_100}) {
      assertFalse(lock.tryLock(millis, TimeUnit.MILLISECONDS));
    }
    awaitWaiters(0);
  }

  @Test
  void anInterruptEndsTheInterruptibleWaits() throws Exception {
    kunci.hold("app/r");
    List<Callable<Boolean>> waits =
        List.of(
            () -> lock.tryLock(1, TimeUnit.DAYS),
            () -> {
              lock.lockInterruptibly();
              return true;
            });
    for (Callable<Boolean> wait : waits) {
      Future<Boolean> waiter = other.submit(wait);
      awaitWaiters(1);
      waiter.cancel(true);
      awaitWaiters(0);
    }
  }

  @Test
  void aPlainLockWaitsThroughAnInterruptAndKeepsIt() throws Exception {
    kunci.hold("app/r");
    Future<Boolean> waiter =
        other.submit(
            () -> {
              lock.lock();
              lock.unlock();
              return Thread.interrupted();
            });
    awaitWaiters(1);
    other.shutdownNow();
    kunci.release("app/r");
    assertTrue(waiter.get());
  }

  @Test
  void aLostLockIsNotEnteredAgainUntilItIsUnlocked() {
    lock.lock();
    kunci.lose(lock.held());
    assertThrows(LockLostException.class, lock::tryLock);
    assertThrows(LockLostException.class, lock::unlock);
    assertTrue(lock.tryLock());
    lock.unlock();
  }

  @Test
  void springsLeaderIsRevokedAtALossAndLeadsAgainAfterItsSuccessor() throws Exception {
    BlockingQueue<String> events = new LinkedBlockingQueue<>();
    var initiator =
        new LockRegistryLeaderInitiator(
            registry,
            new DefaultCandidate("one", "r") {
              @Override
              public void onGranted(Context context) {
                events.add("granted");
              }

              @Override
              public void onRevoked(Context context) {
                events.add("revoked");
              }
            });
    initiator.start();
    try {
      assertEquals("granted", events.take());
      var successor = kunci.client().lock("app/r").acquireAsync();
      awaitWaiters(1);
      kunci.lose("app/r");
      assertEquals("revoked", events.take());
      assertFalse(initiator.getContext().isLeader());
      successor.get().release();
      assertEquals("granted", events.take());
    } finally {
      initiator.stop();
    }
    eventually(() -> !client.status("app/r").isHeld());
  }

  @Test
  void aLeaderThatYieldsOrStopsKeepsItsLeaseUntilItIsRevoked() throws Exception {
    kunci.freeze();
    BlockingQueue<String> events = new LinkedBlockingQueue<>();
    var initiator =
        new LockRegistryLeaderInitiator(
            registry,
            new DefaultCandidate("one", "r") {
              @Override
              public void onGranted(Context context) {
                events.add("granted");
              }

              @Override
              public void onRevoked(Context context) {
                events.add(client.status("app/r").isHeld() ? "held" : "free");
              }
            });
    // A thread of a pool outlives the initiator.
    initiator.setTaskExecutor(new TaskExecutorAdapter(other));
    initiator.start();
    try {
      assertEquals("granted", events.take());
      initiator.getContext().yield();
      assertEquals("held", events.take());
      assertEquals("granted", events.take());
    } finally {
      initiator.stop();
    }
    assertEquals("held", events.take());
    eventually(() -> !client.status("app/r").isHeld());
  }

  @Test
  void executeLockedKeepsTheLeaseUntilEveryReturnedFutureCompletes() throws Exception {
    kunci.freeze();
    var inner = new CompletableFuture<Void>();
    var outer = new CompletableFuture<Void>();
    registry.executeLocked(
        "r",
        () -> {
          registry.executeLocked("r", Duration.ofMinutes(1), () -> inner);
          return outer;
        });
    outer.complete(null);
    assertFalse(lock.tryLock());
    inner.complete(null);
    eventually(() -> !client.status("app/r").isHeld());
    Flow.Publisher<Object> lazy = subscriber -> {};
    assertEquals(lazy, registry.executeLocked("r", () -> lazy));
    assertFalse(client.status("app/r").isHeld());
  }

  @Test
  void theLastHeartbeatOfALeaderThatIsCutOffEndsWithTheLoss() throws Exception {
    kunci.freeze();
    HeldLock held =
        other
            .submit(
                () -> {
                  lock.lock();
                  return lock.held();
                })
            .get();
    kunci.silenceLinks();
    kunci.advance(held.remaining().minusMillis(100));
    Future<Boolean> heartbeat =
        other.submit(
            () ->
                lock.tryLock(
                    LockRegistryLeaderInitiator.DEFAULT_HEART_BEAT_TIME, TimeUnit.MILLISECONDS));
    assertThrows(TimeoutException.class, () -> heartbeat.get(100, TimeUnit.MILLISECONDS));
    kunci.advance(Duration.ofMillis(100));
    assertTrue(
        assertThrows(ExecutionException.class, heartbeat::get).getCause()
            instanceof LockLostException);
    kunci.restoreLinks();
    other.submit(() -> assertThrows(LockLostException.class, lock::unlock)).get();
  }

  @Test
  void aFinalRefusalIsLoggedOnceBecauseSpringsLeaderSwallowsIt() {
    BlockingQueue<String> logged = new LinkedBlockingQueue<>();
    Logger logger = Logger.getLogger("kunci.client");
    logger.setFilter(entry -> logged.add(entry.getMessage()));
    Lock refused = new KunciLockRegistry(client, "", Duration.ofDays(1)).obtain("r");
    for (int heartbeat = 0; heartbeat < 2; heartbeat++) {
      assertThrows(KunciException.class, () -> refused.tryLock(1, TimeUnit.MINUTES));
    }
    logger.setFilter(null);
    assertEquals(1, logged.stream().filter(line -> line.contains("out_of_policy")).count());
  }

  private void awaitWaiters(int count) throws InterruptedException {
    eventually(() -> client.status("app/r").queueLength() == count);
  }

  private static void eventually(BooleanSupplier condition) throws InterruptedException {
    while (!condition.getAsBoolean()) {
      Thread.sleep(10);
    }
  }
}
