package example;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import kunci.client.Client;
import kunci.client.KunciException;
import kunci.client.junit.TestServer;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.SpringApplication;

/** The starter's properties of earlier releases. */
class DeprecatedPropertiesTest {
  @ParameterizedTest
  @ValueSource(strings = {"patience", "retry-timeout"})
  void bothNamesSetTheRetryTimeout(String name) {
    try (TestServer kunci = TestServer.start();
        var context =
            SpringApplication.run(
                StarterTest.Plain.class,
                "--kunci.client.endpoints=" + kunci.endpoint(),
                "--kunci.client." + name + "=7ms")) {
      kunci.noLeader(Duration.ofMinutes(1));
      Client client = context.getBean(Client.class);
      String message = assertThrows(KunciException.class, client.lock("r")::acquire).getMessage();
      assertTrue(message.contains("within 7"), message);
    }
  }
}
