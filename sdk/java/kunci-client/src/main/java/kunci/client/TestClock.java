package kunci.client;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A clock for tests, which runs like the real one until it is moved or frozen.
 *
 * <p>Prefer {@code TestServer} of the artifact {@code kunci-junit}, which moves the server's clock
 * too. If only the client's clock is frozen, the client treats expired leases as held.
 */
public final class TestClock {
  private final Set<Runnable> renewers = ConcurrentHashMap.newKeySet();
  private final ReentrantLock guard = new ReentrantLock();
  private long realAt = BootClock.SYSTEM.now();
  private long shown;
  private boolean isFrozen;

  /** Makes a running clock. */
  public TestClock() {}

  /** Moves the clock ahead, and wakes the renewers of its clients. */
  public void advance(Duration time) {
    leap(time);
    renewers.forEach(Runnable::run);
  }

  /** Moves the clock ahead as a suspend does, without waking anything. */
  public void leap(Duration time) {
    update(() -> shown += Nanos.of("the time", time));
  }

  /** Stops the clock. Then only {@link #advance} and {@link #leap} move it. */
  public void freeze() {
    update(() -> isFrozen = true);
  }

  /** Restarts the clock from the time at which it stopped. */
  public void unfreeze() {
    update(() -> isFrozen = false);
  }

  Clock asClock() {
    return new Clock() {
      @Override
      public long now() {
        return update(() -> {});
      }

      @Override
      public Runnable whenMoved(Runnable wake) {
        renewers.add(wake);
        return () -> renewers.remove(wake);
      }
    };
  }

  private long update(Runnable change) {
    guard.lock();
    try {
      long real = BootClock.SYSTEM.now();
      shown += isFrozen ? 0 : real - realAt;
      realAt = real;
      change.run();
      return shown;
    } finally {
      guard.unlock();
    }
  }
}
