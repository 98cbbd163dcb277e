package kunci.client;

import static kunci.client.FakeNode.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.Socket;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** What a client keeps, and what it leaves behind. */
class LifetimeTest {
  private final FakeNode node = FakeNode.answering("A busy", null);
  private final Client client = Client.connect(node.endpoint());

  LifetimeTest() throws IOException {}

  @AfterEach
  void close() {
    client.close();
    node.close();
  }

  @Test
  void aClosedClientKeepsItsLockAndThenLeavesNoThreadOrSocket() throws Exception {
    HeldLock lock = client.lock("r").acquireAsync().get();
    client.close();
    lock.check();
    lock.releaseAsync().get();
    eventually(
        () ->
            Thread.getAllStackTraces().keySet().stream()
                .noneMatch(thread -> thread.getName().startsWith("kunci-")));
    eventually(() -> node.sockets.stream().allMatch(Socket::isClosed));
  }

  @Test
  void aCloseEndsWaitsAndLaterRequests() throws Exception {
    var one = client.lock("busy").acquireAsync();
    var several = client.locks(List.of("c", "busy2")).acquireAsync();
    eventually(() -> node.count("A busy2") > 0);
    client.close();
    assertTrue(node.count("C busy2") > 0);
    for (var request : List.of(one, several, client.statusAsync("r"))) {
      assertEquals(
          ErrorKind.CLOSED, assertThrows(KunciException.class, () -> Futures.join(request)).kind());
    }
  }

  @Test
  void holdersAndWaitersAreToldWhenTheLoopFails() throws Exception {
    HeldLock lock = client.lock("r").acquire();
    var waiter = client.lock("busy").acquireAsync();
    lock.core.loop.offer(
        () -> {
          throw new InternalError("the test ends the loop");
        });
    assertEquals(Loss.CLIENT_GONE, lock.lost().get());
    assertThrows(ExecutionException.class, waiter::get);
    assertThrows(LockLostException.class, lock::release);
    String later = assertThrows(KunciException.class, client.lock("s")::acquire).getMessage();
    assertTrue(later.contains("thread has failed"), later);
  }

  @Test
  void aHolderIsToldWhenTheLoopFailsInTheMiddleOfARenewal() throws Exception {
    HeldLock lock = client.lock("r").acquire();
    // The renewer takes a lease out of its tables while it changes it.
    Keeper keeper = lock.core.cells.home.keeper;
    var field = Keeper.class.getDeclaredField("renewer");
    field.setAccessible(true);
    Renewer renewer = (Renewer) field.get(keeper);
    lock.core.loop.offer(
        () -> {
          renewer.forget(lock.holding.key);
          throw new InternalError("the test ends the loop");
        });
    assertEquals(Loss.CLIENT_GONE, lock.lost().get());
  }

  @Test
  void aHolderIsToldAtItsDeadlineWhileTheLoopStandsStill() throws Exception {
    TestClock clock = new TestClock();
    var resumed = new CompletableFuture<Void>();
    try (Client stalled = Client.builder().clock(clock).connect(node.endpoint())) {
      HeldLock lock = stalled.lock("r").acquire();
      var paused = new CountDownLatch(1);
      stalled.core.loop.offer(
          () -> {
            paused.countDown();
            resumed.join();
          });
      try {
        paused.await();
        clock.leap(Duration.ofHours(2));
        assertEquals(Loss.DEADLINE, lock.lost().get());
      } finally {
        resumed.complete(null);
      }
      assertThrows(CancellationException.class, lock.finalRenewal()::get);
    }
  }

  @Test
  void theEndOfTheLoopIsReportedOnceThereIsMemoryAgain() throws Exception {
    var tries = new CountDownLatch(2);
    Loop loop = new Loop();
    loop.stop();
    loop.start(
        () -> {},
        () -> {
          tries.countDown();
          if (tries.getCount() > 0) {
            throw new OutOfMemoryError("the test has no memory");
          }
        });
    tries.await();
  }

  @Test
  void moreWaitersThanTheConnectionsCarryLeaveRoomForAReleaseAndATry() throws Exception {
    HeldLock lock = client.lock("r").ttl(Duration.ofHours(1)).acquire();
    for (int i = 0; i < 2 * 4_096; i++) {
      client.lock("busy").acquireAsync();
    }
    eventually(() -> node.heard.size() > 3_000);
    // The loop has taken all acquires when it runs this, so the 5 s of the release are its own.
    lock.core.submit(done -> done.complete(null)).get();
    lock.release();
    client.lock("r").tryAcquire().orElseThrow().release();
  }

