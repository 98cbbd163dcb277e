package example;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;
import java.util.stream.Stream;
import kunci.client.Client;
import kunci.client.HeldLock;
import kunci.client.Hooks;
import kunci.client.KunciException;
import kunci.client.ThreadLocks;
import kunci.client.junit.TestServer;
import kunci.client.shedlock.KunciLockProvider;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.expression.spel.standard.SpelExpressionParser;

/** Tests the starter's beans in real applications, against a server that requires a token. */
class StarterTest extends WithProcesses {
  private final TestServer kunci = TestServer.startWithAccess();
  private final String token = kunci.accessToken().orElseThrow();

  @EnableAutoConfiguration
  static class Plain {
    @Bean
    Job job() {
      return new Job();
    }
  }

  @EnableSchedulerLock(defaultLockAtMostFor = "7m")
  static class Customized extends Plain {
    final AtomicInteger releases = new AtomicInteger();

    @Bean
    LockProvider provider(Client client) {
      return new KunciLockProvider(client, "own/", Duration.ofHours(1));
    }

    @Bean
    Hooks hooks() {
      return new Hooks() {
        @Override
        public void onRelease(String resource, Duration held) {
          releases.incrementAndGet();
        }
      };
    }
  }

  static class Job {
    @SchedulerLock(name = "job")
    public String describeLock(Client client) {
      String resource = KunciLockProvider.currentLock().resource();
      return resource + " " + client.status(resource).holder().orElseThrow().remaining();
    }

    @SchedulerLock(name = "long")
    public void workForTwoHours(TestServer kunci) throws InterruptedException {
      HeldLock lock = KunciLockProvider.currentLock();
      for (int i = 0; i < 5; i++) {
        kunci.advance(Duration.ofMinutes(24));
        while (lock.remaining().toMinutes() < 50) {
          lock.awaitCertain();
          Thread.sleep(10);
        }
      }
    }

    @SchedulerLock(name = "hourly", lockAtMostFor = "1h")
    public String describeHourly(Client client) {
      return describeLock(client);
    }

    @SchedulerLock(name = "weekly", lockAtLeastFor = "PT167H", lockAtMostFor = "7d")
    public String describeWeekly(Client client) {
      return describeLock(client);
    }
  }

  @AfterEach
  void endServer() {
    kunci.close();
  }

  @Test
  void propertiesConfigureTheClientItsLocksAndShedLock() {
    try (var context =
        run(
            Plain.class,
            "kunci.client.owner=shop",
            "kunci.locks.prefix=orders/",
            "kunci.locks.ttl=9m",
            "kunci.shedlock.prefix=jobs/",
            "kunci.shedlock.default-lock-at-most-for=8m")) {
      Lock lock = context.getBean(ThreadLocks.class).get("42");
      lock.lock();
      var holder = kunci.client().status("orders/42").holder().orElseThrow();
      lock.unlock();
      assertEquals("shop PT9M", holder.owner() + " " + holder.remaining());
      assertEquals("jobs/job PT8M", context.getBean(Job.class).describeLock(kunci.client()));
      assertThrows(IllegalStateException.class, KunciLockProvider::currentLock);
    }
  }

  @Test
  void aPropertySetsTheRetryTimeout() {
    try (var context = run(Plain.class, "kunci.client.retry-timeout=7ms")) {
      kunci.noLeader(Duration.ofMinutes(1));
      Client client = context.getBean(Client.class);
      String message = assertThrows(KunciException.class, client.lock("r")::acquire).getMessage();
      assertTrue(message.contains("within 7"), message);
    }
  }

  @Test
  void onlyATaskWithoutLockAtMostForGetsAShortTtl() {
    try (var context = run(Plain.class)) {
      Job job = context.getBean(Job.class);
      assertEquals("shedlock/job PT15S", job.describeLock(kunci.client()));
      assertEquals("shedlock/hourly PT1H", job.describeHourly(kunci.client()));
    }
  }

  @Test
  void aTaskWithoutLockAtMostForKeepsItsLockForAsLongAsItRuns() throws Exception {
    var application = new SpringApplication(Plain.class);
    application.addInitializers(
        context -> context.getBeanFactory().registerSingleton("client", kunci.client()));
    try (var context = application.run("--kunci.shedlock.ttl-max=1h")) {
      context.getBean(Job.class).workForTwoHours(kunci);
    }
  }

