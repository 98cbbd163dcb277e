package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;
import org.junit.jupiter.api.io.TempDir;

/** A real federation of the cells root, eu and us, with one node each. */
@TestMethodOrder(MethodOrderer.OrderAnnotation.class)
class FederationTest {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final List<Process> nodes = new ArrayList<>();
  private static final List<String> addresses = new ArrayList<>();

  private final List<Client> clients = new ArrayList<>();

  @BeforeAll
  static void startCells(@TempDir Path directory) throws Exception {
    for (int cell = 0; cell < 3; cell++) {
      Path log = directory.resolve("log-" + cell);
      nodes.add(
          kunci("server --listen 127.0.0.1:0 --peer 127.0.0.1:0 --data data-" + cell)
              .directory(directory.toFile())
              .redirectOutput(log.toFile())
              .start());
      Matcher address = Pattern.compile("clients on ([\\d.:]+)[^\\d.:]").matcher("");
      while (!address.reset(Files.readString(log)).find()) {
        assertTrue(nodes.get(cell).isAlive(), Files.readString(log));
        Thread.sleep(10);
      }
      addresses.add(address.group(1));
      try (Client client = Client.builder().build(address.group(1))) {
        client.status("ready");
      }
    }
    cells("join eu " + addresses.get(1), "join us " + addresses.get(2));
    cells("assign eu eu", "assign us us");
    cells("move orders eu --slots 0-399", "move orders us --slots 400-499");
  }

  @AfterAll
  static void endCells() {
    nodes.forEach(node -> node.destroyForcibly().onExit().join());
  }

  @AfterEach
  void closeClients() {
    clients.forEach(Client::close);
  }

  @Test
  void anyAddressServesAnyName() throws Exception {
    var cellOf =
        Map.of("plain", 0, "eu/1", 1, "us/1", 2, "orders/42", 1, "orders/43", 2, "orders/", 0);
    for (int home = 0; home < 3; home++) {
      for (Client client : List.of(at(home), inSessionsAt(home))) {
        Client observer = at(home);
        for (var name : cellOf.entrySet()) {
          HeldLock lock = acquireIn(name.getValue(), client, name.getKey());
          assertEquals(lock.token(), observer.status(name.getKey()).holder().orElseThrow().token());
          lock.release();
        }
      }
    }
  }

  @Test
  void severalLocksAtOnceMustShareACell() throws Exception {
    at(0).locks(List.of("eu/1", "orders/42")).acquire().release();
    var error = assertThrows(KunciException.class, at(0).locks(List.of("eu/1", "us/1"))::acquire);
    assertEquals(Retry.NEVER, error.retry());
    assertTrue(error.getMessage().contains("us/1"), error.getMessage());
  }

  @Test
  void theCellThatOwnsAJobChecksItsTime() {
    var error =
        assertThrows(
            KunciException.class,
            () -> at(0).lock("us/job").checkAtLeast("time", Duration.ofDays(36)));
    assertEquals(Optional.of("out_of_policy"), error.code());
    at(0).lock("us/job").checkAtLeast("time", HOUR);
  }

  @Test
  void aLockIsTransferredAndAdoptedInItsCell() throws Exception {
    at(2).adopt(acquireIn(1, at(0), "eu/1").transfer(NextHolder.of("next"))).release();
  }

  @Test
  void aWaiterLivesThroughADrainAndNoJobIsSkipped() throws Exception {
    // The move waits for a lease with a name that stays, and refuses further ones.
    List<String> names = List.of("eu/1", "orders/42");
    HeldLock holder = at(0).locks(names).ttl(HOUR).acquire();
    Client client =
        connect(Client.builder().retryTimeout(Duration.ofMillis(300)), addresses.get(0));
    cells("move eu us --no-wait");
    var waiter = client.locks(names).ttl(HOUR).acquireAsync();
    try {
      var error =
          assertThrows(KunciException.class, () -> client.locks(names).runOnce(HOUR, lock -> {}));
      assertEquals(Optional.of("not_ready"), error.code());
      long began = Loop.now();
      error =
          assertThrows(
              KunciException.class, client.locks(names).waitUpTo(Duration.ofSeconds(1))::acquire);
      assertEquals(ErrorKind.UNAVAILABLE, error.kind());
      assertTrue(Loop.now() - began >= Nanos.SECOND);
    } finally {
      cells("abort eu");
      holder.release();
      waiter.get().release();
    }
  }

