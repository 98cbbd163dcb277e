package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.Loss;
import org.junit.jupiter.api.Test;

/** How work under a lock ends, with try-with-resources and with {@code run}. */
class ScopeTest extends WithServer {
  @Test
  void theBodysCheckedErrorComesOutAfterTheRelease() {
    assertThrows(
        IOException.class,
        () ->
            request.run(
                lock -> {
                  throw new IOException();
                }));
    assertFalse(isHeld());
  }

  @Test
  void theBodysErrorWinsOverTheLoss() {
    var error =
        assertThrows(
            IOException.class,
            () ->
                request.run(
                    lock -> {
                      loseAndAwaitInterrupt(lock);
                      throw new IOException();
                    }));
    assertInstanceOf(LockLostException.class, error.getSuppressed()[0]);
    assertFalse(Thread.interrupted());
  }

  @Test
  void aBodyThatIgnoresTheInterruptLeavesWithTheLossAndWithoutTheInterrupt() {
    assertThrows(LockLostException.class, () -> request.run(this::loseAndAwaitInterrupt));
    assertFalse(Thread.interrupted());
  }

  @Test
  void aWrappedInterruptIsTheLossToo() {
    assertThrows(
        LockLostException.class,
        () ->
            request.run(
                lock -> {
                  loseAndAwaitInterrupt(lock);
                  throw new UncheckedIOException(new ClosedByInterruptException());
                }));
    assertFalse(Thread.interrupted());
  }

  @Test
  void aPlainLockInterruptsNobodyAndReportsItsLossOnce() throws Exception {
    HeldLock lock = request.acquire();
    kunci.lose(lock);
    assertEquals(Loss.EXPIRED, assertThrows(LockLostException.class, lock::close).reason());
    lock.close();
    assertFalse(Thread.interrupted());
  }

  @Test
  void aReleaseIsNoLossButEndsAllWork() throws Exception {
    HeldLock lock = request.acquire();
    var lost = lock.lost();
    lock.release();
    lock.release();
    assertThrows(CancellationException.class, lost::get);
    assertEquals(Loss.RELEASED, assertThrows(LockLostException.class, lock::check).reason());
  }

  @Test
  void aLockOnSeveralResourcesEndsWithAnyOfThem() throws Exception {
    HeldLock locks = client.locks(List.of("r", "s")).tryAcquire().orElseThrow();
    kunci.lose("s");
    assertEquals(Loss.EXPIRED, locks.lost().get());
    assertThrows(LockLostException.class, locks::check);
    assertThrows(LockLostException.class, locks::close);
    assertFalse(isHeld());
  }

  @Test
  void theLockIsHeldUntilAReturnedFutureCompletes() throws Exception {
    var stage = new CompletableFuture<Void>();
    request.call(lock -> stage.minimalCompletionStage());
    assertTrue(isHeld());
    stage.completeExceptionally(new IOException());
    FutureTask<Boolean> task = request.call(lock -> new FutureTask<>(this::isHeld));
    task.run();
    assertTrue(task.get());
    request.call(lock -> CompletableFuture.completedFuture(1));
    assertFalse(isHeld());
  }

  @Test
  void theStepsOfAReturnedStreamRunUnderTheLock() throws Exception {
    assertEquals(List.of(true), request.call(lock -> Stream.of(1).map(i -> isHeld())).toList());
    assertEquals(1, request.call(lock -> IntStream.of(1).filter(i -> isHeld())).sum());
    assertFalse(isHeld());
  }

  @Test
  void aReactiveResultIsReturnedAfterTheRelease() throws Exception {
    Flow.Publisher<Object> publisher = subscriber -> {};
    assertEquals(publisher, request.call(lock -> publisher));
    assertFalse(isHeld());
  }

  @Test
  void anEndlessStreamIsRefused() {
    var error =
        assertThrows(KunciException.class, () -> request.call(lock -> Stream.generate(() -> 1)));
    assertTrue(error.getMessage().contains("after its lock is released"));
    assertFalse(isHeld());
  }

  private void loseAndAwaitInterrupt(HeldLock lock) {
    kunci.lose(lock);
    while (!Thread.currentThread().isInterrupted()) {
      LockSupport.park();
    }
  }
}
