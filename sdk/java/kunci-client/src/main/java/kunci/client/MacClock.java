package kunci.client;

import java.util.concurrent.locks.ReentrantLock;
import java.util.function.LongSupplier;

/**
 * A clock that goes on while a Mac sleeps.
 *
 * <p>Of Java's clocks only the wall clock does so there. This clock is {@link System#nanoTime} plus
 * all that the wall clock has gained on it. Setting the date forward may therefore lose a lock.
 */
final class MacClock implements Clock {
  private final ReentrantLock lock = new ReentrantLock();
  private final LongSupplier monotonic;
  private final LongSupplier wall;
  private long wallAhead = Long.MAX_VALUE;
  private long gained;

  MacClock(LongSupplier monotonic, LongSupplier wall) {
    this.monotonic = monotonic;
    this.wall = wall;
    now();
  }

  @Override
  public long now() {
    lock.lock();
    try {
      long before = monotonic.getAsLong();
      long date = wall.getAsLong();
      long after = monotonic.getAsLong();
      // The date is rounded down to milliseconds, and the thread may pause between the readings.
      // Only a change beyond both counts, so that those errors don't add up.
      long aheadAtLeast = date - after;
      long aheadAtMost = date + Nanos.MILLI - before;
      if (aheadAtLeast > wallAhead) {
        gained += aheadAtLeast - wallAhead;
        wallAhead = aheadAtLeast;
      }
      wallAhead = Math.min(wallAhead, aheadAtMost);
      return after + gained;
    } finally {
      lock.unlock();
    }
  }
}
