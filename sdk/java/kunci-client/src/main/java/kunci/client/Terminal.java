package kunci.client;

import java.io.Console;

/** Finds out whether a person may have started this process. */
final class Terminal {
  private Terminal() {}

  /** Whether standard input and output are both a terminal. Java can't ask about only one. */
  static boolean isPresent() {
    Console console = System.console();
    try {
      // JDK 22 to 24 have a console even without a terminal.
      return console != null && (boolean) Console.class.getMethod("isTerminal").invoke(console);
    } catch (ReflectiveOperationException beforeJdk22) {
      return true;
    }
  }
}
