package kunci.client;

import static kunci.client.FakeNode.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Routes, and the redirects and failures that a real federation doesn't give on demand. */
class RoutingTest {
  private static final Duration HOUR = Duration.ofHours(1);

  /** The answers by operation. An empty one is silence. */
  private final Map<Character, String> ofHome = new ConcurrentHashMap<>();

  private final Map<Character, String> ofOther = new ConcurrentHashMap<>();
  private FakeNode home;
  private FakeNode other;

  @BeforeEach
  void startCells() throws IOException {
    home = following(ofHome);
    other = following(ofOther);
    ofHome.putAll(Map.of('H', welcome("one"), 'A', redirect("two", other)));
    ofOther.put('H', welcome("two"));
  }

  @AfterEach
  void endCells() {
    home.close();
    other.close();
  }

  @Test
  void slotsAreThoseOfTheServer() {
    var names =
        List.of(
            "orders", "orders/", "orders/42", "orders/42/items", "orders/43", "kunci/é", "/a/b");
    assertEquals(
        List.of(494, 598, 350, 350, 456, 298, 860), names.stream().map(Routes::slotOf).toList());
  }

  @Test
  void theNewestRouteReplacesOnlyItsOwnSlotsAndAFullTableForgetsAll() {
    var routes = new Routes<String>();
    routes.learn("orders", 0, 1_023, "a");
    routes.learn("orders/43", 351, 493, "b");
    assertEquals(
        "aba", routes.find("orders/42") + routes.find("orders/43") + routes.find("orders"));
    routes.forget("orders/43", "b");
    assertNull(routes.find("orders/43"));
    for (int i = 0; i < 4_096; i++) {
      assertEquals("a", routes.find("orders"));
      routes.learn("n" + i, 0, 1_023, "b");
    }
    assertNull(routes.find("orders"));
  }

  @Test
  void aRedirectKeepsTheRequestIdAndSparesTheNextCallItsHop() throws Exception {
    var hooked = new AtomicInteger();
    Hooks hooks =
        new Hooks() {
          @Override
          public void onAcquire(String resource, Duration waited, Optional<Throwable> error) {
            hooked.incrementAndGet();
          }
        };
    try (Client client = Client.builder().discover(false).hooks(hooks).connect(home.endpoint())) {
      client.lock("eu/1").ttl(HOUR).acquire().release();
      assertEquals(firstAcquire(home), firstAcquire(other));
      assertEquals(1, hooked.get());
      long asked = home.count("A");
      client.lock("eu/2").ttl(HOUR).acquire().release();
      assertEquals(asked, home.count("A") + home.count("R"));
    }
  }

  @Test
  void redirectsInACirclePauseUseUpTheWaitAndEndAsUnavailable() {
    ofOther.put('A', redirect("one", home));
    try (Client client =
        Client.builder().retryTimeout(Duration.ofMillis(300)).connect(home.endpoint())) {
      var error = assertThrows(KunciException.class, client.lock("r").waitUpTo(HOUR)::acquire);
      assertEquals(ErrorKind.UNAVAILABLE, error.kind());
      assertTrue(home.count("A") < 10);
      assertTrue(other.count("A r 30 35") > 0);
    }
  }

  @Test
  void aRouteToANodeOfAnotherClusterIsNotUsedAndIsForgotten() throws Exception {
    ofOther.put('H', welcome("three"));
    try (Client client = Client.connect(home.endpoint())) {
      assertEquals(
          ErrorKind.UNREACHABLE,
          assertThrows(KunciException.class, client.lock("r")::acquire).kind());
      ofHome.remove('A');
      client.lock("r").acquire().release();
      assertEquals(0, other.count("A"));
    }
  }

  @Test
  void aCancelGoesToTheCellThatMayHaveTheRequest() throws Exception {
    ofOther.putAll(Map.of('A', "", 'C', FakeNode.usual("A")));
    try (Client client = Client.connect(home.endpoint())) {
      var lock = client.lock("r").acquireAsync();
      eventually(() -> other.count("A") > 0);
      lock.cancel(false);
      eventually(() -> other.count("R") > 0);
    }
  }

  @Test
  void aRequestThatComesBackToACellIsNotCancelledThere() throws Exception {
    ofOther.put('A', "E A r code=outcome_unknown applied=unknown");
    try (Client client = Client.builder().retryTimeout(HOUR).connect(home.endpoint())) {
      var lock = client.lock("r").acquireAsync();
      eventually(() -> other.count("A") > 1);
      ofOther.put('A', redirect("one", home));
      eventually(() -> home.count("A") > 1);
      ofOther.remove('A');
      lock.get().release();
    }
    assertEquals(0, other.count("C"));
  }

  /** The first cell would pass the cancel on to the owner, and answer with the caller's grant. */
  @Test
  void aRequestThatAnotherCellHasGrantedIsNotCancelled() throws Exception {
    ofOther.put('A', "E A r code=outcome_unknown applied=unknown");
    try (Client client = Client.builder().retryTimeout(HOUR).connect(home.endpoint())) {
      var lock = client.lock("r").acquireAsync();
      eventually(() -> other.count("A") > 1);
      ofHome.remove('A');
      ofOther.put('C', FakeNode.usual("A"));
      ofOther.put('A', redirect("one", home));
      lock.get().release();
    }
    assertEquals(0, other.count("C") + other.count("R"));
  }

