package kunci.client.junit;

import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.LockLostException;
import kunci.client.Loss;
import kunci.client.Status;
import kunci.client.TestClock;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests locks whose work may still run. Closing a client waits for the releases that it has begun.
 */
class UnprovenEndTest extends WithServer {
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aCancelledOrTimedOutFutureKeepsOthersOutForTheTtlAndTheLockDelay(boolean hasSessions)
      throws Exception {
    kunci.freeze();
    var cancelled = new CompletableFuture<Void>();
    var timedOut = new CompletableFuture<Void>();
    var task = new FutureTask<>(() -> 1);
    List<HeldLock> locks = new ArrayList<>();
    try (Client holder = kunci.client(options -> options.sessions(hasSessions))) {
      for (Object work :
          List.of(
              cancelled,
              timedOut.thenRun(() -> {}),
              task,
              timedOut.exceptionally(
                  e -> {
                    throw new IllegalStateException(e);
                  }),
              CompletableFuture.completedFuture(task),
              CompletableFuture.failedFuture(new TimeoutException()))) {
        holder
            .lock("r" + locks.size())
            .ttl(HOUR)
            .lockDelay(ofMinutes(5))
            .call(
                lock -> {
                  locks.add(lock);
                  return work;
                });
      }
      cancelled.cancel(true);
      timedOut.completeExceptionally(new TimeoutException());
      task.cancel(true);
      for (HeldLock lock : locks) {
        assertEquals(Loss.RELEASED, lock.lost().get());
      }
    }
    kunci.advance(ofMinutes(32));
    kunci.advance(ofMinutes(32));
    assertTrue(locks.stream().allMatch(this::isBlocked));
    kunci.advance(HOUR.plusMinutes(6));
    kunci.advance(ofMinutes(6));
    eventually(() -> locks.stream().noneMatch(this::isBlocked));
  }

  @Test
  void aBodyThatFailsByATimeoutOrACancellationSendsNoRelease() {
    for (Exception error :
        List.of(
            new CompletionException(new TimeoutException()),
            new TimeoutException(),
            new CancellationException())) {
      String resource = error.getClass().getName();
      assertThrows(
          error.getClass(),
          () ->
              client
                  .lock(resource)
                  .ttl(HOUR)
                  .run(
                      lock -> {
                        throw error;
                      }));
      assertTrue(client.status(resource).isHeld());
    }
  }

  @Test
  void aFutureThatIsTheValueOfAFutureKeepsTheLock() throws Exception {
    var outer = new CompletableFuture<Object>();
    var inner = new CompletableFuture<Void>();
    try (Client holder = kunci.client()) {
      holder.lock("r").ttl(HOUR).call(lock -> CompletableFuture.completedStage(outer));
      outer.complete(CompletableFuture.completedStage(inner));
    }
    assertTrue(isHeld());
    inner.complete(null);
    eventually(() -> !isHeld());
  }

  @Test
  void aFutureThatIsItsOwnValueHasEnded() throws Exception {
    var circle = new CompletableFuture<Object>();
    circle.complete(circle);
    request.call(lock -> circle);
    assertFalse(isHeld());
  }

  @Test
  void aLostLockIsNotReleasedWhileItsFutureIsUnfinished() {
    TestClock clock = new TestClock();
    try (Client late = kunci.client(options -> options.clock(clock))) {
      assertThrows(
          LockLostException.class,
          () ->
              late.lock("r")
                  .ttl(HOUR)
                  .call(
                      lock -> {
                        clock.leap(HOUR);
                        return new CompletableFuture<Void>();
                      }));
    }
    assertTrue(isHeld());
  }

  @Test
  void unfinishedWorkMayReleaseItsOwnLock() throws Exception {
    var held = new CompletableFuture<HeldLock>();
    request.call(
        lock -> {
          held.complete(lock);
          return new CompletableFuture<Void>();
        });
    held.get().release();
    assertFalse(isHeld());
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anUpperBoundDoesNotSkipTheLockDelay(boolean hasSessions) throws Exception {
    kunci.freeze();
    Client holder = kunci.client(options -> options.sessions(hasSessions));
    HeldLock lock = holder.lock("r").ttl(HOUR).lockDelay(ofMinutes(5)).acquire();
    lock.keepBetween(Duration.ZERO, ofMinutes(1));
    kunci.advance(ofMinutes(1));
    assertEquals(Loss.HOLD_LIMIT, lock.lost().get());
    holder.close();
    assertTrue(isBlocked(lock));
  }

  @Test
  void aCloseDoesNotEndTheSessionOfALockThatWasLostAtTheHoldLimit() throws Exception {
    String program = System.getenv().getOrDefault("KUNCI_BIN", "kunci");
    var lower =
        new ProcessBuilder(program, "policy", "totalHoldMsMax=1h", "--endpoints", kunci.endpoint());
    assertEquals(0, lower.start().waitFor());
    kunci.freeze();
    try (Client holder = kunci.client(options -> options.sessions(true))) {
      HeldLock lock = holder.lock("r").ttl(HOUR).acquire();
      kunci.advance(ofMinutes(21));
      lock.finalRenewal().get();
      kunci.advance(lock.remaining());
      assertEquals(Loss.HOLD_LIMIT, lock.lost().get());
    }
    assertTrue(isHeld());
  }

  private boolean isBlocked(HeldLock lock) {
    Status status = client.status(lock.resource());
    return status.isHeld() || !status.lockDelay().isZero();
  }
}
