package kunci.client.shedlock;

import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Function;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.KunciException;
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
 * <p><b>lockAtLeastFor.</b> The lock is released when the task returns or throws, and the cluster
 * keeps the resource closed for the rest of this time, without the process. A time beyond the
 * policy's {@code closeMsMax} (35 days on a new cluster) is refused before the task, or by the
 * extension that asks for it. In case the process dies during the task, a lease that is shorter
 * than this time is extended first, as far as the policy's longest TTL allows.
 *
 * <p>ShedLock doesn't show a task's result to a provider. So a task must wait for its own work,
 * unless it is a {@code @SchedulerLock} method under the Spring Boot starter.
 *
 * <p>Each lock has a lease of its own, also when the client uses sessions, because both times must
 * hold after the process has ended.
 *
 * <p>If ShedLock unlocks inside a transaction of Spring, the lock is kept until that has ended. So
 * the order of {@code @SchedulerLock} and {@code @Transactional} doesn't matter.
 *
 * <p>ShedLock can't stop a task, so a task that is cut off from the cluster for longer than the TTL
 * goes on without its lock; the client logs that, and {@link #currentLock} is lost before another
 * process can start the task. An extension doesn't change the TTL.
 */
public final class KunciLockProvider implements ExtensibleLockProvider {
  /** The shortest TTL that any policy allows. */
  private static final Duration TTL_MIN = Duration.ofSeconds(1);

  private final Client client;
  private final String prefix;
  private final Function<LockConfiguration, Duration> ttlMax;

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
    this(client, prefix, task -> ttlMax);
    Objects.requireNonNull(ttlMax, "ttlMax");
  }

  /** Makes a provider whose longest TTL depends on the task. */
  public KunciLockProvider(
      Client client, String prefix, Function<LockConfiguration, Duration> ttlMax) {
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
   * @throws KunciException when no server is available, or lockAtLeastFor is beyond the policy;
   *     then the task doesn't run
   */
  @Override
  public Optional<SimpleLock> lock(LockConfiguration times) {
    Duration longest = Collections.max(List.of(times.getLockAtMostFor(), TTL_MIN));
    Duration ttl = Collections.min(List.of(ttlMax.apply(times), longest));
    return TaskLock.tryAcquire(
        client.lock(prefix + times.getName()).ttl(ttl).withoutSession(), times);
  }
}
