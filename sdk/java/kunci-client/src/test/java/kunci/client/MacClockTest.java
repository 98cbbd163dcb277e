package kunci.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

/** The lease clock of macOS, on made-up readings of the system's clocks. */
class MacClockTest {
  private static final long HOUR = 3_600 * Nanos.SECOND;

  private long monotonic;
  private long wallAhead = 1_000 * HOUR;
  private long pause;
  private final MacClock clock =
      new MacClock(
          () -> monotonic += pause, () -> (monotonic + wallAhead) / Nanos.MILLI * Nanos.MILLI);

  @Test
  void sleepCountsAtTheFirstQuestionAfterIt() {
    wallAhead += HOUR;
    assertEquals(HOUR - Nanos.MILLI, clock.now());
  }

  @Test
  void settingTheDateBackMovesNothingAndHidesNoLaterSleep() {
    wallAhead -= 5 * HOUR;
    assertEquals(0, clock.now());
    wallAhead += HOUR;
    assertEquals(HOUR - Nanos.MILLI, clock.now());
  }

  @Test
  void roundingAndPausesAddNothing() {
    for (int i = 0; i < 1_000; i++) {
      pause = i % 7 == 0 ? Nanos.SECOND : 137_000;
      long shown = clock.now();
      assertEquals(monotonic, shown);
    }
  }
}
