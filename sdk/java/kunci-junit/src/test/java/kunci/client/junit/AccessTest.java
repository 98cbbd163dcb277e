package kunci.client.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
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
  void aTokenThatExecHasWithheldIsNamedAsTheCause(TestServer kunci) throws Exception {
    var builder =
        new ProcessBuilder(
            System.getProperty("java.home") + "/bin/java",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            System.getProperty("java.class.path"),
            SessionTest.Child.class.getName(),
            kunci.endpoint(),
            "r");
    builder.environment().put("KUNCI_ACCESS_WITHHELD", "1");
    String output = new String(builder.start().getErrorStream().readAllBytes(), UTF_8);
    assertTrue(output.contains("--pass-access-token"), output);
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
