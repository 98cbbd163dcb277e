package kunci.client;

import java.time.Duration;
import java.util.concurrent.TimeUnit;

/**
 * Inside the client, every time is a {@code long} of nanoseconds. This class converts at the edges.
 */
final class Nanos {
  static final long MILLI = 1_000_000;
  static final long SECOND = 1_000 * MILLI;

  /** About 31 years. Longer times count as this, so that sums of a few times can't overflow. */
  static final long FOREVER = 1_000_000_000 * SECOND;

  private Nanos() {}

  static long of(String what, Duration time) {
    if (time.isNegative()) {
      throw Errors.invalid(what + " is " + time + ": expected a time that isn't negative");
    }
    return Math.min(TimeUnit.NANOSECONDS.convert(time), FOREVER);
  }

  static long ofMillis(long millis) {
    return Math.min(millis, FOREVER / MILLI) * MILLI;
  }

  static long clamp(long time, long min, long max) {
    return Math.max(min, Math.min(time, max));
  }

  static String text(long time) {
    return time / MILLI + " ms";
  }
}
