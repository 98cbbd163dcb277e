package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Optional;
import kunci.client.Client;
import kunci.client.KunciException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;

/** The extension as a field, with a server that requires access. */
class AccessTest {
  @RegisterExtension static final KunciExtension KUNCI = KunciExtension.withAccess();

  @Test
  void aWrongAccessTokenIsNamedAsTheCause(TestServer kunci) {
    try (Client stranger = Client.builder().accessToken("guessed").connect(kunci.endpoint())) {
      var error = assertThrows(KunciException.class, stranger.lock("r")::acquire);
      assertTrue(error.getMessage().contains("this client's access token"), error.getMessage());
    }
  }

  @Test
  void onlyClientsWithTheAccessTokenGetLocks(TestServer kunci) throws Exception {
    kunci.client().lock("r").acquire().release();
    try (Client stranger = Client.connect(kunci.endpoint())) {
      assertEquals(
          Optional.of("unauthenticated"),
          assertThrows(KunciException.class, stranger.lock("r")::acquire).code());
    }
  }
}