  @Test
  void ttlMaxAppliesToEveryTask() {
    try (var context = run(Plain.class, "kunci.shedlock.ttl-max=5m")) {
      Job job = context.getBean(Job.class);
      assertEquals("shedlock/job PT5M", job.describeLock(kunci.client()));
      assertEquals("shedlock/hourly PT5M", job.describeHourly(kunci.client()));
    }
  }

  @Test
  void aWeeklyTaskRunsOnceAWeek() {
    try (var context = run(Plain.class)) {
      Job job = context.getBean(Job.class);
      assertNotNull(job.describeWeekly(kunci.client()));
      kunci.advance(Duration.ofHours(166));
      assertNull(job.describeWeekly(kunci.client()));
      kunci.advance(Duration.ofHours(2));
      assertNotNull(job.describeWeekly(kunci.client()));
    }
  }

  @Test
  void theApplicationsOwnBeansAndShedLockSettingsWin() {
    try (var context = run(Customized.class, "management.health.kunci.enabled=false")) {
      assertEquals("own/job PT7M", context.getBean(Job.class).describeLock(kunci.client()));
      assertEquals(1, context.getBean(Customized.class).releases.get());
      assertFalse(context.containsBean("kunciHealthIndicator"));
    }
  }

  @Test
  void healthIsDownWhileThereIsNoLeader() {
    try (var context = run(Plain.class)) {
      kunci.noLeader(Duration.ofMinutes(1));
      assertEquals("DOWN", health(context));
      kunci.restoreLeader();
      assertEquals("UP", health(context));
    }
  }

  @Test
  void healthIsUnknownWithoutTheRightToRead() throws Exception {
    variables.putAll(Map.of("KUNCI_ENDPOINTS", kunci.endpoint(), "KUNCI_ACCESS_TOKEN", token));
    outputOf(kunci("access caller put nobody"));
    outputOf(kunci("access token new nobody --file nobody.token"));
    try (var context =
        run(Plain.class, "kunci.client.access-token-file=" + directory.resolve("nobody.token"))) {
      assertEquals("UNKNOWN", health(context));
    }
  }

  @Test
  void propertiesGiveTheClientItsAuthorityAndCertificate() throws Exception {
    for (String arguments : List.of("ca", "node 1 --host 127.0.0.1", "client shop")) {
      outputOf(kunci("cert " + arguments));
    }
    String address = "127.0.0.1:" + freePort();
    kunci(
        "server --tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem"
            + " --client-cert-required --data data --listen "
            + address);
    String files = " --ca ca.pem --cert client-shop.pem --key client-shop.key";
    while (kunci("ready --endpoints " + address + files).waitFor() != 0) {
      Thread.sleep(50);
    }
    String endpoints = "--kunci.client.endpoints=" + address;
    String ca = "--kunci.client.ca-file=" + directory.resolve("ca.pem");
    String cert = "--kunci.client.cert-file=" + directory.resolve("client-shop.pem");
    String key = "--kunci.client.key-file=" + directory.resolve("client-shop.key");
    try (var with = SpringApplication.run(Plain.class, endpoints, ca, cert, key);
        var without = SpringApplication.run(Plain.class, endpoints, ca)) {
      assertEquals("UP", health(with));
      assertEquals("DOWN", health(without));
    }
  }

  @Test
  void aMistypedPropertyOrHalfAPairStopsTheStart() {
    for (String name : List.of("kunci.endpoints", "kunci.client.cafil", "kunci.client.key-file")) {
      Throwable error = assertThrows(RuntimeException.class, () -> run(Plain.class, name + "=x"));
      assertTrue(NestedExceptionUtils.getMostSpecificCause(error).getMessage().contains(name));
    }
  }

  private ConfigurableApplicationContext run(Class<?> application, String... properties) {
    kunci.freeze();
    var common =
        Stream.of(
            "kunci.client.endpoints=" + kunci.endpoint(), "kunci.client.access-token=" + token);
    return SpringApplication.run(
        application,
        Stream.concat(common, Stream.of(properties)).map("--"::concat).toArray(String[]::new));
  }

  /** The endpoint's class differs between the versions of Spring Boot. */
  private static Object health(ConfigurableApplicationContext context) {
    return new SpelExpressionParser()
        .parseExpression("healthForPath('kunci').status.code")
        .getValue(context.getBean("healthEndpoint"));
  }
}
