package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Access tokens that are replaced as soon as a connection has shown them. */
class AccessTokenTest {
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aReplacedTokenFailsNoCallAndReconnectsKeepTheirPause(
      boolean isLearned, @TempDir Path directory) throws Exception {
    Path file = Files.writeString(directory.resolve("token"), "token0");
    var valid = new AtomicReference<>("token0");
    long beganAt = System.nanoTime();
    try (FakeNode leader =
            new FakeNode(
                line ->
                    line.startsWith("H") && !line.contains(valid.get())
                        ? "E H code=unauthenticated applied=no"
                        : FakeNode.usual(line));
        FakeNode follower = FakeNode.answering("A", "M A r leader=" + leader.endpoint());
        Client client =
            Client.builder()
                .accessTokenFile(file)
                .connect((isLearned ? follower : leader).endpoint())) {
      for (Socket socket : follower.sockets) {
        send(socket, "U ? members=" + leader.endpoint());
      }
      FakeNode.eventually(() -> leader.count("H") > 0);
      client.lock("r").acquire().release();
      Loop.closeQuietly(follower::close);
      for (int number = 1; number <= 8; number++) {
        Files.writeString(file, "token" + number);
        valid.set("token" + number);
        revoke(leader);
        client.lock("r").acquire().release();
      }
      // One of at most two links has connected five times.
      assertTrue(System.nanoTime() - beganAt > 300 * Nanos.MILLI);
    }
  }

  /** Ends the connections as for a removed token, and waits until the client has too. */
  private static void revoke(FakeNode node) throws InterruptedException {
    for (Socket socket : node.sockets) {
      try {
        send(socket, "E ? code=unauthenticated applied=no");
        socket.shutdownOutput();
      } catch (IOException e) {
        // The client has closed it already.
      }
      FakeNode.eventually(socket::isClosed);
    }
  }

  private static void send(Socket socket, String line) throws IOException {
    socket.getOutputStream().write((line + " at=1.0\n").getBytes(UTF_8));
  }
}
