import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.jar.JarFile;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import kunci.client.Client;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.Loss;
import kunci.client.boot.KunciAutoConfiguration;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import kunci.client.shedlock.KunciLockProvider;
import kunci.client.spring.KunciLockRegistry;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Whole programs, each in a JVM of its own with the installed jars. */
@ExtendWith(KunciExtension.class)
class ProgramsTest {
  private static final Path JDK = Path.of(System.getProperty("java.home"));

  private final TestServer kunci;
  private Process program;
  @TempDir Path directory;

  ProgramsTest(TestServer kunci) {
    this.kunci = kunci;
  }

  @AfterEach
  void endProgram() {
    if (program != null) {
      program.destroyForcibly();
    }
  }

  @Test
  void theFirstExampleRunsAsWrittenAndNeedsOnlyTheBaseModule() throws Exception {
    start(JDK, "--limit-modules=java.base", "FirstLock");
    assertEnds(0);
    assertTrue(program.inputReader().readLine().matches("fencing token \\d+"));
  }

  @Test
  void eachJarHasItsSourcesBesideIt() throws Exception {
    for (Class<?> type :
        List.of(
            Client.class,
            TestServer.class,
            KunciLockProvider.class,
            KunciLockRegistry.class,
            KunciAutoConfiguration.class)) {
      String jar = type.getProtectionDomain().getCodeSource().getLocation().toURI().getPath();
      String entry = type.getName().replace('.', '/');
      try (var sources = new JarFile(jar.replaceFirst("\\.jar$", "-sources.jar"))) {
        assertNotNull(sources.getEntry(entry + ".java"));
      }
    }
  }

  @Test
  void theCarefulWorkerFinishesAndReleases() throws Exception {
    Path ledger = directory.resolve("ledger");
    start(JDK, "CarefulWorker", "one", ledger.toString(), "2");
    assertEnds(0);
    assertEquals(2, Files.readAllLines(ledger).size());
    assertFalse(kunci.client().status("orders/42").isHeld());
  }

  @Test
  void theCarefulWorkerStopsWhenItsLockIsLost() throws Exception {
    start(JDK, "CarefulWorker", "one", directory.resolve("ledger").toString(), "100000");
    assertTrue(program.inputReader().readLine().startsWith("one works under token"));
    kunci.lose("orders/42", Loss.FORCED);
    assertEnds(3);
    assertTrue(
        program.inputReader().lines().anyMatch(line -> line.endsWith("an operator ended it")));
  }

  @Test
  void aProgramEndsWithoutClosingItsClientAndLockAtLeastForOutlivesIt() throws Exception {
    kunci.freeze();
    start(JDK, ScheduledJob.class.getName());
    assertEnds(0);
    Client client = kunci.client();
    kunci.advance(Duration.ofMinutes(9));
    assertTrue(client.status("shedlock/job").isHeld());
    kunci.advance(Duration.ofSeconds(61));
    assertFalse(client.status("shedlock/job").isHeld());
  }

  @Test
  void anExitInsideAJobSaysThatTheJobIsNotRecorded() throws Exception {
    start(JDK, ExitingJob.class.getName());
    assertEnds(0);
    List<String> errors = Files.readAllLines(directory.resolve("errors"));
    assertEquals(1, errors.size(), errors.toString());
    assertTrue(errors.get(0).contains("job exits. The job isn't recorded"), errors.get(0));
  }

  @Test
  void virtualThreadsOnOneCarrierTakeTurns() throws Exception {
    start(
        newerJdk(),
        "-Djdk.virtualThreadScheduler.parallelism=1",
        "-Djdk.virtualThreadScheduler.maxPoolSize=1",
        VirtualThreads.class.getName());
    assertEnds(0);
    assertEquals("100", program.inputReader().readLine());
  }

  @Test
  void aVirtualThreadThatWaitsAtASocketLeavesWithTheLoss() throws Exception {
    start(newerJdk(), VirtualListener.class.getName());
    assertEquals("listening", program.inputReader().readLine());
    kunci.lose("listener");
    assertEnds(0);
  }

  @Test
  void aClientFindsAnOldNameAtANewAddressInTheJvmsHostsFile() throws Exception {
    // This JVM's cache never forgets, so waiting for it doesn't pass the test.
    Path security = directory.resolve("security");
    Files.writeString(
        security, "networkaddress.cache.ttl=-1\nnetworkaddress.cache.negative.ttl=-1\n");
    start(
        JDK,
        "-Djava.security.properties=" + security,
        "-Djdk.net.hosts.file=" + directory.resolve("hosts"),
        MovedNode.class.getName());
    assertEnds(0);
  }

