import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.IOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.LockState;

/** The work of a holder, and its reports. On Linux, {@link System#nanoTime} is CLOCK_MONOTONIC. */
final class Work {
  private final Command command;
  private final boolean isStubborn;
  private boolean hasStarted;
  private boolean hasCrashed;

  Work(Command command) {
    this.command = command;
    isStubborn = command.find("stubborn").filter("true"::equals).isPresent();
  }

  static void report(String word, String detail) {
    report(word, System.nanoTime(), detail);
  }

  boolean hasStarted() {
    return hasStarted;
  }

  void run(Client client, HeldLock lock) throws IOException {
    hasStarted = true;
    report("started", Long.toString(lock.token()));
    lock.onLost(loss -> report("told", Driver.word(loss)));
    Process child = command.has("child") ? startChild() : null;
    String end = loop(client, lock);
    if (child != null) {
      child.destroyForcibly().onExit().join();
    }
    report("stopped", end);
  }

  private String loop(Client client, HeldLock lock) {
    boolean isCancelled = false;
    while (true) {
      long now = System.nanoTime();
      if (!isStubborn && (isCancelled || lock.state() == LockState.LOST)) {
        return "cancelled";
      }
      report("working", now, "");
      if (exists("finish")) {
        return "finished";
      }
      if (!hasCrashed && exists("crash")) {
        hasCrashed = true;
        Driver.THREADS.submit(() -> crash(client));
      }
      try {
        Thread.sleep(50);
      } catch (InterruptedException e) {
        isCancelled = true;
      }
    }
  }

  /** {@code Thread.stop} stands for an OutOfMemoryError in the loop. It needs a JDK before 20. */
  @SuppressWarnings({"deprecation", "removal"})
  private Void crash(Client client) throws InterruptedException {
    Thread loop =
        Thread.getAllStackTraces().keySet().stream()
            .filter(thread -> thread.getName().equals("kunci-io"))
            .findAny()
            .orElseThrow();
    loop.stop();
    report("crashed", "");
    try {
      client.lock(command.text("key") + "/other").waitUpTo(Duration.ofSeconds(2)).run(lock -> {});
      return null;
    } finally {
      report("answered", "");
    }
  }

  private Process startChild() throws IOException {
    return new ProcessBuilder("sh", "-c", command.text("child"))
        .inheritIO()
        .redirectInput(Redirect.from(new File("/dev/null")))
        .start();
  }

  private boolean exists(String field) {
    return command.find(field).map(Path::of).filter(Files::exists).isPresent();
  }

  private static void report(String word, long time, String detail) {
    Driver.OUT.writeBytes(((word + " " + time + " " + detail).strip() + "\n").getBytes(UTF_8));
  }
}
