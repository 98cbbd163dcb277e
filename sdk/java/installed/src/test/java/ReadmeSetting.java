import static org.junit.jupiter.api.Assertions.assertTrue;

import kunci.client.Client;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.extension.ExtendWith;

/** Defines the names that the README's examples use. */
@ExtendWith(KunciExtension.class)
abstract class ReadmeSetting {
  final Store store = new Store();
  Client client;

  static final class Store {
    private long largest = 1;

    void write(String value, long token) {
      assertTrue(token >= largest, value + " came with a stale token");
      largest = token;
    }

    void read(long token) {
      assertTrue(token >= largest, "a read came with a stale token");
    }
  }

  @BeforeEach
  void prepare(TestServer kunci) {
    client = kunci.client();
  }
}
