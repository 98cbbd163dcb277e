package kunci.client.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.Duration.ZERO;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.Proxy;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockState;
import kunci.client.Loss;
import kunci.client.internal.Json;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

/** Locks in sessions. The clocks are frozen, and a keep is due 20 minutes after the last. */
class SessionTest extends WithServer {
  private static final String GUARD = "G1GPxVcMJ92LkGzjRBtnGQ";

  private Client holder;

  @BeforeEach
  void useSessions() {
    kunci.freeze();
    holder = kunci.client(options -> options.sessions(true));
    request = holder.lock("r").ttl(HOUR);
  }

  @Test
  void aListOfSeveralPagesFindsTheOneLeaseThatEndedUnnoticed() throws Exception {
    // A line has room for about a thousand tokens.
    List<HeldLock> locks =
        IntStream.range(0, 1_500)
            .mapToObj(i -> holder.lock("r" + i).ttl(HOUR).acquireAsync())
            .toList()
            .stream()
            .map(CompletableFuture::join)
            .toList();
    // New connections get no notifications until their first keep.
    kunci.cutLinks();
    kunci.lose("r700");
    kunci.advance(ofMinutes(21));
    // The keep may meet a cut connection, and its next try waits for the frozen clock.
    eventually(
        () -> {
          kunci.advance(ofMillis(50));
          return locks.stream().filter(lock -> lock.remaining().toMinutes() > 50).count() >= 1_499;
        });
    assertEquals(Loss.UNKNOWN, locks.get(700).lost().get());
    assertEquals(1_499, locks.stream().filter(lock -> lock.state() == LockState.HELD).count());
  }

  @Test
  void aCloseEndsASessionOnlyAfterItsLastLock() throws Exception {
    HeldLock lock = request.acquire();
    List<?> used = sessionIds();
    holder.lock("other").acquire().release();
    holder.close();
    eventually(() -> sessionIds().equals(used));
    advanceToKeep(lock);
    lock.release();
    eventually(() -> sessionIds().isEmpty());
  }

  @Test
  void anUpperBoundEndsOneLockAndNoLowerBoundOutlastsTheSession() throws Exception {
    HeldLock lock = request.acquire();
    HeldLock other = holder.lock("other").ttl(HOUR).acquire();
    var error =
        assertThrows(KunciException.class, () -> lock.keepBetween(ofMinutes(61), ofMinutes(90)));
    assertEquals(ErrorKind.INVALID, error.kind());
    lock.keepBetween(ZERO, ofMinutes(5));
    kunci.advance(ofMinutes(5));
    assertEquals(Loss.HOLD_LIMIT, lock.lost().get());
    eventually(() -> !isHeld());
    other.check();
  }

  @Test
  void theFixtureTellsAHolderThatMissesItsNotification() throws Exception {
    HeldLock lock = request.acquire();
    kunci.cutLinks();
    kunci.lose(lock);
    assertEquals(LockState.LOST, lock.state());
  }

  @Test
  @EnabledOnOs(OS.LINUX)
  void onlyTheGuardOfAnAncestorIsSent() throws Exception {
    long own = ProcessHandle.current().pid();
    Process stranger = new ProcessBuilder("sleep", "120").start();
    try {
      lockInChild("copied", stranger.pid(), startOf(stranger.pid()));
    } finally {
      stranger.destroy();
    }
    lockInChild("reused", own, startOf(own) + 1);
    lockInChild("guarded", own, startOf(own));
    assertEquals(1L, call("/guards/end", Map.of("guard", GUARD)).get("sessions"));
    eventually(() -> !client.status("guarded").isHeld());
    assertTrue(client.status("copied").isHeld() && client.status("reused").isHeld());
  }

  private void advanceToKeep(HeldLock lock) throws InterruptedException {
    kunci.advance(ofMinutes(21));
    eventually(() -> lock.remaining().toMinutes() > 50);
  }

  private List<?> sessionIds() {
    List<?> sessions = (List<?>) call("/sessions", Map.of()).get("sessions");
    return sessions.stream().map(session -> ((Map<?, ?>) session).get("sessionId")).toList();
  }

  /** Calls the server's HTTP API, with GET if the body is empty. */
  private Map<?, ?> call(String path, Map<String, ?> body) {
    try {
      var http =
          URI.create("http://" + kunci.endpoint() + path).toURL().openConnection(Proxy.NO_PROXY);
      http.setRequestProperty("Accept", "application/json");
      if (!body.isEmpty()) {
        http.setRequestProperty("Content-Type", "application/json");
        http.setDoOutput(true);
        http.getOutputStream().write(Json.write(body).getBytes(UTF_8));
      }
      try (InputStream answer = http.getInputStream()) {
        return Json.readObject(new String(answer.readAllBytes(), UTF_8));
      }
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private static long startOf(long pid) throws IOException {
    String stat = Files.readString(Path.of("/proc/" + pid + "/stat"));
    return Long.parseLong(stat.substring(stat.lastIndexOf(')') + 2).split(" ")[19]);
  }

  private void lockInChild(String resource, long guardian, long start) throws Exception {
    var builder =
        new ProcessBuilder(
            System.getProperty("java.home") + "/bin/java",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            System.getProperty("java.class.path"),
            Child.class.getName(),
            kunci.endpoint(),
            resource);
    builder.environment().put("KUNCI_GUARD", guardian + "." + start + "." + GUARD);
    Process child = builder.redirectErrorStream(true).start();
    String output = new String(child.getInputStream().readAllBytes(), UTF_8);
    assertEquals(0, child.waitFor(), output);
  }

  /** Exits with its lock held. */
  static final class Child {
    public static void main(String[] arguments) throws InterruptedException {
      Client.builder().sessions(true).connect(arguments[0]).lock(arguments[1]).acquire();
    }
  }
}
