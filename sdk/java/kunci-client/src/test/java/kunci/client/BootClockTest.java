package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.OptionalLong;
import org.junit.jupiter.api.Test;

/** The lease clock, on made-up readings of the system's clocks. */
class BootClockTest {
  private static final long HOUR = 3_600 * Nanos.SECOND;

  private long monotonic = -5 * HOUR;
  private long wall = 1_000 * HOUR;
  private long uptime = HOUR;
  private final BootClock clock =
      new BootClock(() -> monotonic, () -> wall, () -> OptionalLong.of(uptime));

  @Test
  void aSuspendCountsAtTheFirstQuestionAfterIt() {
    wall += HOUR;
    uptime += HOUR;
    assertEquals(2 * HOUR, clock.now());
  }

  @Test
  void aSuspendThatTheWallClockHidesCountsAtTheNextTick() {
    long tick = 250 * Nanos.MILLI;
    monotonic += tick;
    wall += tick;
    uptime += HOUR + tick;
    assertEquals(2 * HOUR + tick, clock.now());
  }

  @Test
  void settingTheWallClockMovesNothing() {
    wall += HOUR;
    assertEquals(HOUR, clock.now());
  }

  @Test
  void theCoarseStepsOfTheUptimeNeverTurnTheClockBack() {
    monotonic += 9 * Nanos.MILLI;
    assertEquals(HOUR + 9 * Nanos.MILLI, clock.now());
  }
}
