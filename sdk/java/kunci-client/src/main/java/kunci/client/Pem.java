package kunci.client;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.Signature;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.regex.Pattern;

/** Reads certificates and keys from PEM files. Its errors never show a file's content. */
final class Pem {
  private Pem() {}

  static X509Certificate[] certificates(Path file) {
    try {
      CertificateFactory factory = CertificateFactory.getInstance("X.509");
      List<X509Certificate> found = new ArrayList<>();
      for (byte[] block :
          blocks(file, "CERTIFICATE", "expected a file as `kunci cert` writes it")) {
        found.add((X509Certificate) factory.generateCertificate(new ByteArrayInputStream(block)));
      }
      return found.toArray(X509Certificate[]::new);
    } catch (CertificateException e) {
      throw Errors.invalid("read a certificate in " + file + ": " + Errors.words(e));
    }
  }

  /**
   * Reads a key and checks that it is the certificate's, since two files aren't replaced at one
   * moment.
   */
  static PrivateKey keyOf(X509Certificate certificate, Path file) {
    byte[] block =
        blocks(file, "PRIVATE KEY", "convert other forms with `openssl pkcs8 -topk8 -nocrypt`")
            .get(0);
    String algorithm = certificate.getPublicKey().getAlgorithm();
    try {
      PrivateKey key =
          KeyFactory.getInstance(algorithm).generatePrivate(new PKCS8EncodedKeySpec(block));
      Signature signature =
          Signature.getInstance(
              switch (algorithm) {
                case "EC" -> "SHA256withECDSA";
                case "RSA" -> "SHA256withRSA";
                default -> algorithm;
              });
      signature.initSign(key);
      signature.update(certificate.getEncoded());
      byte[] signed = signature.sign();
      signature.initVerify(certificate.getPublicKey());
      signature.update(certificate.getEncoded());
      if (!signature.verify(signed)) {
        throw Errors.invalid(
            "the key in "
                + file
                + " belongs to another certificate: name the two files of one pair");
      }
      return key;
    } catch (GeneralSecurityException e) {
      throw Errors.invalid(
          "the key in "
              + file
              + " can't be used: expected the certificate's "
              + algorithm
              + " key");
    }
  }

  private static List<byte[]> blocks(Path file, String label, String advice) {
    Pattern block =
        Pattern.compile("-----BEGIN " + label + "-----([^-]*)-----END " + label + "-----");
    try {
      List<byte[]> found =
          block
              .matcher(TextFile.read(file))
              .results()
              .map(match -> Base64.getMimeDecoder().decode(match.group(1)))
              .toList();
      if (found.isEmpty()) {
        throw Errors.invalid(file + " has no block BEGIN " + label + ": " + advice);
      }
      return found;
    } catch (IOException | IllegalArgumentException e) {
      throw Errors.invalid("read " + file + ": " + e);
    }
  }
}
