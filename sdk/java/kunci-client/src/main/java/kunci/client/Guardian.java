package kunci.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.util.Optional;

/** Finds out whether this process runs under {@code kunci guard}. */
final class Guardian {
  /** Ends a walk that reused process ids have turned into a cycle. */
  private static final int ANCESTORS_MAX = 4_096;

  /** The numbers of fields in {@code /proc/<pid>/stat}, as proc(5) counts them. */
  private static final int PARENT = 4;

  private static final int START_TIME = 22;

  private Guardian() {}

  /**
   * Returns the guard of {@code KUNCI_GUARD} if that guardian is an ancestor. An environment may be
   * copied, and a guardian that doesn't wait for this process would end its sessions too early.
   */
  static Optional<Secret> guard() {
    String variable = System.getenv("KUNCI_GUARD");
    String[] parts = variable == null ? new String[0] : variable.split("\\.", -1);
    return parts.length == 3 && Names.isLeaseId(parts[2]) && isAncestor(parts[0], parts[1])
        ? Optional.of(new Secret(parts[2]))
        : Optional.empty();
  }

  private static boolean isAncestor(String pid, String startTime) {
    try {
      String ancestor = field("self", PARENT);
      for (int i = 0; i < ANCESTORS_MAX && !ancestor.equals("0"); i++) {
        if (ancestor.equals(pid)) {
          return field(ancestor, START_TIME).equals(startTime);
        }
        ancestor = field(ancestor, PARENT);
      }
      return false;
    } catch (IOException unknown) {
      return false;
    }
  }

  private static String field(String pid, int number) throws IOException {
    try (InputStream file = new FileInputStream("/proc/" + pid + "/stat")) {
      String stat = new String(file.readAllBytes(), ISO_8859_1);
      // The second field is the program's name, which may have spaces and parentheses.
      String[] fromThird = stat.substring(stat.lastIndexOf(')') + 1).strip().split(" ");
      if (number - 3 >= fromThird.length) {
        throw new IOException("the status of process " + pid + " has no field " + number);
      }
      return fromThird[number - 3];
    }
  }
}
