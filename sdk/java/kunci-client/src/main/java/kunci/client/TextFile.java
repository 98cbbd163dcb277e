package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.regex.Pattern;

/** Reads the files with certificates, keys and access tokens. No error shows their content. */
final class TextFile {
  /** A bundle of all public authorities is smaller. */
  private static final int BYTES_MAX = 4 << 20;

  private static final Pattern CONTENT = Pattern.compile("-----BEGIN|^\\s*kunci_[0-9a-f]{16}_");

  private TextFile() {}

  /**
   * Expands {@code ~/}, which no shell has done for a path from a file of settings. It refuses a
   * secret in the place of a path, because the error for a missing file would repeat it.
   */
  static Path locate(String option, Path given) {
    if (given == null) {
      return null;
    }
    if (CONTENT.matcher(given.toString()).find()) {
      throw Errors.invalid(option + " isn't a path: expected the name of a file, not its content");
    }
    if (given.startsWith("~") && given.getNameCount() > 1 && !Files.exists(given)) {
      Path home = given.getFileSystem().getPath(System.getProperty("user.home"));
      return home.resolve(given.subpath(1, given.getNameCount()));
    }
    return given;
  }

  /** Returns the text without byte order marks. */
  static String read(Path file) throws IOException {
    try (InputStream in = Files.newInputStream(file)) {
      byte[] bytes = in.readNBytes(BYTES_MAX + 1);
      if (bytes.length > BYTES_MAX) {
        throw new IOException("it is larger than the limit of 4 MiB");
      }
      // With or without a byte order mark, the second unit is a character of ASCII.
      if (bytes.length >= 4 && (bytes[2] == 0) != (bytes[3] == 0)) {
        throw new IOException("it is UTF-16: save the file as UTF-8");
      }
      return new String(bytes, UTF_8).replace("\ufeff", "");
    }
  }
}
