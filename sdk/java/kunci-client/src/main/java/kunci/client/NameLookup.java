package kunci.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Locale;

/**
 * Finds the addresses that a name has now. It blocks.
 *
 * <p>The JVM caches an address for 30 s and a failure for 10 s, and only a setting of the whole
 * process changes that. But the cache's key is the name as it is spelt, while DNS ignores case. So
 * this class goes through the spellings of a name in upper and lower case.
 *
 * <p>It reads the hosts file itself, because musl and {@code jdk.net.hosts.file} do mind the case
 * there. With musl, another spelling would get the address from DNS that the file overrides.
 */
final class NameLookup {
  /** A spelling is used again only after this time, when the JVM has forgotten it. */
  private static final long CACHED_FOR = 31 * Nanos.SECOND;

  /** How long a spelling is used at least. No address is connected to more often. */
  private static final long TURN_MIN = 50 * Nanos.MILLI;

  /** This bounds the entries for one name in a JVM whose cache never forgets. */
  private static final int VARIED_LETTERS_MAX = 12;

  private NameLookup() {}

  static List<InetAddress> addressesOf(String host) throws UnknownHostException {
    List<InetAddress> listed = mayMove(host) ? HostsFile.find(host) : List.of();
    return listed.isEmpty() ? List.of(InetAddress.getAllByName(spellingOf(host, listed))) : listed;
  }

  /** Returns the spelling to give to code that looks the name up itself. */
  static String spellingOf(String host) {
    return mayMove(host) ? spellingOf(host, HostsFile.find(host)) : host;
  }

  /** Returns the spelling for a time. With few letters, each spelling has to last longer. */
  static String spellingAt(String name, long now) {
    char[] spelling = name.toLowerCase(Locale.ROOT).toCharArray();
    long letters = Math.min(name.chars().filter(Character::isLetter).count(), VARIED_LETTERS_MAX);
    long count = 1L << letters;
    long capitals =
        Math.floorMod(Math.floorDiv(now, Math.max(TURN_MIN, CACHED_FOR / (count - 1))), count);
    for (int i = 0; capitals != 0; i++) {
      if (Character.isLetter(spelling[i])) {
        spelling[i] = capitals % 2 == 0 ? spelling[i] : Character.toUpperCase(spelling[i]);
        capitals /= 2;
      }
    }
    return new String(spelling);
  }

  /** A resolver that minds the case gets the name as it was given. */
  private static String spellingOf(String host, List<InetAddress> listed) {
    if (!mayMove(host)) {
      return host;
    }
    String spelling = spellingAt(host, System.nanoTime());
    try {
      InetAddress found = InetAddress.getByName(spelling);
      return listed.isEmpty() || listed.contains(found) ? spelling : host;
    } catch (UnknownHostException e) {
      return host;
    }
  }

  private static boolean mayMove(String host) {
    return !host.contains(":")
        && !host.equalsIgnoreCase("localhost")
        && host.chars().anyMatch(Character::isLetter);
  }
}
