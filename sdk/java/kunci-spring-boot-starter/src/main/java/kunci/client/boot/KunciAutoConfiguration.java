package kunci.client.boot;

import kunci.client.Client;
import kunci.client.Hooks;
import kunci.client.ThreadLocks;
import kunci.client.shedlock.KunciLockProvider;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.ExtendedLockConfigurationExtractor;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import org.springframework.aop.Advisor;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnExpression;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Role;

/**
 * Sets kunci up in Spring Boot 3 or 4. A bean of your own replaces each of these.
 *
 * <p><b>A {@link Client}</b>, which connects at its first request and uses your {@link Hooks} bean.
 * Under {@code kunci.client}, the properties {@code endpoints}, {@code owner}, {@code ca-file},
 * {@code cert-file}, {@code key-file}, {@code access-token-file}, {@code access-token}, {@code
 * best-effort}, {@code sessions}, {@code discover} and {@code retry-timeout} set the options of
 * {@link Client.Builder}. Without {@code endpoints}, {@linkplain Client.Builder#connect the
 * environment} fills in the rest.
 *
 * <p><b>{@link ThreadLocks}</b>, with {@code kunci.locks.prefix} (empty) and {@code
 * kunci.locks.ttl} (30s).
 *
 * <p><b>A {@link KunciLockProvider}</b>, with {@code kunci.shedlock.prefix} ({@code shedlock/}) and
 * {@code kunci.shedlock.ttl-max} (1h, but 15s for a task without a lockAtMostFor in any annotation
 * or property). Unless the application has its own {@code @EnableSchedulerLock}, the starter turns
 * {@code @SchedulerLock} on, with {@code kunci.shedlock.default-lock-at-most-for} (366d, so a task
 * keeps its lock for as long as it runs). A task that returns a future keeps its lock until the
 * future completes. A scheduled reactive method or a Kotlin coroutine stops the start of the
 * application.
 *
 * <p><b>{@code kunciHealthIndicator}</b>, if Actuator is present and {@code
 * management.health.kunci.enabled} isn't false. It reads the status of {@code
 * kunci.health.resource} ({@code health}), which needs a quorum. It reports {@code UP} after an
 * answer, {@code UNKNOWN} if the client lacks the right to read that resource, and otherwise {@code
 * DOWN} within 5 s.
 */
@AutoConfiguration
@EnableConfigurationProperties(KunciProperties.class)
public final class KunciAutoConfiguration {
  private static final String HAS_HEALTH =
      "${management.health.kunci.enabled:${management.health.defaults.enabled:true}}";

  KunciAutoConfiguration() {}

  @Bean
  @ConditionalOnMissingBean
  Client kunciClient(KunciProperties properties, ObjectProvider<Hooks> hooks) {
    Client.Builder builder = properties.client().builder();
    hooks.ifAvailable(builder::hooks);
    return builder.build(properties.client().endpoints().toArray(String[]::new));
  }

  @Bean
  @ConditionalOnMissingBean
  ThreadLocks kunciLocks(Client client, KunciProperties properties) {
    return new ThreadLocks(client, properties.locks().prefix(), properties.locks().ttl());
  }

  @Bean
  @ConditionalOnMissingBean(LockProvider.class)
  KunciLockProvider kunciLockProvider(Client client, KunciProperties properties) {
    return new KunciLockProvider(
        client, properties.shedlock().prefix(), properties.shedlock()::ttlMaxOf);
  }

  @Bean
  static TaskCheck kunciTaskCheck(ListableBeanFactory beans) {
    return new TaskCheck(beans);
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static Advisor kunciTaskResults(ListableBeanFactory beans) {
    return TaskResults.advisor(beans);
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnMissingBean(ExtendedLockConfigurationExtractor.class)
  @EnableSchedulerLock(
      defaultLockAtMostFor =
          "${kunci.shedlock.default-lock-at-most-for:"
              + KunciProperties.Shedlock.UNNAMED_LIMIT
              + "}")
  static class SchedulerLocks {}

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(org.springframework.boot.actuate.health.HealthIndicator.class)
  @ConditionalOnExpression(HAS_HEALTH)
  static class Boot3Health {
    @Bean
    @ConditionalOnMissingBean(name = "kunciHealthIndicator")
    org.springframework.boot.actuate.health.HealthIndicator kunciHealthIndicator(
        Client client, KunciProperties properties) {
      return () -> {
        ClusterHealth health = ClusterHealth.check(client, properties.health().resource());
        return org.springframework.boot.actuate.health.Health.status(health.status())
            .withDetails(health.details())
            .build();
      };
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(org.springframework.boot.health.contributor.HealthIndicator.class)
  @ConditionalOnExpression(HAS_HEALTH)
  static class Boot4Health {
    @Bean
    @ConditionalOnMissingBean(name = "kunciHealthIndicator")
    org.springframework.boot.health.contributor.HealthIndicator kunciHealthIndicator(
        Client client, KunciProperties properties) {
      return () -> {
        ClusterHealth health = ClusterHealth.check(client, properties.health().resource());
        return org.springframework.boot.health.contributor.Health.status(health.status())
            .withDetails(health.details())
            .build();
      };
    }
  }
}
