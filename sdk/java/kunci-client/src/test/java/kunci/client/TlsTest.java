package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.X509Certificate;
import java.util.List;
import java.util.stream.Stream;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLServerSocket;
import javax.net.ssl.SSLSocket;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests TLS with the files of {@code kunci cert}. The conformance scenario uses real nodes. */
class TlsTest {
  @TempDir static Path directory;

  @BeforeAll
  static void makeCertificates() throws Exception {
    for (String arguments :
        List.of("ca", "node 1 --host 127.0.0.1", "node 2 --host other.example", "client me")) {
      var command = new ProcessBuilder(System.getenv().getOrDefault("KUNCI_BIN", "kunci"), "cert");
      command.command().addAll(List.of(arguments.split(" ")));
      assertEquals(0, command.directory(directory.toFile()).start().waitFor());
    }
  }

  @Test
  void manyRecordsAndUpdatesOfKeysLoseNoAnswer() throws Exception {
    try (FakeNode node = node("node-1", "TLSv1.3");
        Client client = trusting().connect(node.endpoint())) {
      FakeNode.eventually(() -> node.count("H") >= 2);
      for (Socket socket : node.sockets) {
        assertEquals("kunci/1", ((SSLSocket) socket).getApplicationProtocol());
        ((SSLSocket) socket).startHandshake();
      }
      for (var status :
          Stream.generate(() -> client.statusAsync("%".repeat(256))).limit(100).toList()) {
        assertFalse(status.get().isHeld());
      }
    }
  }

  @Test
  void aCertificateForAnotherHostGetsNoAccessToken() throws Exception {
    try (FakeNode node = node("node-2", "TLSv1.3")) {
      assertThrows(
          KunciException.class, () -> trusting().accessToken("secret").connect(node.endpoint()));
      assertTrue(node.heard.isEmpty());
    }
  }

  @Test
  void anOlderTlsIsRefused() throws Exception {
    try (FakeNode node = node("node-1", "TLSv1.2")) {
      assertThrows(KunciException.class, () -> trusting().connect(node.endpoint()));
    }
  }

  @Test
  void theKeyOfAnotherCertificateIsRefused() {
    Client.Builder mixed =
        trusting().certificate(directory.resolve("client-me.pem"), directory.resolve("node-1.key"));
    assertTrue(
        OptionsTest.invalid(() -> mixed.build("127.0.0.1:1")).contains("another certificate"));
  }

  @Test
  void aFileThatIsBeingReplacedLeavesTheLastGoodOneInUse() throws Exception {
    Path ca = Files.copy(directory.resolve("ca.pem"), directory.resolve("copy.pem"));
    Tls tls = new Tls(ca, null, null);
    Files.writeString(ca, "-----BEGIN CERT");
    assertTrue(tls.engineFor(new Endpoint("localhost", 1)).getUseClientMode());
    OptionsTest.invalid(() -> new Tls(ca, null, null));
  }

  private static Client.Builder trusting() {
    return Client.builder().ca(directory.resolve("ca.pem"));
  }

  private static FakeNode node(String name, String protocol) throws Exception {
    X509Certificate[] chain = Pem.certificates(directory.resolve(name + ".pem"));
    char[] password = {'x'};
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    store.setKeyEntry(name, Pem.keyOf(chain[0], directory.resolve(name + ".key")), password, chain);
    KeyManagerFactory keys = KeyManagerFactory.getInstance("SunX509");
    keys.init(store, password);
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(keys.getKeyManagers(), null, null);
    var listener = (SSLServerSocket) context.getServerSocketFactory().createServerSocket();
    SSLParameters parameters = listener.getSSLParameters();
    parameters.setProtocols(new String[] {protocol});
    parameters.setApplicationProtocols(new String[] {"kunci/1"});
    listener.setSSLParameters(parameters);
    return new FakeNode(listener, FakeNode::usual);
  }
}
