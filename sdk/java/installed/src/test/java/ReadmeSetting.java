import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import kunci.client.Client;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import net.javacrumbs.shedlock.core.LockAssert;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Defines the names that the README's examples use. */
@ExtendWith(KunciExtension.class)
abstract class ReadmeSetting {
  @TempDir Path secrets;
  final Store store = new Store();
  String endpoints;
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

    void compact() {
      LockAssert.assertLocked();
    }
  }

  @BeforeEach
  void prepare(TestServer kunci) throws Exception {
    endpoints = kunci.endpoint();
    client = kunci.client();
    String program = System.getenv("KUNCI_BIN");
    for (var command :
        List.of(List.of(program, "cert", "ca"), List.of(program, "cert", "client", "shop"))) {
      assertEquals(0, new ProcessBuilder(command).directory(secrets.toFile()).start().waitFor());
    }
    Files.writeString(secrets.resolve("shop.token"), "kunci_example\n");
  }
}
