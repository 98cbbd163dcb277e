package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** What is refused before anything is sent. */
class OptionsTest {
  private static final String NOBODY = "127.0.0.1:1";

  @Test
  void endpointsAreHostsWithPorts() {
    assertEquals(
        "[a.b:1, [::1]:7400]", Endpoint.parseAll(false, "a.b:1, [::1]:7400,", "a.b:1").toString());
    for (String bad : List.of("", "host", "host:0", "host:65536", "::1:7400", "a b:1")) {
      invalid(() -> Client.connect(bad));
    }
    assertTrue(invalid(() -> Client.connect("http://host:7400/a")).contains("native protocol"));
  }

  @Test
  void anEndpointMayHaveASchemeAndHttpsNeverMeansPlainText() {
    assertEquals("[a:1, b:2]", Endpoint.parseAll(true, "HTTP://a:1, https://b:2/").toString());
    assertTrue(invalid(() -> Client.connect("https://" + NOBODY)).contains("needs TLS"));
  }

  @Test
  void aFileIsReadAsItWasSavedOrRefusedWithTheCause(@TempDir Path directory) throws Exception {
    Path file = Files.writeString(directory.resolve("token"), "\ufeffsecret\r\n");
    assertEquals(new Secret("secret"), AccessToken.inFile(file).current());
    Files.writeString(file, "secret", StandardCharsets.UTF_16);
    assertTrue(invalid(() -> AccessToken.inFile(file)).contains("UTF-16"));
    assertTrue(invalid(() -> Pem.certificates(Path.of("/dev/zero"))).contains("4 MiB"));
  }

  @Test
  void badNamesAndTimesAreRefused() {
    try (Client client = Client.builder().build(NOBODY)) {
      for (String bad :
          List.of("", " a", "a\u00a0", "a\nP", "e\u0301", "\ud83d", "é".repeat(129))) {
        invalid(client.lock(bad)::acquire);
      }
      invalid(client.locks(List.of("a", "b "))::acquire);
      invalid(client.lock("r").lockDelay(Duration.ofSeconds(-1))::acquire);
      invalid(client.lock("r").metadata("é".repeat(513))::acquire);
      invalid(client.lock("r").metadata("\ud83d")::acquire);
      invalid(() -> client.list("\ud83d"));
      invalid(() -> client.watch("", -1));
      invalid(client.lock("r").waitUpTo(Duration.ZERO)::acquire);
      invalid(client.lock("r").renewEvery(Duration.ofSeconds(Long.MAX_VALUE))::acquire);
    }
  }

  @Test
  void kindsOfLocksThatCannotWorkAreRefused() {
    try (Client client = Client.builder().build(NOBODY)) {
      List<String> seventeen = List.of("abcdefghijklmnopq".split(""));
      // Each of these bytes takes three in a line.
      List<String> bulky = IntStream.range(0, 6).mapToObj(i -> i + "%".repeat(255)).toList();
      for (List<String> bad :
          List.of(List.<String>of(), List.of("a", "b", "a"), seventeen, bulky)) {
        invalid(client.locks(bad)::acquire);
      }
      invalid(client.locks(List.of("a", "b")).shared()::acquire);
      invalid(client.lock("r").permits(3, 2)::acquire);
      invalid(client.lock("r").permits(0, 0)::acquire);
      invalid(client.lock("r").permits(1, 1_000_001)::acquire);
      invalid(
          () -> client.adopt(new Transferred(List.of("r"), "x\nP", 1, 1, Duration.ofSeconds(30))));
    }
  }

  @Test
  void severalLocksAreOrderedByBytesAsInTheOtherLibraries() throws Exception {
    try (FakeNode node = new FakeNode(FakeNode::usual);
        Client client = Client.connect(node.endpoint());
        HeldLock locks = client.locks(List.of("🔒", "\uff21", "z")).acquire()) {
      assertEquals(List.of("z", "\uff21", "🔒"), locks.resources());
      assertFalse(locks.toString().contains(FakeNode.LEASE));
    }
  }

  @Test
  void aBadAccessTokenIsNotShown() {
    assertFalse(
        invalid(() -> Client.builder().accessToken("hunter2 x").build(NOBODY)).contains("hunter2"));
  }

  @Test
  void aSecretInThePlaceOfAPathOrAnAddressIsNotShown() {
    Path token = Path.of("kunci_0123456789abcdef_hunter2");
    for (Executable call :
        List.<Executable>of(
            () -> Client.builder().accessTokenFile(token).build(NOBODY),
            () -> Client.builder().ca(Path.of("-----BEGIN hunter2")).build(NOBODY),
            () -> Client.connect("me:hunter2@" + NOBODY))) {
      assertFalse(invalid(call).contains("hunter2"));
    }
  }

  @Test
  void aPathMayBeginWithATildeAndAnAddressEndInASlash() {
    assertEquals("[a:1]", Endpoint.parseAll(false, " a:1/ ").toString());
    assertTrue(
        invalid(() -> Client.builder().ca(Path.of("~/no-such.pem")).build(NOBODY))
            .contains(Path.of(System.getProperty("user.home"), "no-such.pem").toString()));
  }

  @Test
  void aCertificateNeedsAnAuthority() {
    invalid(() -> Client.builder().certificate(Path.of("a"), Path.of("b")).build(NOBODY));
  }

  @Test
  void anErrorHasTheStackOfItsCaller() {
    var error = assertThrows(KunciException.class, () -> Client.connect(NOBODY));
    assertTrue(Arrays.toString(error.getStackTrace()).contains("OptionsTest"));
  }

  static String invalid(Executable call) {
    KunciException error = assertThrows(KunciException.class, call);
    assertEquals(ErrorKind.INVALID, error.kind());
    return error.getMessage();
  }
}
