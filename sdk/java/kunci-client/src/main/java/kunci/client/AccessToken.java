package kunci.client;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;

/** The access token that a client sends, and the file in which a newer one may be. */
final class AccessToken {
  /** No token is longer, so a file that was named by mistake isn't sent to a server. */
  private static final int BYTES_MAX = 1_024;

  private final Path file;
  private volatile Secret current;

  private AccessToken(Path file, Secret current) {
    this.file = file;
    this.current = current;
  }

  static AccessToken none() {
    return new AccessToken(null, null);
  }

  static AccessToken given(String text) {
    return new AccessToken(null, check("the access token", text));
  }

  static AccessToken inFile(Path file) {
    return new AccessToken(file, read(file));
  }

  /** Returns the token to show, or null. */
  Secret current() {
    return current;
  }

  /**
   * Returns whether there is another token than the refused one. It reads the file, so it runs on a
   * worker.
   */
  boolean hasReplaced(Secret refused) {
    if (file == null) {
      return false;
    }
    try {
      current = read(file);
    } catch (KunciException e) {
      Workers.logger()
          .log(
              Level.WARNING,
              "the access token was refused, and there is no newer one: " + e.getMessage());
    }
    return !current.equals(refused);
  }

  private static Secret read(Path file) {
    try {
      return check("the access token in " + file, TextFile.read(file));
    } catch (IOException e) {
      throw Errors.invalid("read the access token in " + file + ": " + e);
    }
  }

  private static Secret check(String what, String text) {
    String token = text.strip();
    if (token.length() > BYTES_MAX || !token.matches("[!-~]+")) {
      throw Errors.invalid(
          what + " is malformed: expected a single word, as `kunci access token new` prints it");
    }
    return new Secret(token);
  }
}
