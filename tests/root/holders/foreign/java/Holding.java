import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.function.Predicate;

/** The fields, work and reports of a holder. */
final class Holding {
  static final String KEY = System.getenv("key");
  static final String ENDPOINTS = System.getenv("endpoints");
  static final Optional<Integer> TTL = Optional.ofNullable(System.getenv("ttl")).map(Integer::valueOf);

  private static volatile boolean isLost;

  static {
    System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "off");
  }

  private Holding() {}

  static String password() throws IOException {
    String file = System.getenv("token_file");
    return file == null ? null : Files.readString(Path.of(file)).strip();
  }

  static void lose(Object reason) {
    report("told", reason);
    isLost = true;
  }

  /** Acquires until that succeeds, or fails with an error that isn't passing. Then works and releases. */
  static void hold(Callable<AutoCloseable> acquire, Predicate<Exception> isPassing) throws IOException {
    try {
      AutoCloseable lock = acquired(acquire, isPassing);
      boolean isFinished = work();
      lock.close();
      report("ended", isFinished ? "ok" : "error lost");
    } catch (Exception e) {
      report("ended", "error " + e);
    }
    System.in.readAllBytes();
    System.exit(0);
  }

  private static AutoCloseable acquired(Callable<AutoCloseable> acquire, Predicate<Exception> isPassing) throws Exception {
    while (true) {
      report("asking", "");
      try {
        return acquire.call();
      } catch (Exception e) {
        if (!isPassing.test(e)) {
          throw e;
        }
      }
      Thread.sleep(250);
    }
  }

  private static boolean work() throws IOException, InterruptedException {
    report("started", "");
    String command = System.getenv("child");
    Process child = command == null ? null : new ProcessBuilder("sh", "-c", command).inheritIO().start();
    boolean isFinished = false;
    while (!isFinished && (!isLost || System.getenv("stubborn") != null)) {
      report("working", "");
      Thread.sleep(50);
      isFinished = Files.exists(Path.of(System.getenv("finish")));
    }
    if (child != null) {
      child.destroyForcibly().waitFor();
    }
    report("stopped", isFinished ? "finished" : "cancelled");
    return isFinished;
  }

  static void report(String word, Object detail) {
    System.out.print(word + " " + System.nanoTime() + " " + detail + "\n");
  }
}
