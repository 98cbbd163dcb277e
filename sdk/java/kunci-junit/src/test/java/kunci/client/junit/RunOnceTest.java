package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.time.Duration;
import java.time.Instant;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.logging.Logger;
import kunci.client.ErrorKind;
import kunci.client.KunciException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

/** What only this library does with a job. The conformance scenarios have the rest. */
class RunOnceTest extends WithServer {
  @Test
  void aSkipSaysUntilWhenTheResourceIsClosed() throws Exception {
    kunci.freeze();
    request.runOnce(HOUR, lock -> {});
    Queue<String> logged = new ConcurrentLinkedQueue<>();
    Logger logger = Logger.getLogger("kunci.client");
    logger.setFilter(entry -> logged.add(entry.getMessage()));
    Instant before = Instant.now().minusSeconds(1);
    try {
      assertFalse(runs());
    } finally {
      logger.setFilter(null);
    }
    String lead = "the job is skipped: r stays closed until about ";
    String skip = logged.stream().filter(line -> line.startsWith(lead)).findAny().orElseThrow();
    Instant skippedAt = Instant.parse(skip.substring(lead.length())).minus(HOUR);
    assertFalse(skippedAt.isBefore(before) || skippedAt.isAfter(Instant.now()), skip);
  }

  @Test
  void aTimeBeyondThePolicyIsNamedInMilliseconds() {
    assertInvalid(() -> request.runOnce(Duration.ofDays(99_999), lock -> fail("it ran")));
    var error =
        assertThrows(
            KunciException.class,
            () -> request.runOnce(Duration.ofDays(36), lock -> fail("it ran")));
    assertTrue(error.getMessage().startsWith("atLeast is 3110400000 ms"), error.getMessage());
  }

  @Test
  void aTimeThatOnlyTheReleaseRefusesIsReported() throws Exception {
    kunci.answers(Operation.RELEASE).refuse("out_of_policy");
    assertInvalid(() -> request.runOnce(HOUR, lock -> {}));
    assertTrue(runs());
  }

  private static void assertInvalid(Executable call) {
    assertEquals(ErrorKind.INVALID, assertThrows(KunciException.class, call).kind());
  }

  private boolean runs() throws InterruptedException {
    return request.runOnce(Duration.ZERO, lock -> {});
  }
}