  /** The first cell may have granted the request, and would release that lease with the session. */
  @Test
  void aSessionIsNotEndedAfterItsUnansweredRequestHasGoneToAnotherCell() throws Exception {
    var sessions = Map.of('B', "B B session=a ttl_ms=3600000 age_ms=0 lost=0", 'F', "F F");
    ofHome.putAll(sessions);
    ofOther.putAll(sessions);
    ofOther.put('A', "E A r code=outcome_unknown applied=unknown");
    try (Client client =
        Client.builder().sessions(true).retryTimeout(HOUR).connect(home.endpoint())) {
      var lock = client.lock("r").ttl(HOUR).acquireAsync();
      eventually(() -> other.count("A") > 1);
      ofHome.put('A', FakeNode.usual("A") + " session=a end_age_ms=86400000 lost=0");
      ofOther.put('A', redirect("one", home));
      lock.get().release();
    }
    assertEquals(0, other.count("F") + other.count("C"));
  }

  @Test
  void aHeldLockStaysWithItsCellAndARedirectIsNoLoss() throws Exception {
    ofOther.putAll(Map.of('N', redirect("one", home), 'R', redirect("one", home)));
    try (Client client = Client.connect(home.endpoint())) {
      HeldLock lock = client.lock("r").ttl(HOUR).renewEvery(Duration.ofMillis(100)).acquire();
      eventually(() -> other.count("N") > 1);
      assertEquals(ErrorKind.REFUSED, assertThrows(KunciException.class, lock::release).kind());
      assertTrue(other.count("R") > 1);
      assertEquals(0, home.count("N") + home.count("R"));
    }
  }

  @Test
  void aHomeCellThatBeginsNoSessionStillRedirects() throws Exception {
    ofHome.putAll(Map.of('B', "E B code=no_leader applied=no", 'Q', redirect("two", other)));
    ofOther.put('B', "E B code=not_enabled applied=no");
    try (Client client =
        Client.builder()
            .sessions(true)
            .retryTimeout(Duration.ofMillis(1))
            .connect(home.endpoint())) {
      client.lock("r").ttl(HOUR).acquire().release();
    }
  }

  @Test
  void aHomeCellThatIsRestoredAtItsAddressServesAgain() throws Exception {
    ofHome.remove('A');
    try (Client client = Client.connect(home.endpoint())) {
      ofHome.put('H', welcome("restored"));
      home.sockets.forEach(Loop::closeQuietly);
      client.status("r");
      client.lock("r").acquire().release();
    }
  }

  @Test
  void aReplacedCellLosesItsRoutesAndIsConnectedOnlyForACall() throws Exception {
    ofOther.put('H', welcome("eu-1"));
    ofHome.put('A', redirect("eu-1", other));
    try (FakeNode restored = following(Map.of('H', welcome("eu-2")));
        Client client = Client.connect(home.endpoint())) {
      for (String cluster : List.of("root-2", "root-3")) {
        ofHome.put('H', welcome(cluster));
        home.sockets.forEach(Loop::closeQuietly);
        eventually(() -> isAnswered(client));
      }
      HeldLock lock = client.lock("a/1").ttl(HOUR).acquire();
      ofOther.put('H', welcome("stranger"));
      other.sockets.forEach(Loop::closeQuietly);
      ofHome.put('A', redirect("eu-2", restored));
      client.lock("b/1").ttl(HOUR).acquire().release();

      // A broken connection is tried every 3 s. The first pauses may still see an earlier try.
      long before = -1;
      for (int pauses = 0; before != home.count("H") + other.count("H"); pauses++) {
        assertTrue(pauses < 8, "the client goes on connecting to replaced cells");
        before = home.count("H") + other.count("H");
        Thread.sleep(3_500);
      }
      client.lock("a/2").ttl(HOUR).acquire().release();

      // A late redirect to the old cluster leaves the routes to the new one alone.
      ofHome.put('A', redirect("eu-1", other));
      assertThrows(KunciException.class, client.lock("c/1")::acquire);
      client.lock("b/2").ttl(HOUR).acquire().release();
      ofOther.put('H', welcome("eu-1"));
      lock.release();
    }
  }

  private static boolean isAnswered(Client client) {
    try {
      client.status("r");
      return true;
    } catch (KunciException unreachable) {
      return false;
    }
  }

  private static FakeNode following(Map<Character, String> answers) throws IOException {
    return new FakeNode(
        line -> {
          String answer = answers.getOrDefault(line.charAt(0), FakeNode.usual(line));
          return answer.isEmpty() ? null : answer.replace("OP", line.substring(0, 1));
        });
  }

  private static String welcome(String cluster) {
    return "W H version=3 federation=f cluster=" + cluster;
  }

  /** The clusters eu-1 and eu-2 are the cell eu before and after a restore. */
  private static String redirect(String cluster, FakeNode node) {
    return "E OP r code=other_cluster applied=no reason=wrong_cell slots=0-1023 cluster="
        + cluster
        + " cell="
        + cluster.split("-")[0]
        + " members="
        + node.endpoint();
  }

  private static String firstAcquire(FakeNode node) {
    return node.heard.stream().filter(line -> line.startsWith("A")).findFirst().orElseThrow();
  }
}
