package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockState;
import kunci.client.LockUncertainException;
import kunci.client.Loss;
import kunci.client.Status;
import org.junit.jupiter.api.Test;

/** Each method of the fixture, against the real test server. */
class TestServerTest extends WithServer {
  @Test
  void anAdvanceBeyondTheTtlEndsTheLockAtItsHolderFirst() throws Exception {
    HeldLock lock = request.acquire();
    kunci.advance(HOUR.plusSeconds(1));
    assertEquals(Loss.DEADLINE, lock.lost().get());
    assertFalse(isHeld());
  }

  @Test
  void aShorterAdvanceIsFollowedByARenewal() throws Exception {
    HeldLock lock = request.acquire();
    kunci.advance(Duration.ofMinutes(25));
    eventually(() -> lock.remaining().toMinutes() > 50);
  }

  @Test
  void bothClocksStandStillWhileFrozen() throws Exception {
    kunci.freeze();
    HeldLock lock = request.acquire();
    Duration remaining = lock.remaining();
    Status status = client.status("r");
    Thread.sleep(20);
    assertEquals(remaining, lock.remaining());
    assertEquals(status, client.status("r"));
    kunci.unfreeze();
    eventually(() -> !remaining.equals(lock.remaining()) && !status.equals(client.status("r")));
  }

  @Test
  void loseReturnsOnceTheHolderKnowsTheReason() throws Exception {
    for (Loss how : List.of(Loss.EXPIRED, Loss.FORCED, Loss.ABANDONED)) {
      HeldLock lock = request.acquire();
      kunci.lose(lock, how);
      assertEquals(Optional.of(how), lock.loss());
    }
  }

  @Test
  void loseTellsAHolderWhoseConnectionWasCut() throws Exception {
    HeldLock lock = request.acquire();
    kunci.cutLinks();
    kunci.lose(lock);
    assertEquals(Optional.of(Loss.EXPIRED), lock.loss());
  }

  @Test
  void aLockDelayRefusesATry() throws Exception {
    kunci.lose(request.lockDelay(Duration.ofMinutes(1)).acquire());
    assertEquals(Optional.empty(), request.tryAcquireAsync().get());
    assertFalse(client.status("r").lockDelay().isZero());
  }

  @Test
  void aRefusedOrderThrows() {
    assertTrue(
        assertThrows(IllegalStateException.class, () -> kunci.lose("free"))
            .getMessage()
            .contains("refused `lose`"));
  }

  @Test
  void aDroppedAnswerIsAskedForAgainAfterACut() throws Exception {
    kunci.answers(Operation.ACQUIRE).drop();
    var lock = request.acquireAsync();
    eventually(this::isHeld);
    kunci.cutLinks();
    lock.get().check();
    assertEquals(Optional.of("drop"), sent(Operation.ACQUIRE).get(0).fault());
    assertTrue(
        sent(Operation.ACQUIRE).stream()
            .anyMatch(entry -> entry.answer().orElse("").contains("repeated=true")));
  }

  @Test
  void aDelayedAnswerComesLate() throws Exception {
    kunci.answers(Operation.ACQUIRE).delay(Duration.ofMillis(100));
    long beganAt = System.nanoTime();
    request.acquire();
    assertTrue(System.nanoTime() - beganAt >= 100_000_000);
  }

  @Test
  void onlyTheSelectedRequestsAreRefused() throws Exception {
    kunci.answers(Operation.ACQUIRE).about("r").times(2).refuse("forbidden");
    client.lock("other").acquire().release();
    for (int i = 0; i < 2; i++) {
      assertEquals(
          Optional.of("forbidden"), assertThrows(KunciException.class, request::acquire).code());
    }
    request.acquire().release();
  }

  @Test
  void silenceMakesALockUncertainUntilTheLinksAreBack() throws Exception {
    HeldLock lock = request.acquire();
    kunci.silenceLinks();
    kunci.advance(Duration.ofMinutes(40));
    assertThrows(LockUncertainException.class, lock::check);
    var waiter =
        Background.start(
            () -> {
              lock.awaitCertain();
              return lock.state();
            });
    eventually(() -> waiter.thread().getState() == Thread.State.WAITING);
    kunci.restoreLinks();
    assertEquals(LockState.HELD, waiter.result().get());
  }

  @Test
  void somebodyElseHoldsAndReleasesAnOddName() {
    String odd = "a \"b\" \\ é🔒";
    long token = kunci.hold(odd);
    assertEquals(token, client.status(odd).holder().orElseThrow().token());
    assertEquals(odd, sent(Operation.STATUS).get(0).resource());
    kunci.release(odd);
    assertFalse(client.status(odd).isHeld());
  }

  @Test
  void withoutALeaderTheServerIsUnavailable() throws Exception {
    Client hasty = kunci.client(it -> it.retryTimeout(Duration.ZERO));
    kunci.noLeader(HOUR);
    assertEquals(
        ErrorKind.UNAVAILABLE, assertThrows(KunciException.class, hasty.lock("r")::acquire).kind());
    kunci.restoreLeader();
    request.acquire().release();
  }

  @Test
  void aResetEndsLeasesAndEmptiesTheJournal() throws Exception {
    HeldLock lock = request.acquire();
    kunci.reset();
    assertEquals(Loss.EXPIRED, lock.lost().get());
    assertEquals(List.of(), sent(Operation.ACQUIRE));
  }

  @Test
  void aCloseEndsTheServerItsClientsAndTheirLocks() throws Exception {
    HeldLock lock = request.acquire();
    kunci.close();
    assertEquals(LockState.LOST, lock.state());
    assertEquals(ErrorKind.CLOSED, assertThrows(KunciException.class, request::acquire).kind());
    // This also finds a server of an earlier test that the extension didn't close.
    assertEquals(0, ProcessHandle.current().children().count());
  }

  @Test
  void aMissingProgramIsExplained() {
    assertTrue(
        assertThrows(IllegalStateException.class, () -> new ServerProcess("no-such-kunci"))
            .getMessage()
            .contains("KUNCI_BIN"));
  }

  @Test
  void loseEndsOnlyTheGivenOneOfTwoSharedLocks() throws Exception {
    HeldLock older = request.shared().acquire();
    HeldLock newer = request.shared().acquire();
    assertEquals(older.token(), newer.token());
    kunci.lose(newer);
    assertEquals(older.grantToken(), client.status("r").holder().orElseThrow().token());
    older.check();
  }
}
