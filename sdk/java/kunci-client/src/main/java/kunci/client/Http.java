package kunci.client;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.cert.X509Certificate;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicReference;
import javax.net.ssl.SSLParameters;

/** Sends single requests with the JDK's HTTP client and this client's TLS settings. It blocks. */
final class Http {
  /** This includes the first TLS handshake of a JVM, which is slow. */
  private static final Duration HEAD_WITHIN = Duration.ofSeconds(8);

  /** Null without TLS. */
  private final Tls tls;

  private final AtomicReference<Current> current = new AtomicReference<>();

  private record Current(HttpClient client, List<X509Certificate> certificates) {}

  Http(Tls tls) {
    this.tls = tls;
  }

  /** The token and the cluster may be null. The caller closes the body. */
  HttpResponse<HttpBody> get(Endpoint node, String target, Secret token, String cluster)
      throws IOException, InterruptedException {
    HttpRequest.Builder request = HttpRequest.newBuilder().timeout(HEAD_WITHIN);
    if (token != null) {
      request.header("Authorization", "Bearer " + token.reveal());
    }
    var body = new HttpBody();
    try {
      if (cluster != null) {
        request.header("Kunci-Cluster", cluster);
      }
      var spelt = new Endpoint(NameLookup.spellingOf(node.host()), node.port());
      request.uri(URI.create((tls == null ? "http://" : "https://") + spelt + target));
      return client().send(request.build(), head -> body);
    } catch (IllegalArgumentException e) {
      throw new IOException(
          "the JDK's HTTP client refuses the address, so use an IP address: " + e.getMessage(), e);
    } catch (IOException | InterruptedException e) {
      body.close();
      throw e;
    }
  }

  /** An HTTP client keeps its TLS context, so replaced certificates need a new one. */
  private HttpClient client() {
    HttpClient.Builder builder =
        HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1)
            .proxy(HttpClient.Builder.NO_PROXY)
            .followRedirects(HttpClient.Redirect.NEVER);
    List<X509Certificate> certificates = tls == null ? List.of() : secure(builder);
    return current.updateAndGet(
            known ->
                known != null && known.certificates.equals(certificates)
                    ? known
                    : new Current(builder.build(), certificates))
        .client;
  }

  private List<X509Certificate> secure(HttpClient.Builder builder) {
    Tls.Loaded loaded = tls.reload();
    builder
        .sslContext(loaded.context())
        .sslParameters(new SSLParameters(null, new String[] {"TLSv1.3"}));
    return loaded.certificates();
  }
}
