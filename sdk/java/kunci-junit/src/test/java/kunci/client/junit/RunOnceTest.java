package kunci.client.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.OffsetTime;
import java.time.ZoneId;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicReference;
import java.util.logging.Logger;
import kunci.client.ErrorKind;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockRequest;
import kunci.client.LockedTask;
import kunci.client.NextHolder;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.opentest4j.AssertionFailedError;

/** What only this library does with a job. The conformance scenarios have the rest. */
class RunOnceTest extends WithServer {
  private static final LockedTask<RuntimeException> MUST_NOT_RUN = lock -> fail("it ran");

  @Test
  void aSkipSaysUntilWhenTheJobIsDone() throws Exception {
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
    String lead = "the job is skipped: r is done until about ";
    String skip = logged.stream().filter(line -> line.startsWith(lead)).findAny().orElseThrow();
    Instant skippedAt = Instant.parse(skip.substring(lead.length())).minus(HOUR);
    assertFalse(skippedAt.isBefore(before) || skippedAt.isAfter(Instant.now()), skip);
  }

  @Test
  void optionsThatDoNotMakeOneScheduleAreRefusedWithWhatToWrite() {
    LockRequest job = request.every(HOUR);
    LockRequest daily = request.cron("@daily");
    assertInvalid("write cron(expression).runOnce(job)", () -> request.runOnce(MUST_NOT_RUN));
    assertInvalid("write every(period).runOnce(job)", () -> job.runOnce(HOUR, MUST_NOT_RUN));
    assertInvalid("write cron(expression)", () -> daily.every(HOUR).runOnce(MUST_NOT_RUN));
    assertInvalid("add cron", () -> job.tz("UTC").runOnce(MUST_NOT_RUN));
    assertInvalid("tz(\"Europe/Berlin\")", () -> daily.tz(ZoneId.of("GMT+02:00")));
    assertInvalid("1 to 256", () -> request.cron("1,".repeat(5_000)).runOnce(MUST_NOT_RUN));
    assertInvalid("1 to 64", () -> daily.tz("x".repeat(5_000)).runOnce(MUST_NOT_RUN));
    assertInvalid("retryAfter is", () -> daily.retryAfter(HOUR.negated()).runOnce(MUST_NOT_RUN));
    assertInvalid("expected 1 to 1000", () -> job.attempts(1_001).runOnce(MUST_NOT_RUN));
    assertInvalid("atLeast is 0 ms", () -> request.runOnce(Duration.ofNanos(5), MUST_NOT_RUN));
    assertInvalid("negative", () -> request.every(HOUR.negated()).runOnce(MUST_NOT_RUN));
    assertEquals(List.of(), kunci.journal());
  }

  @Test
  void aPlainLockRefusesTheOptionsOfAJob() {
    assertInvalid("call runOnce", () -> request.every(HOUR).run(MUST_NOT_RUN));
    for (LockRequest job :
        List.of(
            request.cron("@daily"),
            request.tz("UTC"),
            request.attempts(1),
            request.retryAfter(HOUR),
            request.again())) {
      assertInvalid("call runOnce", job::tryAcquire);
    }
  }

  @ParameterizedTest
  @CsvSource({"Asia/Kolkata, +05:30", "Etc/GMT-2, +02:00", "Z, Z", "GMT+00:00, Z"})
  void theScheduledTimeHasTheOffsetOfItsZone(ZoneId zone, String offset) throws Exception {
    var scheduled = new AtomicReference<OffsetDateTime>();
    request
        .cron("0 30 5 ? * MON-FRI")
        .tz(zone)
        .runOnce(lock -> scheduled.set(lock.scheduledAt().orElseThrow()));
    assertEquals(OffsetTime.parse("05:30" + offset), scheduled.get().toOffsetTime());
  }

  @Test
  void anErrorIsTheCauseOfAFailedRunToo() {
    assertThrows(AssertionFailedError.class, () -> request.runOnce(HOUR, MUST_NOT_RUN));
    String release = sent(Operation.RELEASE).get(0).request();
    assertTrue(release.contains(" cause=org.opentest4j.AssertionFailedError "), release);
  }

  @Test
  void aTimeBeyondThePolicyIsRefusedBeforeTheJob() {
    assertInvalid("closeMsMax", () -> request.runOnce(Duration.ofDays(36), MUST_NOT_RUN));
    assertInvalid("closeMsMax", () -> request.every(Duration.ofDays(99_999)).runOnce(MUST_NOT_RUN));
  }

  @Test
  void aJobOnSeveralResourcesIsRefused() {
    LockRequest job = client.locks(List.of("s", "r")).every(HOUR);
    assertInvalid("a job has 2 resources", () -> job.runOnce(MUST_NOT_RUN));
  }

  @Test
  void aStandbyWhoseOwnWaitIsOverIsBusy() {
    kunci.hold("r");
    LockRequest job = request.every(HOUR).waitUpTo(Duration.ofMillis(50));
    var error = assertThrows(KunciException.class, () -> job.runOnce(MUST_NOT_RUN));
    assertTrue(error.isBusy());
    assertEquals(Optional.of("timed_out"), error.code());
  }

  @Test
  void anInterruptEndsAStandby() throws Exception {
    kunci.hold("r");
    var standby = Background.start(this::runs);
    awaitWaiters(1);
    standby.thread().interrupt();
    assertInstanceOf(InterruptedException.class, errorOf(standby.result()));
    awaitWaiters(0);
  }

  @Test
  void aJobThatReleasesItsOwnLockIsNotRecorded() throws Exception {
    var error = assertThrows(KunciException.class, () -> request.runOnce(HOUR, HeldLock::close));
    assertEquals(ErrorKind.UNRECORDED, error.kind());
    kunci.advance(Duration.ofMinutes(1));
    assertTrue(request.runOnce(HOUR, lock -> lock.releaseAndStayClosed(HOUR)));
    assertFalse(runs());
  }

  @Test
  void aJobThatTransfersItsLockLeavesTheRunToTheNextHolder() throws Exception {
    assertTrue(request.runOnce(HOUR, lock -> lock.transfer(NextHolder.of("next"))));
    assertEquals("next", client.status("r").holder().orElseThrow().owner());
  }

  @Test
  void aSuccessIsReportedAgainAfterARefusalThatPasses() throws Exception {
    kunci.answers(Operation.RELEASE).times(2).refuse("rate_limited");
    assertTrue(runs());
    assertFalse(runs());
  }

  @Test
  void theReportOfASuccessEndsAtTheDeadlineOfTheLease() throws Exception {
    kunci.answers(Operation.RELEASE).times(10_000).refuse("overloaded");
    var run = Background.start(this::runs);
    eventually(() -> sent(Operation.RELEASE).size() > 1);
    kunci.advance(HOUR);
    var error = assertInstanceOf(KunciException.class, errorOf(run.result()));
    assertEquals(ErrorKind.UNRECORDED, error.kind());
    assertTrue(error.getMessage().contains("may run again"), error.getMessage());
  }

  private static void assertInvalid(String advice, Executable call) {
    var error = assertThrows(KunciException.class, call);
    assertEquals(ErrorKind.INVALID, error.kind());
    assertTrue(error.getMessage().contains(advice), error.getMessage());
  }

  private boolean runs() throws InterruptedException {
    return request.runOnce(HOUR, lock -> {});
  }
}
