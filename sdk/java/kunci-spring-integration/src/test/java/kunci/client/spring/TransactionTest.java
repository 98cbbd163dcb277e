package kunci.client.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.Lock;
import kunci.client.Client;
import kunci.client.RememberedNames;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabase;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;

/** Tests the registry's locks in a transaction. */
@ExtendWith(KunciExtension.class)
class TransactionTest {
  private final EmbeddedDatabase database =
      new EmbeddedDatabaseBuilder()
          .setType(EmbeddedDatabaseType.H2)
          .generateUniqueName(true)
          .build();
  private final JdbcTemplate sql = new JdbcTemplate(database);
  private final PlatformTransactionManager manager = new DataSourceTransactionManager(database);
  private final Client client;
  private final KunciLockRegistry registry;

  TransactionTest(TestServer kunci) {
    client = kunci.client();
    registry = new KunciLockRegistry(client, "", Duration.ofHours(1));
  }

  @AfterEach
  void stopDatabase() {
    database.shutdown();
  }

  @Test
  void theNextThreadSeesTheCommitAndDoesNotBlockTheTransactionsOwn() throws Exception {
    sql.execute("CREATE TABLE payments (invoice int)");
    TransactionStatus transaction = manager.getTransaction(null);
    registry.executeLocked("r", () -> sql.update("INSERT INTO payments VALUES (42)"));
    var next =
        new FutureTask<>(
            () ->
                registry.executeLocked(
                    "r", () -> sql.queryForList("SELECT * FROM payments").size()));
    new Thread(next).start();
    while (client.status("r").queueLength() == 0 && !next.isDone()) {
      Thread.sleep(10);
    }
    Lock again = registry.obtain("r");
    again.lock();
    assertTrue(again.tryLock());
    again.unlock();
    again.unlock();
    manager.commit(transaction);
    assertEquals(1, next.get());
    assertEquals(0, RememberedNames.count(registry.locks));
  }

  @Test
  void aRollbackReleasesTheLock() throws Exception {
    TransactionStatus transaction = manager.getTransaction(null);
    registry.executeLocked("r", Duration.ofMinutes(10), () -> {});
    assertTrue(client.status("r").isHeld());
    manager.rollback(transaction);
    assertFalse(client.status("r").isHeld());
  }
}
