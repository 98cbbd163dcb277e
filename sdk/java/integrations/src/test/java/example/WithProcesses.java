package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.io.TempDir;

/**
 * Starts programs in a directory of the test, and ends them after it. The time limit of the test
 * ends every wait.
 */
abstract class WithProcesses {
  private static final Set<Integer> GIVEN_PORTS = ConcurrentHashMap.newKeySet();

  @TempDir Path directory;

  /** The only KUNCI_* variables that the programs get. */
  final Map<String, String> variables = new HashMap<>();

  private final List<Process> started = new ArrayList<>();

  @AfterEach
  void endProcesses() {
    started.forEach(process -> process.destroyForcibly().onExit().join());
  }

  Process start(List<String> program, String... arguments) throws IOException {
    var builder =
        new ProcessBuilder(Stream.concat(program.stream(), Stream.of(arguments)).toList());
    builder.environment().keySet().removeIf(name -> name.startsWith("KUNCI_"));
    builder.environment().putAll(variables);
    Process process =
        builder
            .directory(directory.toFile())
            .redirectError(ProcessBuilder.Redirect.appendTo(directory.resolve("errors").toFile()))
            .start();
    started.add(process);
    return process;
  }

  Process java(Class<?> main, String... arguments) throws IOException {
    return start(
        List.of(
            System.getProperty("java.home") + "/bin/java",
            "-XX:TieredStopAtLevel=1",
            "-XX:+UseSerialGC",
            "-XX:-UsePerfData",
            "-cp",
            System.getProperty("java.class.path"),
            main.getName()),
        arguments);
  }

  Process kunci(String words) throws IOException {
    return start(List.of(System.getenv("KUNCI_BIN")), words.split(" "));
  }

  void signal(Process process, String name) throws Exception {
    outputOf(start(List.of("sh", "-c", "kill -" + name + " " + process.pid())));
  }

  /** Waits for a successful end. */
  String outputOf(Process process) throws Exception {
    String output = process.inputReader(UTF_8).lines().collect(Collectors.joining("\n"));
    assertEquals(0, process.waitFor(), Files.readString(directory.resolve("errors")));
    return output;
  }

  /** Returns no port twice. The kernel may offer one again until its program has started. */
  static int freePort() throws IOException {
    while (true) {
      try (var socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
        if (GIVEN_PORTS.add(socket.getLocalPort())) {
          return socket.getLocalPort();
        }
      }
    }
  }
}
