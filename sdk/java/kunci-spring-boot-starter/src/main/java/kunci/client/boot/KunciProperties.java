package kunci.client.boot;

import java.time.Duration;
import kunci.client.ThreadLocks;
import kunci.client.shedlock.KunciLockProvider;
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
   * @param ttlMax Longest time that a task stays locked after its process died.
   * @param defaultLockAtMostFor Limit for a task without its own. ShedLock reads it.
   */
  record Shedlock(
      @DefaultValue("shedlock/") String prefix,
      @DefaultValue("1h") Duration ttlMax,
      @DefaultValue("1h") String defaultLockAtMostFor) {}

  /**
   * The options of the health indicator.
   *
   * @param resource Resource whose status is read. It is never locked.
   */
  record Health(@DefaultValue("health") String resource) {}
}
