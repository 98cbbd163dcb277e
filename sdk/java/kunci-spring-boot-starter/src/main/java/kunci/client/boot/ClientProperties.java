package kunci.client.boot;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import kunci.client.Client;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The options of the client. Null or empty means unset.
 *
 * <p>They are under {@code kunci.client}. Directly under {@code kunci}, Spring would bind {@code
 * KUNCI_ACCESS_TOKEN} here, and send it to the cluster that the properties name.
 *
 * @param endpoints Nodes as host:port. Without them, the KUNCI_* variables are read.
 * @param owner Name under which others see the locks.
 * @param caFile PEM file of the cluster's authority, which turns TLS on.
 * @param certFile PEM file of the client certificate.
 * @param keyFile PEM file of that certificate's key.
 * @param accessTokenFile File with the access token, which may be replaced at any time.
 * @param accessToken Access token, if no file is named.
 * @param bestEffort Whether to take locks on a cluster that may grant one twice.
 * @param sessions Whether one request renews many locks.
 * @param discover Whether to connect to the cluster's other members too.
 * @param retryTimeout How long an acquire is retried while the cluster is unavailable.
 */
record ClientProperties(
    @DefaultValue List<String> endpoints,
    String owner,
    String caFile,
    String certFile,
    String keyFile,
    String accessTokenFile,
    String accessToken,
    Boolean bestEffort,
    Boolean sessions,
    Boolean discover,
    Duration retryTimeout) {
  Client.Builder builder() {
    if (given(certFile).isPresent() != given(keyFile).isPresent()) {
      throw new IllegalArgumentException(
          "only one of kunci.client.cert-file and kunci.client.key-file is set: set both");
    }
    Client.Builder builder = Client.builder();
    given(owner).ifPresent(builder::owner);
    given(caFile).map(Path::of).ifPresent(builder::ca);
    given(certFile).ifPresent(file -> builder.certificate(Path.of(file), Path.of(keyFile)));
    given(accessToken).ifPresent(builder::accessToken);
    given(accessTokenFile).map(Path::of).ifPresent(builder::accessTokenFile);
    given(bestEffort).ifPresent(builder::bestEffort);
    given(sessions).ifPresent(builder::sessions);
    given(discover).ifPresent(builder::discover);
    given(retryTimeout).ifPresent(builder::retryTimeout);
    return builder;
  }

  /** Leaves the access token out. */
  @Override
  public String toString() {
    return "ClientProperties[endpoints=" + endpoints + "]";
  }

  private static <T> Optional<T> given(T value) {
    return Optional.ofNullable(value).filter(set -> !set.equals(""));
  }
}
