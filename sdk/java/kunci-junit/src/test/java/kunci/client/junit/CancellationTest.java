package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import kunci.client.HeldLock;
import org.junit.jupiter.api.Test;

/** Callers that give up, and callbacks that misbehave. */
class CancellationTest extends WithServer {
  @Test
  void anInterruptedWaiterLeavesTheQueue() throws Exception {
    kunci.hold("r");
    var waiter = Background.start(request::acquire);
    awaitWaiters(1);
    waiter.thread().interrupt();
    assertInstanceOf(InterruptedException.class, errorOf(waiter.result()));
    awaitWaiters(0);
  }

  @Test
  void anInterruptedThreadAcquiresNothingButStillReleases() throws Exception {
    HeldLock lock = request.acquire();
    Thread.currentThread().interrupt();
    lock.release();
    assertThrows(InterruptedException.class, request::acquire);
    assertFalse(isHeld());
  }

  @Test
  void aFutureThatTimesOutReleasesTheGrantThatItNeverSaw() throws Exception {
    kunci.answers(Operation.ACQUIRE).times(100).drop();
    var lock = request.acquireAsync();
    eventually(this::isHeld);
    assertInstanceOf(TimeoutException.class, errorOf(lock.orTimeout(1, TimeUnit.MILLISECONDS)));
    eventually(() -> !isHeld());
  }

  @Test
  void aCancelDuringTheRenewalAfterAWaitReleasesTheGrant() throws Exception {
    kunci.hold("r");
    var lock = kunci.client(it -> it.retryTimeout(HOUR)).lock("r").ttl(HOUR).acquireAsync();
    awaitWaiters(1);
    kunci.advance(Duration.ofMinutes(1));
    kunci.answers(Operation.RENEW).times(100).drop();
    kunci.release("r");
    eventually(() -> !sent(Operation.RENEW).isEmpty());
    assertTrue(lock.cancel(true));
    eventually(() -> !isHeld());
  }

  @Test
  void aCancelAtAnyMomentLeavesNoLock() throws Exception {
    for (int i = 0; i < 60; i++) {
      var lock = client.lock("r" + i).ttl(HOUR).tryAcquireAsync();
      LockSupport.parkNanos(i * 50_000L);
      if (!lock.cancel(true)) {
        lock.get().orElseThrow().release();
      }
    }
    eventually(() -> IntStream.range(0, 60).noneMatch(i -> client.status("r" + i).isHeld()));
  }

  @Test
  void cancellingSeveralLocksLeavesEveryQueue() throws Exception {
    kunci.hold("r");
    var locks = client.locks(List.of("r", "a")).ttl(HOUR).acquireAsync();
    awaitWaiters(1);
    assertTrue(client.lock("a").tryAcquire().isEmpty());
    locks.cancel(true);
    awaitWaiters(0);
    client.lock("a").tryAcquire().orElseThrow().release();
  }

  @Test
  void callbacksThatBlockOrThrowDelayNoRenewalAndNoOtherCallback() throws Exception {
    var end = new CompletableFuture<Void>();
    var granted = new CompletableFuture<HeldLock>();
    kunci.hold("r");
    request
        .acquireAsync()
        .thenAccept(
            lock -> {
              granted.complete(lock);
              end.join();
            });
    kunci.release("r");
    HeldLock lock = granted.get();
    kunci.advance(Duration.ofMinutes(25));
    eventually(() -> lock.remaining().toMinutes() > 50);

    CountDownLatch told = new CountDownLatch(10);
    for (int i = 0; i < 10; i++) {
      lock.onLost(
          loss -> {
            told.countDown();
            end.join();
          });
    }
    lock.onLost(
        loss -> {
          throw new IllegalStateException("the listener's own error");
        });
    kunci.lose(lock);
    told.await();
    request.acquireAsync().get().release();
    end.complete(null);
  }
}
