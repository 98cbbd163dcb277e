package kunci.client.shedlock;

import static java.time.Duration.ZERO;
import static java.time.Duration.ofMillis;
import static java.time.Duration.ofMinutes;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import kunci.client.Client;
import kunci.client.KunciException;
import kunci.client.Status;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.Operation;
import kunci.client.junit.TestServer;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import net.javacrumbs.shedlock.test.support.AbstractExtensibleLockProviderIntegrationTest;
import net.javacrumbs.shedlock.test.support.FuzzTester;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * ShedLock's own suite for providers, and kunci's rules through ShedLock's executor. All clocks are
 * frozen, because the suite's times are too short for a busy machine.
 */
@ExtendWith(KunciExtension.class)
class KunciLockProviderTest extends AbstractExtensibleLockProviderIntegrationTest {
  private static final Duration CLOSE_MAX = Duration.ofDays(35);
  private static final Duration YEAR = Duration.ofDays(365);

  private final TestServer kunci;
  private final Client client;
  private final KunciLockProvider provider;

  KunciLockProviderTest(TestServer kunci) {
    this.kunci = kunci;
    // The provider's locks stay outside sessions, so this covers a client without them too.
    client = kunci.client(options -> options.sessions(true));
    provider = new KunciLockProvider(client, "shedlock/", ofSeconds(10));
    kunci.freeze();
    ClockProvider.setClock(Clock.fixed(Instant.EPOCH, ZoneOffset.UTC));
  }

  @Override
  protected ExtensibleLockProvider getLockProvider() {
    return new KunciLockProvider(client);
  }

  @Override
  protected void assertLocked(String name) {
    assertTrue(isLocked(name));
  }

  /** The release at a bound runs in the background. No lease can expire during this wait. */
  @Override
  protected void assertUnlocked(String name) {
    eventually(() -> !isLocked(name));
  }

  @Test
  void theCurrentLockIsTheInnermostThatNoThreadHasUnlocked() {
    var outer = provider.lock(lockConfig("outer")).orElseThrow();
    var inner =
        provider.lock(lockConfig("inner")).orElseThrow().extend(ofMinutes(1), ZERO).orElseThrow();
    assertEquals("shedlock/inner", KunciLockProvider.currentLock().resource());
    CompletableFuture.runAsync(inner::unlock).join();
    assertEquals("shedlock/outer", KunciLockProvider.currentLock().resource());
    outer.unlock();
  }

  /** Moves the clocks in small steps, with a round trip in each, so that renewals get through. */
  @Override
  protected void sleepFor(Duration time) {
    for (long left = time.toMillis(); left > 0; left -= 100) {
      advance(ofMillis(Math.min(left, 100)));
      client.status("any");
    }
  }

  /** The suite's version sleeps in real time. */
  @Override
  protected void doTestTimeout(Duration atMost) {
    provider.lock(lockConfig("job", atMost, ZERO)).orElseThrow();
    advance(atMost.minusMillis(1));
    assertLocked("job");
    advance(ofMillis(1));
    assertUnlocked("job");
  }

  /** The suite's version sleeps in real time. */
  @Override
  protected void doTestShouldLockAtLeastFor(int unusedRoom) {
    execute(ofMinutes(5), ofSeconds(2), () -> advance(ofSeconds(1)));
    advance(ofMillis(999));
    execute(
        ofMinutes(5),
        ZERO,
        () -> {
          throw new AssertionError("the task ran twice");
        });
    advance(ofMillis(1));
    assertUnlocked("job");
  }

  /**
   * The suite's threads ask without a pause until real time has passed, so few rounds are enough.
   */
  @Test
  @Override
  public void fuzzTestShouldPass() throws ExecutionException, InterruptedException {
    kunci.unfreeze();
    ClockProvider.setClock(Clock.systemUTC());
    new FuzzTester(provider, ofMillis(1), ofMinutes(5), 20).doFuzzTest();
  }

  @Test
  void byDefaultATaskThatIsCutOffHasItsLockUntilLockAtMostFor() {
    getLockProvider().lock(lockConfig("job", ofMinutes(9), ZERO)).orElseThrow();
    assertEquals(9, lease().toMinutes());
  }

  @Test
  void anExtensionAfterALossByDeadlineLeavesLockAtLeastForInForce() {
    SimpleLock lock = provider.lock(lockConfig("job", ofMinutes(9), ofMinutes(2))).orElseThrow();
    advance(ofMinutes(1));
    assertTrue(lock.extend(ofMinutes(9), ZERO).isEmpty());
    client.close();
    assertTrue(kunci.client().status("shedlock/job").isHeld());
  }

  @Test
  void theLeaseCoversLockAtLeastForBeforeTheTaskStarts() {
    execute(ofMinutes(30), ofMinutes(10), () -> assertEquals(ofMinutes(10), lease()));
  }

  @ParameterizedTest
  @ValueSource(strings = {"PT200M", "PT167H", "P31D", "P35D"})
  void theClusterKeepsLockAtLeastForEvenBeyondTheLongestTtl(Duration atLeast) {
    execute(atLeast, atLeast, () -> advance(ofSeconds(1)));
    assertEquals(atLeast.minusSeconds(1), closedFor());
  }

