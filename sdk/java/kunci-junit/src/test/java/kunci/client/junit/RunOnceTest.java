package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import org.junit.jupiter.api.Test;

/** Tests a job that runs once. */
class RunOnceTest extends WithServer {
  @Test
  void aJobIsSkippedWhileItRunsAndUntilItsTimeAfterTheGrant() throws Exception {
    kunci.freeze();
    assertTrue(
        request.runOnce(
            HOUR,
            lock -> {
              assertFalse(runs());
              kunci.advance(Duration.ofMinutes(1));
            }));
    kunci.advance(Duration.ofMinutes(58));
    assertFalse(runs());
    kunci.advance(Duration.ofSeconds(61));
    assertTrue(runs());
  }

  @Test
  void aFailureOrALossIsReportedAndLeavesTheResourceFree() throws Exception {
    assertThrows(
        IOException.class,
        () ->
            request.runOnce(
                HOUR,
                lock -> {
                  throw new IOException();
                }));
    assertThrows(
        LockLostException.class,
        () ->
            request.runOnce(
                HOUR,
                lock -> {
                  kunci.lose("r");
                  lock.lost().join();
                }));
    assertTrue(runs());
  }

  @Test
  void aTimeBeyondThePolicyIsReported() {
    assertEquals(
        ErrorKind.INVALID,
        assertThrows(KunciException.class, () -> request.runOnce(Duration.ofDays(2), lock -> {}))
            .kind());
  }

  @Test
  void aClusterThatIsGoneIsAnErrorAndNoSkip() {
    kunci.close();
    try (Client late = Client.builder().build(kunci.endpoint())) {
      assertEquals(
          ErrorKind.UNREACHABLE,
          assertThrows(KunciException.class, () -> late.lock("r").runOnce(HOUR, lock -> {}))
              .kind());
    }
  }

  private boolean runs() throws InterruptedException {
    return request.runOnce(Duration.ZERO, lock -> {});
  }
}
