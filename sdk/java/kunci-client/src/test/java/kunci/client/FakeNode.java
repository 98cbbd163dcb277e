package kunci.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.BooleanSupplier;

/**
 * A server whose answers a test writes. A script gets each line without its tag, and returns null
 * for silence.
 */
final class FakeNode implements AutoCloseable {
  static final String LEASE = "G1GPxVcMJ92LkGzjRBtnGQ";

  final Queue<String> heard = new ConcurrentLinkedQueue<>();
  final List<Socket> sockets = new CopyOnWriteArrayList<>();

  /** The connection that got the last answer, or null. */
  volatile Socket answered;

  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final ServerSocket listener;

  interface Script {
    String answer(String line) throws InterruptedException;
  }

  FakeNode(Script script) throws IOException {
    this(new ServerSocket(), script);
  }

  FakeNode(ServerSocket unbound, Script script) throws IOException {
    listener = unbound;
    listener.bind(new InetSocketAddress("127.0.0.1", 0));
    threads.submit(
        () -> {
          while (true) {
            Socket socket = listener.accept();
            sockets.add(socket);
            threads.submit(() -> serve(socket, script));
          }
        });
  }

  /** What a good server with free resources says. */
  static String usual(String line) {
    return switch (line.charAt(0)) {
      case 'H' -> "W H version=3 cluster=one";
      case 'A' -> "A A r token=7 ttl_ms=3600000 lease=" + LEASE;
      case 'N' -> "N N r ttl_ms=3600000";
      case 'R' -> "R R r";
      case 'C' -> "C C r";
      case 'Q' -> "Q Q r held=false queue=0";
      default -> "P P";
    };
  }

  static FakeNode answering(String beginning, String answer) throws IOException {
    return new FakeNode(line -> line.startsWith(beginning) ? answer : usual(line));
  }

  static void eventually(BooleanSupplier condition) throws InterruptedException {
    // The time limit of the test ends this wait.
    while (!condition.getAsBoolean()) {
      Thread.sleep(10);
    }
  }

  int port() {
    return listener.getLocalPort();
  }

  String endpoint() {
    return "127.0.0.1:" + port();
  }

  long count(String beginning) {
    return heard.stream().filter(line -> line.startsWith(beginning)).count();
  }

  @Override
  public void close() {
    Loop.closeQuietly(listener);
    threads.shutdownNow();
    sockets.forEach(Loop::closeQuietly);
  }

  private Void serve(Socket socket, Script script) throws IOException, InterruptedException {
    try (socket) {
      socket.setTcpNoDelay(true);
      var lines = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
      for (String line = lines.readLine(); line != null; line = lines.readLine()) {
        int tagAt = line.lastIndexOf(" #");
        heard.add(line.substring(0, tagAt));
        String answer = script.answer(line.substring(0, tagAt));
        if (answer != null) {
          socket
              .getOutputStream()
              .write((answer + " at=1.0" + line.substring(tagAt) + "\n").getBytes(UTF_8));
          answered = socket;
        }
      }
      return null;
    }
  }
}
