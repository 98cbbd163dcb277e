package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.KunciException;
import org.junit.jupiter.api.Test;

/** Two servers are two clusters, which would grant the same lock. */
class TwoServersTest extends WithServer {
  private static final String REASON =
      ".*the endpoints belong to two clusters, which can grant the same lock: \\S+ is in cluster"
          + " \\S+, and \\S+ in cluster \\S+; give only the nodes of one cluster.*";

  @Test
  void noLockIsTakenUntilOnlyOneClusterAnswers() throws Exception {
    TestServer stray = TestServer.start();
    try (Client both = Client.builder().build(kunci.endpoint(), stray.endpoint())) {
      try (stray) {
        assertFalse(stray.client().status("r").isHeld());
        var error = assertThrows(KunciException.class, both.lock("r")::tryAcquire);
        assertEquals(ErrorKind.UNREACHABLE, error.kind());
        assertTrue(error.getMessage().matches(REASON), error.getMessage());
        assertFalse(isHeld() || stray.client().status("r").isHeld());
      }
      eventually(() -> holdsAtFirstServer(both));
    }
  }

  private boolean holdsAtFirstServer(Client both) {
    try {
      return both.lock("r").call(lock -> isHeld());
    } catch (KunciException e) {
      assertEquals(ErrorKind.UNREACHABLE, e.kind());
      return false;
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }
}
