package kunci.client;

import static kunci.client.FakeNode.LEASE;
import static kunci.client.FakeNode.eventually;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

/** Servers that are broken or hostile. The tests that mostly wait run side by side. */
class BrokenServerTest {
  @Test
  void aServerOfAnotherProtocolIsUnreachable() throws IOException {
    try (FakeNode node = FakeNode.answering("H", "HTTP/1.1 400 Bad Request")) {
      assertTrue(connectError(node).contains("check that the address is a kunci server's"));
    }
  }

  @Test
  @Execution(ExecutionMode.CONCURRENT)
  void aServerThatOnlyAcceptsIsUnreachable() throws IOException {
    try (FakeNode node = FakeNode.answering("H", null)) {
      assertTrue(connectError(node).contains("no welcome"));
    }
  }

  @Test
  void aServerOfAnOlderProtocolVersionIsUnreachable() throws IOException {
    try (FakeNode node = FakeNode.answering("H", "W H version=2 cluster=one")) {
      assertTrue(connectError(node).contains("upgrade the node"));
    }
  }

  @Test
  void anEndlessLineEndsTheConnection() throws IOException {
    try (FakeNode node = FakeNode.answering("H", "W H " + "x".repeat(1 << 20))) {
      assertTrue(connectError(node).contains("longer than the protocol allows"));
    }
  }

  @Test
  void theErrorOfAnUnavailableClusterNamesTheRetryTimeout() throws IOException {
    try (FakeNode node = FakeNode.answering("A", "E A r code=no_leader applied=no");
        Client client =
            Client.builder().retryTimeout(Duration.ofMillis(7)).connect(node.endpoint())) {
      String message = assertThrows(KunciException.class, client.lock("r")::acquire).getMessage();
      assertTrue(message.contains("within " + Nanos.text(7 * Nanos.MILLI)), message);
    }
  }

  @Test
  void anUnreadableGrantIsCancelledAndItsLeaseIdIsNotShown() throws IOException {
    try (FakeNode node =
        FakeNode.answering("A", "A A r token=9007199254740992 ttl_ms=5 lease=" + LEASE)) {
      KunciException error = tryError(node);
      assertEquals(Certainty.UNKNOWN, error.certainty());
      assertFalse(error.getMessage().contains(LEASE));
      assertTrue(node.count("C r") > 0);
    }
  }

  @Test
  void anAnswerOfTheWrongKindIsAnUnknownOutcomeAndIsCancelled() throws IOException {
    try (FakeNode node = FakeNode.answering("A", "R R r")) {
      assertEquals(Certainty.UNKNOWN, tryError(node).certainty());
      assertTrue(node.count("C r") > 0);
    }
  }

  @Test
  void aRedirectToNonsenseEndsWithTheRetryTimeout() throws IOException {
    try (FakeNode node = FakeNode.answering("A", "M A r leader=:99999")) {
      assertEquals(ErrorKind.UNAVAILABLE, tryError(node).kind());
    }
  }

  @Test
  void endlessNewLeadersLeaveABoundedNumberOfLinks() throws Exception {
    var settings =
        new Core.Settings(
            Endpoint.parseAll(false, "127.0.0.1:1"),
            "me",
            0,
            false,
            null,
            AccessToken.none(),
            BootClock.SYSTEM,
            false,
            null,
            true,
            null);
    Core core = Core.start(settings);
    CompletableFuture<Integer> count =
        core.submit(
            result -> {
              core.cells.home.links.pick(new Request.Ping(), List.of());
              IntStream.range(2, 50)
                  .forEach(
                      host ->
                          core.cells.home.links.follow(
                              new Endpoint("127.0.0." + host, 1), List.of()));
              result.complete(core.cells.home.links.count());
            });
    assertEquals(2 + 16, count.get());
    core.close();
  }

  @Test
  void linesThatAnswerNothingArePassedOver() throws Exception {
    String noise =
        "Z Z later\n"
            + "R R r at=1.0 #999\n"
            + "L ? key=other token=7 reason=forced at=1.0\n"
            + "L ? key=r token=6 reason=forced at=1.0\n";
    try (FakeNode node = FakeNode.answering("Q", noise + FakeNode.usual("Q"));
        Client client = Client.connect(node.endpoint());
        HeldLock lock = client.lock("r").acquire()) {
      client.status("r");
      assertEquals(LockState.HELD, lock.state());
    }
  }

  @Test
  void aHugeRemainingTimeCountsAsTheTtl() throws Exception {
    try (FakeNode node =
            FakeNode.answering("A", "A A r token=7 ttl_ms=18446744073709551615 lease=" + LEASE);
        Client client = Client.connect(node.endpoint());
        HeldLock lock = client.lock("r").ttl(Duration.ofMinutes(90)).acquire()) {
      assertEquals(1, lock.remaining().toHours());
    }
  }

  @Test
  @Execution(ExecutionMode.CONCURRENT)
  void aServerThatNeverReadsKeepsNoCallerWaiting() throws Exception {
    FakeNode.Script stopsReading =
        line -> {
          Thread.sleep(line.startsWith("H") ? 0 : Long.MAX_VALUE);
          return FakeNode.usual(line);
        };
    try (FakeNode node = new FakeNode(stopsReading);
        Client client = Client.connect(node.endpoint())) {
      for (var status :
          Stream.generate(() -> client.statusAsync("%".repeat(256))).limit(2_000).toList()) {
        assertEquals(
            ErrorKind.UNREACHABLE,
            assertThrows(KunciException.class, () -> Futures.join(status)).kind());
      }
    }
  }

  @Test
  void aCloseWaitsUntilAGrantThatCameBeforeTheCancelIsReleased() throws Exception {
    try (FakeNode node =
        new FakeNode(
            line ->
                line.startsWith("A") ? null : FakeNode.usual(line.startsWith("C") ? "A" : line))) {
      try (Client client = Client.connect(node.endpoint())) {
        CompletableFuture<HeldLock> lock = client.lock("r").acquireAsync();
        eventually(() -> node.count("A") > 0);
        lock.cancel(true);
      }
      assertTrue(node.count("R r " + LEASE) > 0);
    }
  }

  private static String connectError(FakeNode node) {
    KunciException error =
        assertThrows(KunciException.class, () -> Client.connect(node.endpoint()));
    assertEquals(ErrorKind.UNREACHABLE, error.kind());
    return error.getMessage();
  }

  private static KunciException tryError(FakeNode node) {
    try (Client client =
        Client.builder().retryTimeout(Duration.ofSeconds(1)).connect(node.endpoint())) {
      return assertThrows(KunciException.class, client.lock("r")::tryAcquire);
    }
  }
}
