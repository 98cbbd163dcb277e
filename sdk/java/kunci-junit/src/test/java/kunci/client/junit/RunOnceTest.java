package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.io.IOException;
import java.time.Duration;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;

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
  void aTimeBeyondThePolicyIsRefusedBeforeEachJob() throws Exception {
    for (int call = 0; call < 2; call++) {
      assertInvalid(() -> request.runOnce(Duration.ofHours(25), lock -> fail("it ran")));
    }
    assertTrue(request.runOnce(Duration.ofHours(24), lock -> {}));
  }

  @Test
  void aTimeThatOnlyTheReleaseRefusesIsReported() throws Exception {
    kunci.answers(Operation.RELEASE).refuse("out_of_policy");
    assertInvalid(() -> request.runOnce(HOUR, lock -> {}));
    assertTrue(runs());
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

  private static void assertInvalid(Executable call) {
    assertEquals(ErrorKind.INVALID, assertThrows(KunciException.class, call).kind());
  }

  private boolean runs() throws InterruptedException {
    return request.runOnce(Duration.ZERO, lock -> {});
  }
}
