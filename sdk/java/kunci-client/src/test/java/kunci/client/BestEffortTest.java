package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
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
      assertRefused(client.lock("r")::acquire);
      assertRefused(client.lock("r").shared()::tryAcquire);
      assertRefused(() -> client.lock("r").run(lock -> {}));
      assertRefused(() -> election.run(lock -> {}));
      assertEquals(Optional.empty(), client.status("r").holder());
      assertEquals(0, node.count("A") + node.count("C"));
    }
  }

  private static void assertRefused(Executable take) {
    KunciException error = assertThrows(KunciException.class, take);
    assertEquals(ErrorKind.REFUSED, error.kind());
    assertEquals(Optional.of("best_effort"), error.code());
    assertEquals(Certainty.NOT_APPLIED, error.certainty());
    assertEquals(Retry.NEVER, error.retry());
    assertTrue(error.getMessage().endsWith("set bestEffort(true)"));
  }
}