  @Test
  void aStaleRouteIsReplaced() throws Exception {
    Client client = at(1);
    client.status("unused/1");
    cells("move unused us");
    acquireIn(2, client, "unused/1").release();
  }

  @Test
  void aWatchOverCellsBeginsAtTheCursorOfAListOrAnEvent() throws Exception {
    Client client = at(0);
    var locks = List.of(acquireIn(1, client, "orders/42"), acquireIn(2, client, "orders/43"));
    CursorListing listing = client.listWithCursor("orders/");
    assertEquals(2, listing.locks().size());
    String cursor = listing.cursor();
    for (HeldLock lock : locks) {
      Watch fromNow = client.watch("orders/");
      lock.release();
      for (Event event : List.of(fromNow.next(), client.watch("orders/", cursor).next())) {
        assertEquals(
            "released " + lock.resource(), event.kind() + " " + event.resource().orElseThrow());
        cursor = event.cursor();
      }
    }
    var error = assertThrows(KunciException.class, () -> client.watch("orders/", 1));
    assertEquals(Optional.of("other_cluster"), error.code());
    error = assertThrows(KunciException.class, () -> client.watch("orders/", ""));
    assertEquals(ErrorKind.INVALID, error.kind());
  }

  @Test
  @Order(Integer.MAX_VALUE)
  void otherCellsServeAndRenewWhenTheHomeCellIsDead() throws Exception {
    Duration ttl = Duration.ofSeconds(5);
    // Its home is the cell that answers first, so that one is killed.
    Client ofBoth = connect(Client.builder(), addresses.get(1), addresses.get(2));
    int home = homeOf(ofBoth).equals(homeOf(at(1))) ? 1 : 2;
    String dead = home == 1 ? "eu/" : "us/";
    String alive = home == 1 ? "us/" : "eu/";
    List<Client> users = List.of(at(home), inSessionsAt(home), ofBoth);
    List<HeldLock> locks = new ArrayList<>();
    for (Client client : users.subList(0, 2)) {
      locks.add(client.lock(alive + locks.size()).ttl(ttl).renewEvery(ttl.dividedBy(10)).acquire());
    }
    nodes.get(home).destroyForcibly().waitFor();
    Thread.sleep(ttl.toMillis());
    for (Client client : users) {
      acquireIn(0, client, "plain").release();
      assertEquals(locks.size(), client.list(alive).locks().size());
      assertEquals(
          ErrorKind.UNREACHABLE,
          assertThrows(KunciException.class, client.lock(dead)::tryAcquire).kind());
    }
    locks.forEach(HeldLock::release);
  }

  private Client at(int home) {
    return connect(Client.builder().retryTimeout(HOUR), addresses.get(home));
  }

  private Client inSessionsAt(int home) {
    return connect(Client.builder().retryTimeout(HOUR).sessions(true), addresses.get(home));
  }

  private Client connect(Client.Builder builder, String... endpoints) {
    Client client = builder.connect(endpoints);
    clients.add(client);
    return client;
  }

  private static String homeOf(Client client) throws Exception {
    Core core = client.core;
    return core.<String>submit(id -> id.complete(core.cells.home.links.view.cluster())).get();
  }

  private static HeldLock acquireIn(int cell, Client client, String resource)
      throws InterruptedException {
    HeldLock lock = client.lock(resource).ttl(HOUR).acquire();
    assertEquals(cell, lock.token() % 64);
    return lock;
  }

  private static void cells(String... commands) throws Exception {
    for (String words : commands) {
      Process process = kunci("cells " + words + " --endpoints " + addresses.get(0)).start();
      String output = new String(process.getInputStream().readAllBytes(), UTF_8);
      assertEquals(0, process.waitFor(), output);
    }
  }

  private static ProcessBuilder kunci(String words) {
    var builder = new ProcessBuilder(System.getenv().getOrDefault("KUNCI_BIN", "kunci"));
    builder.command().addAll(List.of(words.split(" ")));
    builder.environment().keySet().removeIf(name -> name.startsWith("KUNCI_"));
    return builder.redirectErrorStream(true);
  }
}
