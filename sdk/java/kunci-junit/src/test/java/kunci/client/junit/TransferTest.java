package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import kunci.client.Certainty;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.Loss;
import kunci.client.NextHolder;
import kunci.client.Transferred;
import org.junit.jupiter.api.Test;

/** Tests the cases of a transfer that the conformance scenario doesn't cover. */
class TransferTest extends WithServer {
  private static final NextHolder GREEN = NextHolder.of("green");

  @Test
  void aLockIsLostBeforeItsTransferIsAnsweredAndAClosedClientStillSendsIt() throws Exception {
    Client next = kunci.client();
    HeldLock lock = client.locks(List.of("s", "r")).ttl(HOUR).acquire();
    client.close();
    kunci.answers(Operation.TRANSFER).refuse("no_leader");
    var lease = lock.transferAsync(GREEN);
    assertEquals(Loss.TRANSFERRED, lock.lost().getNow(null));
    assertThrows(LockLostException.class, () -> lock.transfer(GREEN));
    lock.close();
    assertFalse(lease.get().toString().contains(lease.get().leaseId()));
    HeldLock adopted = next.adoptAsync(lease.get()).get();
    assertEquals(List.of("r", "s"), adopted.resources());
    assertEquals(adopted.token(), next.status("s").holder().orElseThrow().token());
    assertEquals(List.of(), sent(Operation.RELEASE));
  }

  @Test
  void aBodyIsInterruptedOnlyByTheTransferOfAnotherThread() throws Exception {
    Transferred lease =
        request.call(
            lock -> {
              Transferred own = lock.transfer(GREEN);
              Thread.sleep(50);
              return own;
            });
    client.adopt(lease).release();
    assertThrows(
        LockLostException.class,
        () ->
            request.run(
                lock -> {
                  CompletableFuture.runAsync(() -> lock.transfer(GREEN));
                  Thread.sleep(Long.MAX_VALUE);
                }));
  }

  @Test
  void aNextHolderThatTheClientRefusesKeepsTheLockAndOneThatTheServerRefusesReleasesIt()
      throws Exception {
    HeldLock lock = request.acquire();
    for (NextHolder bad :
        List.of(NextHolder.of(""), GREEN.ttl(Duration.ZERO), GREEN.caller("a\n"))) {
      assertInstanceOf(KunciException.class, errorOf(lock.transferAsync(bad)));
    }
    lock.check();
    var error =
        assertThrows(KunciException.class, () -> lock.transfer(GREEN.ttl(Duration.ofDays(40))));
    assertEquals(Optional.of("out_of_policy"), error.code());
    assertEquals(Certainty.NOT_APPLIED, error.certainty());
    assertFalse(isHeld());
  }
}