  @Test
  void aLockAtLeastForBeyondThePolicyIsRefusedBeforeTheTask() {
    var error =
        assertThrows(
            KunciException.class,
            () -> execute(YEAR, CLOSE_MAX.plusMillis(1), () -> fail("it ran")));
    assertTrue(error.getMessage().startsWith("lockAtLeastFor of job"), error.getMessage());
    assertUnlocked("job");
  }

  @Test
  void anExtensionBeyondThePolicyIsRefusedAndTheEarlierTimeHolds() {
    assertThrows(
        KunciException.class,
        () -> execute(YEAR, ofMinutes(2), () -> LockExtender.extendActiveLock(YEAR, YEAR)));
    assertEquals(ofMinutes(2), closedFor());
  }

  @Test
  void aLateKeepAliveDoesNotPushLockAtLeastForBeyondThePolicy() {
    SimpleLock lock = provider.lock(lockConfig("job", YEAR, CLOSE_MAX)).orElseThrow();
    advance(ofMillis(1_005));
    lock.extend(YEAR, CLOSE_MAX.minusSeconds(1)).orElseThrow().unlock();
    assertEquals(CLOSE_MAX.minusMillis(1_005), closedFor());
  }

  @Test
  void aTaskWhoseExtensionFailedKeepsThatErrorAndItsLockAtLeastFor() {
    assertThrows(
        LockExtender.LockCanNotBeExtendedException.class,
        () ->
            execute(
                YEAR,
                CLOSE_MAX,
                () -> {
                  advance(ofMinutes(1));
                  LockExtender.extendActiveLock(YEAR, ZERO);
                }));
    eventually(() -> closedFor().equals(CLOSE_MAX.minusMinutes(1)));
  }

  @Test
  void keepAliveGoesOnAfterAnOutage() {
    var timer =
        new ScheduledThreadPoolExecutor(1) {
          Runnable tick;

          @Override
          public ScheduledFuture<?> scheduleAtFixedRate(
              Runnable task, long delay, long period, TimeUnit unit) {
            tick = task;
            return super.scheduleAtFixedRate(task, delay, period, unit);
          }
        };
    SimpleLock lock =
        new KeepAliveLockProvider(getLockProvider(), timer)
            .lock(lockConfig("job", ofMinutes(10), ZERO))
            .orElseThrow();
    kunci.noLeader(ofMinutes(60));
    advance(ofMinutes(5));
    timer.tick.run();
    kunci.restoreLeader();
    for (int period = 0; period < 3; period++) {
      advance(ofMinutes(4));
      timer.tick.run();
    }
    assertTrue(KunciLockProvider.currentLock().loss().isEmpty());
    lock.unlock();
    timer.shutdown();
    assertUnlocked("job");
  }

  @Test
  void noRenewalReachesASecondBeyondLockAtMostFor() {
    provider.lock(lockConfig("job", ofSeconds(11), ZERO)).orElseThrow();
    advance(ofSeconds(4));
    eventually(() -> !lease().equals(ofSeconds(6)));
    assertEquals(7, lease().toSeconds());
  }

  @Test
  void aRunningTaskExtendsBothTimes() {
    execute(
        ofSeconds(5),
        ZERO,
        () -> {
          advance(ofSeconds(1));
          LockExtender.extendActiveLock(ofMinutes(9), ofMinutes(2));
        });
    assertEquals(ofMinutes(2), closedFor());
  }

  @Test
  void aTaskThatOverranKeepsItsOwnErrorAndLeavesItsSuccessorAlone() {
    assertThrows(
        ArithmeticException.class,
        () ->
            execute(
                ofSeconds(5),
                ZERO,
                () -> {
                  advance(ofSeconds(6));
                  kunci.hold("shedlock/job");
                  throw new ArithmeticException();
                }));
    assertLocked("job");
  }

  @Test
  void aLockWhoseLeastTimeCannotBeSecuredIsGivenBack() {
    kunci.answers(Operation.RENEW).times(100).refuse("forbidden");
    assertThrows(
        KunciException.class, () -> provider.lock(lockConfig("job", ofMinutes(9), ofMinutes(2))));
    assertUnlocked("job");
  }

  private void execute(Duration atMost, Duration atLeast, Runnable task) {
    new DefaultLockingTaskExecutor(provider)
        .executeWithLock(task, lockConfig("job", atMost, atLeast));
  }

  private boolean isLocked(String name) {
    Status status = client.status("shedlock/" + name);
    return status.isHeld() || !status.lockDelay().isZero();
  }

  private Duration closedFor() {
    return client.status("shedlock/job").lockDelay();
  }

  /** How long the lock would last if this process ended now. */
  private Duration lease() {
    return client.status("shedlock/job").holder().orElseThrow().remaining();
  }

  private void advance(Duration time) {
    ClockProvider.setClock(Clock.fixed(ClockProvider.now().plus(time), ZoneOffset.UTC));
    kunci.advance(time);
  }

  /** The time limit of the test ends this wait. */
  private void eventually(BooleanSupplier condition) {
    while (!condition.getAsBoolean()) {
      super.sleepFor(ofMillis(10));
    }
  }
}
