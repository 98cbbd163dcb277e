import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectUniqueId;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.Stream;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/** What the Java suites share: the server's address, and a main that runs JUnit classes and writes a line for each test. */
public final class Ground implements TestExecutionListener {
  static final String HOST = System.getenv("FOREIGN_HOST");
  static final int PORT = Integer.parseInt(System.getenv("FOREIGN_PORT"));

  private volatile boolean failed;
  /** A test in FOREIGN_RACY_TESTS has a race of its own, and gets three attempts. */
  private final Map<String, Integer> failures = new ConcurrentHashMap<>();
  private final Queue<DiscoverySelector> reruns = new ConcurrentLinkedQueue<>();

  public static void main(String[] arguments) {
    var ground = new Ground();
    ground.run(Stream.of(arguments).map(name -> selectClass(name)).toList());
    while (!ground.reruns.isEmpty()) ground.run(List.of(ground.reruns.remove()));
    System.exit(ground.failed ? 1 : 0);
  }

  private void run(List<? extends DiscoverySelector> tests) {
    var request =
        LauncherDiscoveryRequestBuilder.request()
            .selectors(tests)
            .configurationParameter("junit.jupiter.execution.timeout.default", System.getenv().getOrDefault("FOREIGN_TEST_TIMEOUT", "40s"))
            // Only for classes that ask for it with @Execution. Their tests mostly wait, so there are more threads than processors.
            .configurationParameter("junit.jupiter.execution.parallel.enabled", "true")
            .configurationParameter("junit.jupiter.execution.parallel.config.strategy", "fixed")
            .configurationParameter("junit.jupiter.execution.parallel.config.fixed.parallelism", "12")
            .build();
    LauncherFactory.create().execute(request, this);
  }

  static String fresh(String name) {
    return "foreign:" + name + ":" + UUID.randomUUID();
  }

  /** Waits until a condition holds, or gives up loudly. */
  static void until(String what, Callable<Boolean> holds) throws Exception {
    long end = System.nanoTime() + 20_000_000_000L;
    while (!holds.call()) {
      if (System.nanoTime() > end) throw new AssertionError(what + ": not within 20 s");
      Thread.sleep(20);
    }
  }

  @Override
  public void executionSkipped(TestIdentifier test, String reason) {
    write(test, "skipped", reason);
  }

  @Override
  public void executionFinished(TestIdentifier test, TestExecutionResult result) {
    if (result.getThrowable().isPresent()) {
      result.getThrowable().get().printStackTrace();
      var racy = List.of(System.getenv().getOrDefault("FOREIGN_RACY_TESTS", "").split(" "));
      if (racy.contains(name(test)) && failures.merge(name(test), 1, Integer::sum) < 3) {
        reruns.add(selectUniqueId(test.getUniqueId()));
        return;
      }
      failed = true;
      write(test, "failed", result.getThrowable().get().toString());
    } else if (test.isTest()) {
      write(test, "passed", "");
    }
  }

  /** A test of a nested class, or of a library's class, has that class before its name: several may inherit the same test. */
  private static String name(TestIdentifier test) {
    String name = test.getDisplayName().replace("()", "");
    if (test.getSource().orElse(null) instanceof MethodSource method
        && !method.getClassName().equals(method.getJavaClass().getSimpleName())) {
      return method.getJavaClass().getSimpleName() + "." + name;
    }
    return name;
  }

  private static synchronized void write(TestIdentifier test, String outcome, String detail) {
    String line = "{\"test\": \"%s\", \"outcome\": \"%s\", \"detail\": \"%s\"}%n".formatted(name(test), outcome, detail.replaceAll("[\"\\\\\\p{Cntrl}]", " "));
    System.out.print(line);
    try {
      Files.writeString(Path.of(System.getenv("FOREIGN_RESULTS")), line, StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}
