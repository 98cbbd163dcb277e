package kunci.client;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.security.SecureRandom;
import java.text.Normalizer;
import java.util.Arrays;
import java.util.Base64;
import java.util.Comparator;
import java.util.List;

/** The rules for resources, owners, callers and ids. A name is refused, never rewritten. */
final class Names {
  /** The order of several locks. {@link String#compareTo} differs from it beyond U+FFFF. */
  static final Comparator<String> BY_BYTES =
      Comparator.comparing(name -> name.getBytes(UTF_8), Arrays::compareUnsigned);

  private static final int METADATA_BYTES_MAX = 1_024;
  static final int RESOURCES_MAX = 16;
  static final int POOL_MAX = 256;
  private static final int LEASE_ID_LENGTH = 22;
  private static final SecureRandom RANDOM = new SecureRandom();

  private Names() {}

  static String resource(String text) {
    return check("resource name", text, 256);
  }

  /** Checks the resources of one lock, and returns them in the order of their bytes. */
  static List<String> resources(List<String> texts, int most) {
    if (texts.isEmpty() || texts.size() > most) {
      throw Errors.invalid(
          "found " + texts.size() + " resources for one lock: expected 1 to " + most);
    }
    for (int i = 0; i < texts.size(); i++) {
      String name = resource(texts.get(i));
      if (texts.indexOf(name) < i) {
        throw Errors.invalid("the resource " + name + " is named twice: name each once");
      }
    }
    return texts.size() == 1 ? texts : texts.stream().sorted(BY_BYTES).toList();
  }

  static boolean isLeaseId(String text) {
    for (int at = 0; at < text.length(); at++) {
      char c = text.charAt(at);
      if (c > 'z' || !(Character.isLetterOrDigit(c) || c == '_' || c == '-')) {
        return false;
      }
    }
    return text.length() == LEASE_ID_LENGTH;
  }

  static String caller(String text) {
    return check("caller", text, 128);
  }

  static String owner(String text) {
    return check("owner", text, 128);
  }

  static String requestId(String text) {
    return check("request id", text, 128);
  }

  static String metadata(String text) {
    return checkText("metadata", text, METADATA_BYTES_MAX);
  }

  static String prefix(String text) {
    return checkText("the prefix", text, 256);
  }

  /** A server reads any white space between two fields as one space, so only one is sent. */
  static String cron(String text) {
    return check("cron", text.strip().replaceAll("\\s+", " "), 256);
  }

  static String zone(String text) {
    return check("tz", text, 64);
  }

  static String freshRequestId() {
    byte[] bits = new byte[16];
    RANDOM.nextBytes(bits);
    return Base64.getUrlEncoder().withoutPadding().encodeToString(bits);
  }

  static String defaultOwner() {
    String host = hostName().replaceAll("[^!-~]", "");
    return (host.isEmpty() ? "unnamed" : host.substring(0, Math.min(host.length(), 100)))
        + "-"
        + ProcessHandle.current().pid();
  }

  /** Avoids {@code InetAddress.getLocalHost}, which waits for a name server. */
  private static String hostName() {
    try (InputStream file = new FileInputStream("/proc/sys/kernel/hostname")) {
      return new String(file.readNBytes(256), US_ASCII);
    } catch (IOException notLinux) {
      return System.getenv()
          .getOrDefault("HOSTNAME", System.getenv().getOrDefault("COMPUTERNAME", ""));
    }
  }

  /** Checks text that may be empty, and may have any character. */
  private static String checkText(String what, String text, int bytesMax) {
    if (text.isEmpty()) {
      return text;
    }
    int bytes = text.getBytes(UTF_8).length;
    if (bytes > bytesMax) {
      throw Errors.invalid(what + " has " + bytes + " bytes: expected at most " + bytesMax);
    }
    if (!UTF_8.newEncoder().canEncode(text)) {
      throw Errors.invalid(what + " has half a surrogate pair: remove it");
    }
    return text;
  }

  private static String check(String what, String text, int bytesMax) {
    int bytes = text.getBytes(UTF_8).length;
    if (bytes == 0 || bytes > bytesMax) {
      throw Errors.invalid(what + " has " + bytes + " bytes: expected 1 to " + bytesMax);
    }
    for (int at = 0; at < text.length(); at = text.offsetByCodePoints(at, 1)) {
      int type = Character.getType(text.codePointAt(at));
      if (type == Character.CONTROL || type == Character.SURROGATE) {
        String found = type == Character.CONTROL ? "a control character" : "half a surrogate pair";
        throw Errors.invalid(what + " has " + found + " at index " + at + ": remove it");
      }
    }
    if (Character.isSpaceChar(text.charAt(0))
        || Character.isSpaceChar(text.charAt(text.length() - 1))) {
      throw Errors.invalid(what + " begins or ends with white space: remove it");
    }
    boolean isAscii = bytes == text.length();
    if (!isAscii && !Normalizer.isNormalized(text, Normalizer.Form.NFC)) {
      throw Errors.invalid(
          what + " isn't in Unicode's form NFC: convert it with java.text.Normalizer");
    }
    return text;
  }
}
