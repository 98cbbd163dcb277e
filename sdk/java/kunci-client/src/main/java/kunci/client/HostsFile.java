package kunci.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.BufferedReader;
import java.io.File;
import java.io.FileReader;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.regex.Pattern;

/** Finds a name in {@code /etc/hosts}, or in the file that the JVM uses in its place. It blocks. */
final class HostsFile {
  /** Anything else would be looked up as a name. */
  private static final Pattern ADDRESS =
      Pattern.compile("\\d{1,3}(\\.\\d{1,3}){3}|\\p{XDigit}*:.*");

  private HostsFile() {}

  /** Returns no address if the file can't be read. */
  static List<InetAddress> find(String name) {
    // On Windows, any user could make a file with this path.
    String ofSystem = File.separatorChar == '/' ? "/etc/hosts" : null;
    String file = System.getProperty("jdk.net.hosts.file", ofSystem);
    if (file == null) {
      return List.of();
    }
    List<InetAddress> found = new ArrayList<>();
    try (var lines = new BufferedReader(new FileReader(file, ISO_8859_1))) {
      for (String line = lines.readLine(); line != null; line = lines.readLine()) {
        String[] words = line.split("#", 2)[0].strip().split("\\s+");
        if (Arrays.stream(words).skip(1).anyMatch(name::equalsIgnoreCase)) {
          found.addAll(parse(words[0]));
        }
      }
      return found;
    } catch (IOException unreadable) {
      return List.of();
    }
  }

  private static List<InetAddress> parse(String address) {
    try {
      return ADDRESS.matcher(address).matches()
          ? List.of(InetAddress.getByName(address))
          : List.of();
    } catch (UnknownHostException malformed) {
      return List.of();
    }
  }
}
