package kunci.client.shedlock;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import net.javacrumbs.shedlock.core.AbstractSimpleLock;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * Keeps ShedLock's locks in kunci. No clocks of different machines are compared.
 *
 * <p><b>lockAtMostFor.</b> The lease's TTL is this time, and 1 h at most. The lease is renewed
 * while the task runs, and released when this time is over, even if the task hangs. When the
 * process ends, the lease expires at most a second later than that.
 *
 * <p><b>lockAtLeastFor.</b> The lease is extended to this time before the task starts, so it holds
 * even if the process ends. A time beyond the policy's longest TTL (1 h by default) needs the
 * process until the rest fits into one lease.
 *
 * <p>No lock outlasts the policy's limit on the total hold (24 h by default). ShedLock can't stop a
 * task, so a task that is cut off from the cluster for longer than the TTL goes on without its
 * lock; the client logs that. An extension doesn't change the TTL.
 */
public final class KunciLockProvider implements ExtensibleLockProvider {
  /** The shortest TTL that any policy allows. */
  private static final Duration TTL_MIN = Duration.ofSeconds(1);

  private final Client client;
  private final String prefix;
  private final Duration ttlMax;

  /** Keeps each lock at the resource {@code shedlock/<name>}, with a TTL of up to 1 h. */
  public KunciLockProvider(Client client) {
    this(client, "shedlock/", Duration.ofHours(1));
  }

  /**
   * Makes a provider with other options.
   *
   * @param client the client, which the caller closes
   * @param prefix what comes before the name of a lock in its resource
   * @param ttlMax the longest TTL, within the cluster's policy
   */
  public KunciLockProvider(Client client, String prefix, Duration ttlMax) {
    this.client = Objects.requireNonNull(client, "client");
    this.prefix = Objects.requireNonNull(prefix, "prefix");
    this.ttlMax = Objects.requireNonNull(ttlMax, "ttlMax");
  }

  /**
   * Takes the lock if it is free.
   *
   * @throws KunciException when no server can decide; then the task doesn't run
   */
  @Override
  public Optional<SimpleLock> lock(LockConfiguration times) {
    Duration longest = Collections.max(List.of(times.getLockAtMostFor(), TTL_MIN));
    Optional<HeldLock> lock =
        client
            .lock(prefix + times.getName())
            .ttl(Collections.min(List.of(ttlMax, longest)))
            .tryAcquire();
    Optional<SimpleLock> taken = Optional.empty();
    try {
      taken = lock.flatMap(held -> bounded(held, times));
      return taken;
    } finally {
      if (taken.isEmpty()) {
        lock.ifPresent(HeldLock::releaseAsync);
      }
    }
  }

  private static Optional<SimpleLock> bounded(HeldLock held, LockConfiguration times) {
    try {
      held.keepBetween(
          until(times.getLockAtLeastUntil(), times.getLockAtLeastFor()), times.getLockAtMostFor());
      return Optional.of(new TaskLock(held, times));
    } catch (LockLostException e) {
      return Optional.empty();
    }
  }

  /** The rest of a time by ShedLock's clock, which is a wall clock and may have been set back. */
  private static Duration until(Instant end, Duration whole) {
    Duration rest = Duration.between(ClockProvider.now(), end);
    return rest.isNegative() ? Duration.ZERO : Collections.min(List.of(rest, whole));
  }

  private static final class TaskLock extends AbstractSimpleLock {
    private final HeldLock held;

    TaskLock(HeldLock held, LockConfiguration times) {
      super(times);
      this.held = held;
    }

    @Override
    protected void doUnlock() {
      Duration rest =
          until(lockConfiguration.getLockAtLeastUntil(), lockConfiguration.getLockAtLeastFor());
      try {
        if (rest.isZero()) {
          held.close();
        } else {
          held.keepBetween(rest, rest);
        }
      } catch (KunciException e) {
        // ShedLock unlocks in a finally block, where an exception would hide the task's own.
        System.getLogger("kunci.client")
            .log(
                Level.WARNING,
                "after the task " + lockConfiguration.getName() + ": " + e.getMessage());
      }
    }

    @Override
    protected Optional<SimpleLock> doExtend(LockConfiguration times) {
      return bounded(held, times);
    }
  }
}