  @Test
  void aDroppedLockIsWarnedOfAndStaysHeld() throws Exception {
    Queue<String> logged = new ConcurrentLinkedQueue<>();
    Logger logger = Logger.getLogger("kunci.client");
    logger.setFilter(entry -> logged.add(entry.getMessage()));
    Core core = client.lock("other").call(lock -> lock.core);
    try {
      Holding holding = client.lock("r").acquire().holding;
      eventually(
          () -> {
            System.gc();
            return logged.stream().anyMatch(message -> message.contains("r was dropped"));
          });
      assertNull(holding.loss());
    } finally {
      logger.setFilter(null);
      core.loop.offer(core.loop::stop);
    }
  }

  @Test
  void aLossThatOneThreadHasSeenIsNotUndoneByARenewal() throws Exception {
    TestClock clock = new TestClock();
    try (Client sleeper = Client.builder().clock(clock).connect(node.endpoint())) {
      HeldLock lock = sleeper.lock("r").acquire();
      clock.leap(Duration.ofMinutes(1));
      assertEquals(LockState.LOST, lock.state());
      lock.holding.publish(new Facts(Nanos.FOREVER, Nanos.FOREVER, false, false, null));
      assertEquals(Optional.of(Loss.DEADLINE), lock.loss());
    }
  }

  @Test
  void anInnerScopeDoesNotSwallowTheInterruptOfTheOuterOne() throws Exception {
    Scope outer = new Scope(client.lock("outer").acquire());
    Scope inner = new Scope(client.lock("inner").acquire());
    outer.run(
        first -> {
          inner.run(
              second -> {
                inner.stop(Errors.timedOut());
                outer.stop(Errors.timedOut());
              });
          assertTrue(Thread.currentThread().isInterrupted());
        });
    assertFalse(Thread.interrupted());
  }

  @Test
  void aScopeKeepsAnotherThreadsInterruptAndSendsNoneAfterItsEnd() throws Exception {
    Scope scope = new Scope(client.lock("r").acquire());
    scope.run(
        lock -> {
          Thread.currentThread().interrupt();
          scope.stop(Errors.timedOut());
        });
    assertTrue(Thread.interrupted());
    scope.stop(Errors.timedOut());
    assertFalse(Thread.interrupted());
  }

  @Test
  void aLockThatCrossesItsCancelIsLeftForTheRepeatOfItsRequestId() throws Exception {
    client.lock("chosen").requestId("x").acquire().discard();
    client.lock("fresh").acquire().discard();
    client.close();
    assertEquals(0, node.count("R chosen"));
    assertTrue(node.count("R fresh") > 0);
  }

  @Test
  void anEndThatComesInOneReadWithItsGrantIsNotMissed() throws Exception {
    TestClock frozen = new TestClock();
    frozen.freeze();
    // The first request of a connection has tag 1, and the last line takes the tag that is added.
    String lines = FakeNode.usual("A") + " #1\nL ? key=r token=7 reason=forced\nZ Z";
    try (FakeNode hasty = FakeNode.answering("A", lines);
        Client holder = Client.builder().clock(frozen).connect(hasty.endpoint())) {
      assertEquals(Loss.FORCED, holder.lock("r").acquire().lost().get());
    }
  }

  @Test
  void aFinalRenewalIsPushedEachTimeThatTheLockBecomesFinal() throws Exception {
    var isNearLimit = new AtomicBoolean(true);
    FakeNode.Script script =
        line -> FakeNode.usual(line) + (line.startsWith("N") ? " final=" + isNearLimit : "");
    try (FakeNode limited = new FakeNode(script);
        Client holder = Client.connect(limited.endpoint());
        HeldLock lock =
            holder.lock("r").ttl(Duration.ofHours(1)).renewEvery(Duration.ofMillis(10)).acquire()) {
      assertFalse(lock.finalRenewal().get().isZero());
      assertTrue(lock.isFinal());
      isNearLimit.set(false);
      FakeNode.eventually(() -> !lock.isFinal());
      CompletableFuture<Duration> next = lock.finalRenewal();
      assertFalse(next.isDone());
      isNearLimit.set(true);
      assertFalse(next.get().isZero());
    }
  }

  @Test
  void aValueThatComesAfterItsCallerHasGivenUpIsDiscarded() {
    Queue<Runnable> worker = new ArrayDeque<>();
    List<String> discarded = new ArrayList<>();
    var outer =
        Futures.relay(CompletableFuture.completedFuture("lock"), worker::add, discarded::add);
    assertTrue(outer.cancel(true));
    worker.remove().run();
    assertEquals(List.of("lock"), discarded);
  }
}
