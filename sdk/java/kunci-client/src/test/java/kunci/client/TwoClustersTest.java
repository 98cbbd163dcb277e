package kunci.client;

import static kunci.client.FakeNode.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

/** Endpoints that lead to unrelated clusters: all clients take the same one, or none. */
class TwoClustersTest {
  @Test
  void mostEndpointsServeAlthoughAnotherAnswersFirst() throws Exception {
    try (FakeNode stray = welcoming("cluster=stray");
        FakeNode first = answeringAfter(stray);
        FakeNode second = answeringAfter(stray);
        Client client = Client.connect(stray.endpoint(), first.endpoint(), second.endpoint())) {
      client.lock("r").run(lock -> {});
      assertEquals(0, stray.count("A"));
    }
  }

  @Test
  void aFailedEndpointDoesNotHideTheReason() throws Exception {
    try (FakeNode one = welcoming("cluster=one");
        FakeNode two = welcoming("cluster=two");
        FakeNode empty = welcoming("note=");
        Client client = Client.builder().build(one.endpoint(), two.endpoint(), empty.endpoint())) {
      // The links take turns, so each is the last one that some call tries.
      for (int i = 0; i < 6; i++) {
        String message =
            assertThrows(KunciException.class, client.lock("r")::tryAcquire).getMessage();
        assertTrue(message.contains("the endpoints belong to two clusters"), message);
      }
    }
  }

  @Test
  void aClientMovesToNoClusterWhileTwoAnswer() throws Exception {
    var isSplit = new AtomicBoolean();
    try (FakeNode a = leavingFor("a", isSplit);
        FakeNode b = leavingFor("b", isSplit);
        Client client = Client.connect(a.endpoint(), b.endpoint())) {
      eventually(() -> a.answered != null && b.answered != null);
      isSplit.set(true);
      a.sockets.forEach(Loop::closeQuietly);
      b.sockets.forEach(Loop::closeQuietly);
      String message =
          assertThrows(KunciException.class, client.lock("r")::tryAcquire).getMessage();
      assertTrue(message.contains("the endpoints belong to two clusters"), message);
    }
  }

  @Test
  void aClientStaysWithTheClusterOfMostEndpointsWhileItsNodesFail() throws Exception {
    var isSplit = new AtomicBoolean();
    try (FakeNode stray = leavingFor("stray", isSplit);
        FakeNode empty =
            new FakeNode(line -> isSplit.get() ? "W H version=3" : FakeNode.usual(line));
        Client client = Client.connect(stray.endpoint(), empty.endpoint())) {
      eventually(() -> stray.answered != null && empty.answered != null);
      isSplit.set(true);
      stray.sockets.forEach(Loop::closeQuietly);
      empty.sockets.forEach(Loop::closeQuietly);
      String message =
          assertThrows(KunciException.class, client.lock("r")::tryAcquire).getMessage();
      assertTrue(message.contains("until now most endpoints"), message);
    }
  }

  @Test
  void cellsOfOneFederationAreRelated() throws Exception {
    try (FakeNode a = welcoming("cluster=a federation=f");
        FakeNode b = welcoming("cluster=b federation=f");
        Client client = Client.connect(a.endpoint(), b.endpoint())) {
      assertFalse(client.status("r").isHeld());
    }
  }

  @Test
  void aSilentEndpointOnlyDelaysAWelcomeAndItsMembers() throws Exception {
    try (FakeNode silent = FakeNode.answering("H", null);
        FakeNode member = new FakeNode(FakeNode::usual);
        FakeNode node = welcoming("cluster=one #0\nU ? members=" + member.endpoint() + "\nZ Z");
        Client client = Client.connect(node.endpoint(), silent.endpoint())) {
      assertFalse(silent.sockets.get(0).isClosed());
      eventually(() -> member.count("H") > 0);
      assertFalse(client.status("r").isHeld());
    }
  }

  private static FakeNode welcoming(String fields) throws IOException {
    return FakeNode.answering("H", "W H version=3 " + fields);
  }

  private static FakeNode leavingFor(String cluster, AtomicBoolean hasLeft) throws IOException {
    return new FakeNode(
        line ->
            line.startsWith("H") && hasLeft.get()
                ? "W H version=3 cluster=" + cluster
                : FakeNode.usual(line));
  }

  private static FakeNode answeringAfter(FakeNode other) throws IOException {
    return new FakeNode(
        line -> {
          eventually(() -> other.answered != null);
          return FakeNode.usual(line);
        });
  }
}
