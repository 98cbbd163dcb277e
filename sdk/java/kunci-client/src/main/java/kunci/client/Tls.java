package kunci.client;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.net.Socket;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.Principal;
import java.security.PrivateKey;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.List;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedKeyManager;

/**
 * The TLS settings of a client. Its files are read for each connection, so certificates can be
 * replaced.
 */
final class Tls {
  private final Path ca;
  private final Path certificate;
  private final Path key;
  private volatile Loaded lastGood;

  /** A context, and all certificates in it, which tell whether the files have changed. */
  record Loaded(SSLContext context, List<X509Certificate> certificates) {}

  /** The certificate and its key are null for a client that shows none. */
  Tls(Path ca, Path certificate, Path key) {
    this.ca = ca;
    this.certificate = certificate;
    this.key = key;
    lastGood = load();
  }

  /** Reads files, so it must not run on the loop. */
  Loaded reload() {
    try {
      lastGood = load();
    } catch (KunciException e) {
      Workers.logger()
          .log(
              Level.WARNING,
              "connecting with the certificates that were read before: " + e.getMessage());
    }
    return lastGood;
  }

  /** Reads files, so it runs on a worker. */
  SSLEngine engineFor(Endpoint node) throws SSLException {
    SSLEngine engine = reload().context().createSSLEngine(node.host(), node.port());
    engine.setUseClientMode(true);
    SSLParameters parameters = engine.getSSLParameters();
    parameters.setProtocols(new String[] {"TLSv1.3"});
    parameters.setApplicationProtocols(new String[] {"kunci/1"});
    parameters.setEndpointIdentificationAlgorithm("HTTPS");
    engine.setSSLParameters(parameters);
    engine.beginHandshake();
    return engine;
  }

  private Loaded load() {
    try {
      KeyStore authorities = KeyStore.getInstance(KeyStore.getDefaultType());
      authorities.load(null, null);
      List<X509Certificate> certificates = new ArrayList<>(List.of(Pem.certificates(ca)));
      for (X509Certificate authority : certificates) {
        authorities.setCertificateEntry("authority-" + authorities.size(), authority);
      }
      TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
      trust.init(authorities);
      KeyManager[] identities = {};
      if (certificate != null) {
        X509Certificate[] chain = Pem.certificates(certificate);
        certificates.addAll(List.of(chain));
        identities = new KeyManager[] {new Identity(chain, Pem.keyOf(chain[0], key))};
      }
      SSLContext context = SSLContext.getInstance("TLSv1.3");
      context.init(identities, trust.getTrustManagers(), null);
      return new Loaded(context, certificates);
    } catch (GeneralSecurityException | IOException e) {
      throw Errors.invalid("set up TLS 1.3: " + Errors.words(e));
    }
  }

  /**
   * Shows the one certificate whichever authorities the node names, so that the node says what is
   * wrong with it.
   */
  private static final class Identity extends X509ExtendedKeyManager {
    private static final String ALIAS = "client";

    private final X509Certificate[] chain;
    private final PrivateKey key;

    Identity(X509Certificate[] chain, PrivateKey key) {
      this.chain = chain;
      this.key = key;
    }

    @Override
    public String chooseEngineClientAlias(String[] types, Principal[] issuers, SSLEngine engine) {
      return chooseClientAlias(types, issuers, null);
    }

    @Override
    public String chooseClientAlias(String[] types, Principal[] issuers, Socket socket) {
      return List.of(types).contains(key.getAlgorithm()) ? ALIAS : null;
    }

    @Override
    public String[] getClientAliases(String type, Principal[] issuers) {
      return new String[] {ALIAS};
    }

    @Override
    public X509Certificate[] getCertificateChain(String alias) {
      return chain.clone();
    }

    @Override
    public PrivateKey getPrivateKey(String alias) {
      return key;
    }

    @Override
    public String chooseServerAlias(String type, Principal[] issuers, Socket socket) {
      return null;
    }

    @Override
    public String[] getServerAliases(String type, Principal[] issuers) {
      return null;
    }
  }
}
