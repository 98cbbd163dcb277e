package kunci.client;

import static kunci.client.FakeNode.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.Socket;
import org.junit.jupiter.api.Test;

/** Learned addresses that a real cluster doesn't give on demand. */
class DiscoveryTest {
  @Test
  void aLearnedAddressThatIsNotUpGetsNoRequestAndHidesNoError() throws Exception {
    try (FakeNode silent = FakeNode.answering("H", null);
        FakeNode foreign = FakeNode.answering("H", "W H version=3 cluster=two");
        FakeNode locked = FakeNode.answering("H", "E H code=unauthenticated applied=no")) {
      FakeNode node =
          naming("no address", silent.endpoint(), foreign.endpoint(), locked.endpoint());
      try (Client client = Client.connect(node.endpoint())) {
        try (node) {
          eventually(() -> silent.count("H") > 0 && wasLeft(foreign) && wasLeft(locked));
          Core core = client.lock("r").call(lock -> lock.core);
          assertEquals(
              2,
              core.<Integer>submit(count -> count.complete(core.cells.home.links.count())).get());
        }
        var error = assertThrows(KunciException.class, client.lock("r")::tryAcquire);
        assertEquals(ErrorKind.UNREACHABLE, error.kind());
        assertTrue(error.getMessage().contains(node.endpoint()), error.getMessage());
        assertEquals(0, silent.count("A") + foreign.count("A") + locked.count("A"));
      }
    }
  }

  @Test
  void aLearnedAddressServesWhenTheConfiguredOneIsGoneAlsoAfterItsConnectionBroke()
      throws Exception {
    try (FakeNode member = new FakeNode(FakeNode::usual)) {
      FakeNode node = naming(member.endpoint());
      try (Client client = Client.connect(node.endpoint())) {
        try (node) {
          eventually(() -> member.count("H") > 0);
        }
        assertFalse(client.status("r").isHeld());
        long brokeAt = Loop.now();
        member.sockets.forEach(Loop::closeQuietly);
        assertFalse(client.status("r").isHeld());
        assertTrue(Loop.now() - brokeAt < 3 * Nanos.SECOND, "it waited for the periodic retry");
      }
    }
  }

  private static boolean wasLeft(FakeNode node) {
    return node.sockets.stream().anyMatch(Socket::isClosed);
  }

  /** The last line takes the tag that the node adds. */
  private static FakeNode naming(String... members) throws IOException {
    String list = String.join(",", members).replace(" ", "%20");
    return FakeNode.answering("H", "W H version=3 cluster=one #0\nU ? members=" + list + "\nZ Z");
  }
}
