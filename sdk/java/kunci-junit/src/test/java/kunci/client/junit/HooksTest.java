package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import kunci.client.HeldLock;
import kunci.client.Hooks;
import kunci.client.LockLostException;
import kunci.client.Loss;
import kunci.client.NextHolder;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The hooks here call their client and then throw, and neither may harm a lock. */
class HooksTest extends WithServer implements Hooks {
  private final BlockingQueue<String> calls = new LinkedBlockingQueue<>();

  @BeforeEach
  void addHooks() {
    kunci.freeze();
    client = kunci.client(options -> options.hooks(this));
    request = client.lock("r").ttl(HOUR);
  }

  @Test
  void theTimesOfAWaitAndAHoldAreReportedBeforeTheirCallsReturn() throws Exception {
    kunci.hold("r");
    assertTrue(request.tryAcquire().isEmpty());
    var waiting = request.acquireAsync();
    awaitWaiters(1);
    kunci.advance(Duration.ofSeconds(2));
    kunci.release("r");
    HeldLock lock = waiting.get();
    kunci.advance(Duration.ofSeconds(3));
    lock.release();
    lock.release();
    assertEquals(
        List.of("failed r PT0S", "acquired r PT2S", "released r PT3S"), List.copyOf(calls));
    assertFalse(isHeld());
  }

  @Test
  void aTransferIsNoLossAndAnAdoptedLockReportsItsEndOnce() throws Exception {
    HeldLock adopted = client.adopt(request.acquire().transfer(NextHolder.of("next")));
    kunci.lose(adopted, Loss.FORCED);
    assertThrows(LockLostException.class, adopted::close);
    eventually(() -> calls.size() >= 5);
    assertEquals(
        List.of(
            "acquired r PT0S",
            "released r PT0S",
            "acquired r PT0S",
            "lost r FORCED",
            "released r PT0S"),
        List.copyOf(calls));
  }

  @Test
  void aCancelledAcquireLeavesTheQueueAndCountsAsFailed() throws Exception {
    kunci.hold("r");
    var waiting = request.acquireAsync();
    awaitWaiters(1);
    waiting.cancel(false);
    awaitWaiters(0);
    assertEquals("failed r PT0S", calls.take());
  }

  @Override
  public void onAcquire(String resource, Duration waited, Optional<Throwable> error) {
    note(error.isEmpty() ? "acquired" : "failed", resource, waited);
  }

  @Override
  public void onRelease(String resource, Duration held) {
    note("released", resource, held);
  }

  @Override
  public void onLoss(String resource, Loss reason) {
    note("lost", resource, reason);
  }

  private void note(String what, String resource, Object detail) {
    client.status(resource);
    calls.add(what + " " + resource + " " + detail);
    throw new AssertionError("a broken hook");
  }
}
