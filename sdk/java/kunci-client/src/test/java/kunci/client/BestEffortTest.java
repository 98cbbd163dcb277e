package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Clusters that serve without a quorum. */
class BestEffortTest {
  private static final String PRIORITY = "W H version=3 cluster=one agreement=priority";

  @Test
  void noAcquireGoesToAClusterWithoutAQuorum() throws IOException {
    // The client isn't connected, so the first acquire is queued before the welcome.
    try (FakeNode node = FakeNode.answering("H", PRIORITY);
        Client client = Client.builder().build(node.endpoint());
        Election election = client.election("r", Duration.ofSeconds(30))) {
      assertRefused(Certainty.NOT_APPLIED, client.lock("r")::acquire);
      assertRefused(Certainty.NOT_APPLIED, client.lock("r").shared()::tryAcquire);
      assertRefused(Certainty.NOT_APPLIED, () -> client.lock("r").run(lock -> {}));
      assertRefused(Certainty.NOT_APPLIED, () -> election.run(lock -> {}));
      assertEquals(Optional.empty(), client.status("r").holder());
      assertEquals(0, node.count("A") + node.count("C"));
    }
  }

  @Test
  void theOptionTakesLocksWithoutAQuorum() throws Exception {
    try (FakeNode node = FakeNode.answering("H", PRIORITY);
        Client client = Client.builder().bestEffort(true).connect(node.endpoint());
        HeldLock lock = client.lock("r").acquire()) {
      assertEquals(7, lock.token());
    }
  }

  @Test
  void aRedirectLeadsNoAcquireToANodeWithoutAQuorum() throws IOException {
    try (FakeNode leader = FakeNode.answering("H", PRIORITY);
        FakeNode node = FakeNode.answering("A", "M A r leader=" + leader.endpoint());
        Client client = Client.connect(node.endpoint())) {
      assertRefused(Certainty.NOT_APPLIED, client.lock("r")::acquire);
      assertEquals(0, leader.count("A"));
    }
  }

  @Test
  void afterATryWithoutAnAnswerTheOutcomeIsUnknownAndIsCancelled() throws Exception {
    var hasBroken = new AtomicBoolean();
    FakeNode.Script script =
        line -> {
          if (line.startsWith("A")) {
            hasBroken.set(true);
            return "no answer that can be read";
          }
          return line.startsWith("H") && hasBroken.get() ? PRIORITY : FakeNode.usual(line);
        };
    try (FakeNode node = new FakeNode(script);
        Client client = Client.connect(node.endpoint())) {
      assertRefused(Certainty.UNKNOWN, client.lock("r")::acquire);
      FakeNode.eventually(() -> node.count("C r") > 0);
    }
  }

  private static void assertRefused(Certainty certainty, Executable take) {
    KunciException error = assertThrows(KunciException.class, take);
    assertEquals(ErrorKind.REFUSED, error.kind());
    assertEquals(Optional.of("best_effort"), error.code());
    assertEquals(certainty, error.certainty());
    assertEquals(Retry.NEVER, error.retry());
    assertTrue(error.getMessage().endsWith("set bestEffort(true)"));
  }
}
