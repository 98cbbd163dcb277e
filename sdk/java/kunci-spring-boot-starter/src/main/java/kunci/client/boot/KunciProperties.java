package kunci.client.boot;

import java.time.Duration;
import kunci.client.ThreadLocks;
import kunci.client.shedlock.KunciLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.NestedConfigurationProperty;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The starter's properties. An unknown one is an error, since a typo could select another cluster.
 */
@ConfigurationProperties(prefix = "kunci", ignoreUnknownFields = false)
record KunciProperties(
    @NestedConfigurationProperty @DefaultValue ClientProperties client,
    @DefaultValue Locks locks,
    @DefaultValue Shedlock shedlock,
    @DefaultValue Health health) {
  /**
   * The options of {@link ThreadLocks}.
   *
   * @param prefix What comes before the name of a lock in its resource.
   * @param ttl Longest time that others wait for a holder that died.
   */
  record Locks(@DefaultValue("") String prefix, @DefaultValue("30s") Duration ttl) {}

  /**
   * The options of {@link KunciLockProvider}.
   *
   * @param prefix What comes before the name of a task in its resource.
   * @param ttlMax Longest time that a task stays locked after its process died. By default 15s for
   *     a task without any lockAtMostFor, and 1h for others.
   * @param defaultLockAtMostFor Limit for a task without its own. ShedLock reads it.
   */
  record Shedlock(
      @DefaultValue("shedlock/") String prefix,
      Duration ttlMax,
      @DefaultValue("366d") String defaultLockAtMostFor) {
    /**
     * The lockAtMostFor of a task for which the application names none: 366 days, which no policy's
     * maximum hold time exceeds. A provider sees only the time, so the nanosecond tells it from a
     * time that the application has asked for.
     */
    static final String UNNAMED_LIMIT = "PT8784H0.000000001S";

    Duration ttlMaxOf(LockConfiguration task) {
      if (ttlMax != null) {
        return ttlMax;
      }
      return task.getLockAtMostFor().equals(Duration.parse(UNNAMED_LIMIT))
          ? Duration.ofSeconds(15)
          : Duration.ofHours(1);
    }
  }

  /**
   * The options of the health indicator.
   *
   * @param resource Resource whose status is read. It is never locked.
   */
  record Health(@DefaultValue("health") String resource) {}
}
