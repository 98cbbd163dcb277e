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
 * <p><b>lockAtLeastFor.</b> The lock is released when the task returns or throws, even if it
 * returns an unfinished future, and the cluster keeps the resource closed for the rest of this
 * time, without the process. A time beyond the policy's {@code closeMsMax} (24 h by default) is
 * logged, and the lock is free at once. In case the process dies during the task, a lease that is
 * shorter than this time is extended first, as far as the policy's longest TTL allows.
 *
 * <p>Each lock has a lease of its own, also when the client uses sessions, because both times must
 * hold after the process has ended.
 *
 * <p>No lock outlasts the policy's maximum hold time (24 h by default). ShedLock can't stop a task,
 * so a task that is cut off from the cluster for longer than the TTL goes on without its lock; the
 * client logs that. An extension doesn't change the TTL.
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
   * Returns the lock of the task that runs on this thread, for its {@linkplain HeldLock#token
   * fencing token} and to {@linkplain HeldLock#check check} it. Leave its release to ShedLock.
   *
   * @throws IllegalStateException outside such a task
   */
  public static HeldLock currentLock() {
    return OpenLocks.ofCurrentThread()
        .newest()
        .orElseThrow(
            () ->
                new IllegalStateException(
                    "this thread has no lock: call currentLock in a task that ShedLock runs"));
  }

  /**
   * Takes the lock if it is free.
   *
   * @throws KunciException when no server is available; then the task doesn't run
   */
  @Override
  public Optional<SimpleLock> lock(LockConfiguration times) {
    Duration longest = Collections.max(List.of(times.getLockAtMostFor(), TTL_MIN));
    Instant askedAt = ClockProvider.now();
    Optional<HeldLock> lock =
        client
            .lock(prefix + times.getName())
            .ttl(Collections.min(List.of(ttlMax, longest)))
            .withoutSession()
            .tryAcquire();
    Optional<SimpleLock> taken = Optional.empty();
    try {
      OpenLocks open = OpenLocks.ofCurrentThread();
      taken = lock.flatMap(held -> bounded(open, held, askedAt, times));
      if (taken.isPresent()) {
        open.add(lock.orElseThrow());
      }
      return taken;
    } finally {
      if (taken.isEmpty()) {
        lock.ifPresent(HeldLock::releaseAsync);
      }
    }
  }

  private static Optional<SimpleLock> bounded(
      OpenLocks open, HeldLock held, Instant askedAt, LockConfiguration times) {
    // ShedLock's clock is a wall clock, and may have been set back.
    Instant now = ClockProvider.now();
    Duration atLeast =
        Collections.min(
            List.of(between(now, times.getLockAtLeastUntil()), times.getLockAtLeastFor()));
    // The cluster counts from the grant, which came after the asking, so it never opens too early.
    Duration closedFor = atLeast.isZero() ? Duration.ZERO : between(askedAt, now).plus(atLeast);
    try {
      held.keepBetween(atLeast, times.getLockAtMostFor());
      return Optional.of(new TaskLock(open, held, askedAt, closedFor, times));
    } catch (LockLostException e) {
      return Optional.empty();
    }
  }

  private static Duration between(Instant start, Instant end) {
    return end.isBefore(start) ? Duration.ZERO : Duration.between(start, end);
  }

  private static final class TaskLock extends AbstractSimpleLock {
    private final OpenLocks open;
    private final HeldLock held;
    private final Instant askedAt;
    private final Duration closedFor;

    TaskLock(
        OpenLocks open,
        HeldLock held,
        Instant askedAt,
        Duration closedFor,
        LockConfiguration times) {
      super(times);
      this.open = open;
      this.held = held;
      this.askedAt = askedAt;
      this.closedFor = closedFor;
    }

    @Override
    protected void doUnlock() {
      open.remove(held);
      try {
        held.releaseAndStayClosed(closedFor);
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
      return bounded(open, held, askedAt, times);
    }
  }
}
