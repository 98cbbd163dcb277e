package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import kunci.client.Election;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** How campaigns and terms end. */
class ElectionTest extends WithServer {
  private final BlockingQueue<HeldLock> terms = new LinkedBlockingQueue<>();
  private Election election;

  @BeforeEach
  void stand() {
    election = client.election("r", HOUR);
  }

  @Test
  void aLeaderCampaignsAgainAfterALossAndResignsAtAClose() throws Exception {
    var candidate = run();
    kunci.lose(terms.take());
    assertEquals(terms.take().token(), election.leader().orElseThrow().token());
    election.close();
    candidate.result().get();
    assertEquals(Optional.empty(), election.leader());
  }

  @Test
  void aCloseEndsACampaign() throws Exception {
    kunci.hold("r");
    var candidate = run();
    awaitWaiters(1);
    election.close();
    candidate.result().get();
    awaitWaiters(0);
    assertTrue(terms.isEmpty());
  }

  @Test
  void anInterruptResigns() throws Exception {
    var candidate = run();
    terms.take();
    candidate.thread().interrupt();
    assertInstanceOf(InterruptedException.class, errorOf(candidate.result()));
    assertFalse(isHeld());
  }

  @Test
  void aCampaignOutlastsOnlyErrorsThatMayBeRetried() throws Exception {
    Election hasty = kunci.client(it -> it.retryTimeout(Duration.ZERO)).election("r", HOUR);
    kunci.answers(Operation.ACQUIRE).refuse("no_quorum");
    hasty.campaign().release();
    kunci.answers(Operation.ACQUIRE).refuse("forbidden");
    assertThrows(KunciException.class, hasty::campaign);
  }

  @Test
  void theLossOfAnotherLockIsTheBodysOwnError() throws Exception {
    HeldLock other = client.lock("other").acquire();
    kunci.lose(other);
    assertThrows(LockLostException.class, () -> election.run(lock -> other.check()));
  }

  private Background<Void> run() {
    return Background.start(
        () -> {
          election.run(
              lock -> {
                terms.add(lock);
                Thread.sleep(Long.MAX_VALUE);
              });
          return null;
        });
  }
}
