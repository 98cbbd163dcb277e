package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.channels.ClosedByInterruptException;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.locks.LockSupport;
import kunci.client.HeldLock;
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

  private void loseAndAwaitInterrupt(HeldLock lock) {
    kunci.lose(lock);
    while (!Thread.currentThread().isInterrupted()) {
      LockSupport.park();
    }
  }
}