  @Test
  void theJarHasBothLicences() throws Exception {
    try (var jar =
        new JarFile(
            new File(Client.class.getProtectionDomain().getCodeSource().getLocation().toURI()))) {
      assertNotNull(jar.getEntry("META-INF/LICENSE-MIT"));
      assertNotNull(jar.getEntry("META-INF/LICENSE-APACHE"));
    }
  }

  private void start(Path jdk, String... arguments) throws IOException {
    var builder =
        new ProcessBuilder(
            jdk.resolve("bin/java").toString(),
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-XX:-UsePerfData",
            "-cp",
            System.getProperty("java.class.path"));
    builder.command().addAll(List.of(arguments));
    builder.environment().put("KUNCI_ENDPOINTS", kunci.endpoint());
    program = builder.redirectError(directory.resolve("errors").toFile()).start();
  }

  private void assertEnds(int code) throws Exception {
    assertTrue(program.waitFor(90, TimeUnit.SECONDS), "the program doesn't end");
    assertEquals(code, program.exitValue(), Files.readString(directory.resolve("errors")));
  }

  private static Path newerJdk() throws IOException {
    String given = System.getenv("NEWER_JAVA_HOME");
    if (given != null) {
      return Path.of(given);
    }
    Optional<Path> jdk;
    try (Stream<Path> neighbours = Files.list(JDK.getParent())) {
      jdk = neighbours.filter(ProgramsTest::hasVirtualThreads).findFirst();
    }
    assertTrue(jdk.isPresent(), "found no JDK 21 or later beside this one: set NEWER_JAVA_HOME");
    return jdk.get();
  }

  private static boolean hasVirtualThreads(Path jdk) {
    try {
      Matcher version =
          Pattern.compile("JAVA_VERSION=\"(\\d+)")
              .matcher(Files.readString(jdk.resolve("release")));
      return version.find() && Integer.parseInt(version.group(1)) >= 21;
    } catch (IOException noJdk) {
      return false;
    }
  }

  static final class ExitingJob {
    public static void main(String[] arguments) throws InterruptedException {
      Client.shared().lock("returns").every(Duration.ofDays(1)).runOnce(lock -> {});
      Client.shared().lock("exits").every(Duration.ofDays(1)).runOnce(lock -> System.exit(0));
    }
  }

  static final class ScheduledJob {
    public static void main(String[] arguments) {
      Client client = Client.connect(System.getenv("KUNCI_ENDPOINTS"));
      var provider = new KunciLockProvider(client, "shedlock/", Duration.ofSeconds(10));
      provider
          .lock(
              new LockConfiguration(
                  Instant.now(), "job", Duration.ofMinutes(30), Duration.ofMinutes(10)))
          .orElseThrow();
    }
  }

  /** The node's name is first unknown, then leads nowhere, and then leads to the node. */
  static final class MovedNode {
    public static void main(String[] arguments) throws Exception {
      Path hosts = Path.of(System.getProperty("jdk.net.hosts.file"));
      String endpoint = System.getenv("KUNCI_ENDPOINTS").replace("127.0.0.1", "node");
      Files.writeString(hosts, "");
      try (Client client = Client.builder().build(endpoint)) {
        assertThrows(KunciException.class, () -> client.lock("r").tryAcquire());
        Files.writeString(hosts, "127.0.0.2 node\n");
        assertThrows(KunciException.class, () -> client.lock("r").tryAcquire());
        Files.writeString(hosts, "127.0.0.1 node\n");
        client.election("r", Duration.ofSeconds(30)).campaign().release();
      }
    }
  }

  static final class VirtualListener {
    public static void main(String[] arguments) throws Exception {
      Client client = Client.connect(System.getenv("KUNCI_ENDPOINTS"));
      var work = new FutureTask<>(() -> client.lock("listener").call(lock -> listen()));
      Thread.class.getMethod("startVirtualThread", Runnable.class).invoke(null, work);
      assertInstanceOf(
          LockLostException.class, assertThrows(ExecutionException.class, work::get).getCause());
    }

    private static Socket listen() throws IOException {
      try (var listener = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
        System.out.println("listening");
        return listener.accept();
      }
    }
  }

  /** A waiter that kept the one carrier would stop the holder, which sleeps under the lock. */
  static final class VirtualThreads {
    private static int count;

    public static void main(String[] arguments) throws Exception {
      var threads =
          (ExecutorService)
              Executors.class.getMethod("newVirtualThreadPerTaskExecutor").invoke(null);
      try (Client client = Client.connect(System.getenv("KUNCI_ENDPOINTS"))) {
        Callable<Integer> increment =
            () ->
                client
                    .lock("counter")
                    .call(
                        lock -> {
                          int seen = count;
                          Thread.sleep(1);
                          count = seen + 1;
                          return count;
                        });
        for (Future<Integer> done : threads.invokeAll(Collections.nCopies(100, increment))) {
          done.get();
        }
      }
      System.out.println(count);
    }
  }
}
