package kunci.client.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import kunci.client.internal.Json;

/** The process of a test server, and the calls that control it. */
final class ServerProcess implements AutoCloseable {
  /** The limit of every wait, which only a server that hangs should reach. */
  private static final int LIMIT_MS = 60_000;

  private final Process process;
  private final Map<?, ?> announcement;

  /** Starts the program, or {@code kunci} of the {@code PATH} if it is null or empty. */
  ServerProcess(String program, String... options) {
    List<String> command =
        new ArrayList<>(
            List.of(program == null || program.isEmpty() ? "kunci" : program, "test-server"));
    command.addAll(List.of(options));
    try {
      process = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
    } catch (IOException e) {
      throw new IllegalStateException(
          "can't start "
              + command.get(0)
              + ": set KUNCI_BIN to the program kunci, or put it on the PATH",
          e);
    }
    try {
      var firstLine =
          CompletableFuture.supplyAsync(
              () -> process.inputReader(UTF_8).lines().findFirst(),
              task -> new Thread(task, "kunci-test-server-start").start());
      announcement =
          Json.readObject(
              await(firstLine, "wait until the test server serves")
                  .orElseThrow(
                      () ->
                          new IllegalStateException(
                              command + " ended before it served: see its standard error")));
    } catch (RuntimeException e) {
      process.destroyForcibly();
      throw e;
    }
  }

  private static <T> T await(CompletableFuture<T> event, String what) {
    try {
      return event.orTimeout(LIMIT_MS, TimeUnit.MILLISECONDS).join();
    } catch (CompletionException e) {
      throw new IllegalStateException(what + ": " + e.getCause(), e.getCause());
    }
  }

  Optional<String> announced(String name) {
    return Optional.ofNullable((String) announcement.get(name));
  }

  Map<?, ?> get(String name) {
    return call(name, Optional.empty());
  }

  Map<?, ?> post(String name, Map<String, ?> order) {
    return call(name, Optional.of(Json.write(order).getBytes(UTF_8)));
  }

  /** The server keeps its data in memory, so killing it leaves nothing behind. */
  @Override
  public void close() {
    await(process.destroyForcibly().onExit(), "wait for the end of the test server");
  }

  private Map<?, ?> call(String name, Optional<byte[]> body) {
    try {
      URI address = URI.create(announced("control").orElseThrow() + "/" + name);
      var http = (HttpURLConnection) address.toURL().openConnection(Proxy.NO_PROXY);
      http.setConnectTimeout(LIMIT_MS);
      http.setReadTimeout(LIMIT_MS);
      http.setRequestProperty("Connection", "close");
      http.setRequestProperty("Accept", "application/json");
      if (body.isPresent()) {
        http.setRequestProperty("Content-Type", "application/json");
        http.setDoOutput(true);
        // With a fixed length, the JDK never repeats the order by itself.
        http.setFixedLengthStreamingMode(body.get().length);
        try (OutputStream out = http.getOutputStream()) {
          out.write(body.get());
        }
      }
      return answerOf(name, http);
    } catch (IOException e) {
      throw new IllegalStateException("send `" + name + "` to the test server: " + e, e);
    }
  }

  private static Map<?, ?> answerOf(String name, HttpURLConnection http) throws IOException {
    boolean isRefused =
        http.getResponseCode() != HttpURLConnection.HTTP_OK && http.getErrorStream() != null;
    try (InputStream in = isRefused ? http.getErrorStream() : http.getInputStream()) {
      Map<?, ?> answer = Json.readObject(new String(in.readAllBytes(), UTF_8));
      if (isRefused) {
        throw new IllegalStateException(
            "the test server refused `" + name + "`: " + answer.get("detail"));
      }
      return answer;
    }
  }
}
