package example;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;
import kunci.client.Client;
import kunci.client.LockLostException;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import kunci.client.shedlock.KunciLockProvider;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.TestContextManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Tests ShedLock's tasks in applications with a transaction manager and a database. */
@ExtendWith(KunciExtension.class)
class TransactionalTasksTest {
  private static final String RESOURCE = "shedlock/pay";

  private final TestServer kunci;
  private final Client observer;
  private ConfigurableApplicationContext context;
  private Billing billing;

  @EnableAutoConfiguration
  @Import(Billing.class)
  static class Plain {}

  @EnableScheduling
  @EnableAsync
  @EnableTransactionManagement
  static class OwnTransactions extends Plain {}

  @EnableTransactionManagement(order = 0)
  @EnableSchedulerLock(defaultLockAtMostFor = "10m", order = 1)
  static class TransactionFirst extends Plain {}

  @EnableTransactionManagement(order = 1)
  @EnableSchedulerLock(defaultLockAtMostFor = "10m", order = 0)
  static class LockFirst extends Plain {}

  @EnableTransactionManagement
  @EnableSchedulerLock(defaultLockAtMostFor = "10m")
  @Import(Billing.class)
  static class WithoutStarter {
    @Bean
    DataSource database() {
      return new EmbeddedDatabaseBuilder()
          .setType(EmbeddedDatabaseType.H2)
          .generateUniqueName(true)
          .build();
    }

    @Bean
    PlatformTransactionManager transactionManager(DataSource database) {
      return new DataSourceTransactionManager(database);
    }

    @Bean
    Client client(@Value("${kunci.client.endpoints}") String endpoint) {
      return Client.connect(endpoint);
    }

    @Bean
    LockProvider provider(Client client) {
      return new KunciLockProvider(client);
    }
  }

  static class Billing {
    private final JdbcTemplate database;

    Billing(DataSource source) {
      database = new JdbcTemplate(source);
      database.execute("CREATE TABLE payments (invoice int)");
    }

    @SchedulerLock(name = "pay")
    @Transactional
    public void pay(Runnable beforeCommit) {
      if (payments() == 0) {
        database.update("INSERT INTO payments VALUES (42)");
      }
      TransactionSynchronizationManager.registerSynchronization(
          new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean isReadOnly) {
              beforeCommit.run();
            }
          });
    }

    @SchedulerLock(name = "pay")
    public Long token() {
      return KunciLockProvider.currentLock().token();
    }

    @SchedulerLock(name = "pay", lockAtLeastFor = "5m")
    public Boolean runsRarely() {
      return true;
    }

    public int payments() {
      return database.queryForObject("SELECT count(*) FROM payments", Integer.class);
    }
  }

  /** A user's test, which Spring runs in a transaction that it rolls back. */
  @ContextConfiguration(classes = WithoutStarter.class)
  @Transactional
  static class RolledBack {
    public void test() {}
  }

  TransactionalTasksTest(TestServer kunci) {
    this.kunci = kunci;
    observer = kunci.client();
  }

  @AfterEach
  void stop() {
    if (context != null) {
      context.close();
    }
  }

  @ParameterizedTest
  @ValueSource(
      classes = {
        Plain.class,
        OwnTransactions.class,
        TransactionFirst.class,
        LockFirst.class,
        WithoutStarter.class
      })
  void aRunJustBeforeAnothersCommitDoesNotPayAgain(Class<?> application) {
    start(application);
    billing.pay(this::payOnAnotherThread);
    assertEquals(1, billing.payments());
    assertFalse(isHeld());
  }

  @Test
  void aTransactionalCallerKeepsTheLockAndRunsTheTaskAgain() {
    start(LockFirst.class);
    inTransaction(
        () -> {
          billing.pay(() -> {});
          payOnAnotherThread();
          assertEquals(observer.status(RESOURCE).holder().orElseThrow().token(), billing.token());
          assertTrue(isHeld());
        });
    assertEquals(1, billing.payments());
    assertFalse(isHeld());
  }

  @Test
  void lockAtLeastForHoldsInAndAfterATransaction() {
    start(Plain.class);
    inTransaction(
        () -> {
          assertEquals(true, billing.runsRarely());
          assertEquals(null, billing.runsRarely());
        });
    assertFalse(isHeld());
    assertEquals(null, billing.runsRarely());
  }

  @Test
  void aTaskThatHasLostItsLockIsRolledBack() {
    start(TransactionFirst.class);
    assertThrows(
        LockLostException.class,
        () ->
            inTransaction(
                () -> {
                  billing.pay(() -> {});
                  var kept =
                      context.getBean(Client.class).lock(RESOURCE).tryAcquire().orElseThrow();
                  kept.close();
                  kunci.lose(RESOURCE);
                  kept.lost().join();
                }));
    assertEquals(0, billing.payments());
  }

  @Test
  void aTestThatRollsBackRunsATaskTwiceAndLeavesItsLockFree() throws Exception {
    System.setProperty("kunci.client.endpoints", kunci.endpoint());
    var spring = new TestContextManager(RolledBack.class);
    try {
      context = (ConfigurableApplicationContext) spring.getTestContext().getApplicationContext();
    } finally {
      System.clearProperty("kunci.client.endpoints");
    }
    billing = context.getBean(Billing.class);
    var test = new RolledBack();
    spring.beforeTestMethod(test, RolledBack.class.getMethod("test"));
    billing.pay(() -> {});
    assertTrue(billing.token() > 0);
    assertEquals(1, billing.payments());
    spring.afterTestMethod(test, RolledBack.class.getMethod("test"), null);
    assertEquals(0, billing.payments());
    assertFalse(isHeld());
  }

  private void start(Class<?> application) {
    context = SpringApplication.run(application, "--kunci.client.endpoints=" + kunci.endpoint());
    billing = context.getBean(Billing.class);
  }

  private void payOnAnotherThread() {
    CompletableFuture.runAsync(() -> billing.pay(() -> {})).join();
  }

  private void inTransaction(Runnable work) {
    new TransactionTemplate(context.getBean(PlatformTransactionManager.class))
        .executeWithoutResult(status -> work.run());
  }

  private boolean isHeld() {
    return observer.status(RESOURCE).isHeld();
  }
}
