package kunci.client;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import org.junit.jupiter.api.Test;

/** Names of earlier releases. */
@SuppressWarnings("deprecation")
class DeprecatedTest {
  @Test
  void patienceIsTheRetryTimeout() throws IOException {
    try (FakeNode node = FakeNode.answering("A", "E A r code=no_leader applied=no");
        Client client = Client.builder().patience(Duration.ofMillis(7)).connect(node.endpoint())) {
      String message = assertThrows(KunciException.class, client.lock("r")::acquire).getMessage();
      assertTrue(message.contains("within " + Nanos.text(7 * Nanos.MILLI)), message);
    }
  }
}
