package example;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.Event;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.Watch;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** Tests lists and watches on real nodes with TLS and access tokens. */
class ClusterTest extends WithProcesses {
  private final List<String> addresses = new ArrayList<>();
  private final List<Process> nodes = new ArrayList<>();

  @Test
  void aWatchOutlivesAKilledLeaderAtAMemberThatTheClientHasLearned() throws Exception {
    outlivesLeader("KILL");
  }

  @Test
  void aWatchOutlivesASilentLeader() throws Exception {
    outlivesLeader("STOP");
  }

  @Test
  void aReplacedTokenFileIsReadAgainAndARevokedTokenEndsTheWatch() throws Exception {
    form(1);
    String first = newToken();
    try (Client admin = connect("admin.token");
        Client watcher = connect("own.token");
        Client lister = connect("own.token");
        Watch watch = watcher.watch("r")) {
      String second = newToken();
      outputOf(kunci("access token remove " + first));
      assertEquals(List.of(), lister.list("r").locks());
      assertSeesOneTurn(watch, admin);
      outputOf(kunci("access token remove " + second));
      assertCode("unauthenticated", watch::next);
      assertCode("unauthenticated", () -> lister.list("r"));
    }
  }

  @Test
  void aCertificateForAnotherHostOrOfAnotherAuthorityIsRefused() throws Exception {
    form(1);
    try (Client client = trusting().build(addresses.get(0).replace("127.0.0.1", "localhost"))) {
      String why = assertThrows(KunciException.class, () -> client.list("")).getMessage();
      assertTrue(why.contains("matching localhost"), why);
    }
    try (Client client = connect("admin.token")) {
      client.list("");
      Files.delete(directory.resolve("ca.pem"));
      Files.delete(directory.resolve("ca.key"));
      outputOf(kunci("cert ca"));
      assertEquals(
          ErrorKind.UNREACHABLE, assertThrows(KunciException.class, () -> client.list("")).kind());
    }
  }

  @Test
  void aWatchEndsWhenAnotherClusterTakesTheAddress() throws Exception {
    String address = "127.0.0.1:" + freePort();
    Process first = kunci("test-server --listen " + address);
    first.inputReader().readLine();
    try (Client client = Client.builder().build(address);
        Watch watch = client.watch("r")) {
      first.destroyForcibly().waitFor();
      kunci("test-server --listen " + address);
      assertCode("other_history", watch::next);
    }
  }

  @Test
  void aRevisionThatIsNotKeptAnyMoreIsRefused() throws Exception {
    try (TestServer kunci = TestServer.start()) {
      Client client = kunci.client();
      // Each turn makes 32 events, and the cluster keeps 65,536.
      for (int turn = 0; turn < 2_200; turn++) {
        client.locks(List.of("abcdefghijklmnop".split(""))).acquire().release();
      }
      assertCode("compacted", () -> client.watch("", 1));
    }
  }

  private void outlivesLeader(String signal) throws Exception {
    form(3);
    outputOf(kunci("cluster transfer 1"));
    try (Client client = connect("admin.token");
        Client other =
            trusting()
                .accessTokenFile(directory.resolve("admin.token"))
                .connect(addresses.get(1), addresses.get(2));
        Watch watch = client.watch("r")) {
      assertSeesOneTurn(watch, other);
      signal(nodes.get(0), signal);
      other.list("");
      assertSeesOneTurn(watch, other);
      assertEquals(List.of(), client.list("r").locks());
    }
  }

  private static void assertSeesOneTurn(Watch watch, Client holder) throws Exception {
    long token = holder.lock("r").call(HeldLock::token);
    for (String kind : List.of("granted", "released")) {
      Event event = watch.next();
      assertEquals(kind + token, event.kind() + event.token().orElseThrow());
    }
  }

  private static void assertCode(String code, Executable call) {
    KunciException error = assertThrows(KunciException.class, call);
    assertEquals(Optional.of(code), error.code(), error.getMessage());
  }

  private void form(int count) throws Exception {
    outputOf(kunci("cert ca"));
    outputOf(kunci("cert node 1 --host 127.0.0.1"));
    for (int i = 0; i < count; i++) {
      addresses.add("127.0.0.1:" + freePort());
      nodes.add(
          kunci(
              "server --wait-for-cluster --tls-cert node-1.pem --tls-key node-1.key"
                  + " --data %s --listen %s --peer 127.0.0.1:%s"
                      .formatted(i, addresses.get(i), freePort())));
    }
    variables.putAll(
        Map.of("KUNCI_ENDPOINTS", String.join(",", addresses), "KUNCI_CA_FILE", "ca.pem"));
    outputOf(kunci("cluster form --retry-timeout 60s --admin-token-file admin.token"));
    variables.put("KUNCI_ACCESS_TOKEN_FILE", "admin.token");
  }

  /** Replaces the token in own.token, and returns the new one's id. */
  private String newToken() throws Exception {
    outputOf(kunci("access token new admin --file own.token"));
    return Files.readString(directory.resolve("own.token")).split("_")[1];
  }

  private Client.Builder trusting() {
    return Client.builder().ca(directory.resolve("ca.pem")).retryTimeout(Duration.ofMinutes(1));
  }

  private Client connect(String tokenFile) {
    return trusting().accessTokenFile(directory.resolve(tokenFile)).connect(addresses.get(0));
  }
}
