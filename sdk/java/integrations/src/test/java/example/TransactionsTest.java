package example;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.LockRequest;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabase;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseBuilder;
import org.springframework.jdbc.datasource.embedded.EmbeddedDatabaseType;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionDefinition;

/** Tests the client's own locks in Spring's transactions. */
@ExtendWith(KunciExtension.class)
class TransactionsTest {
  private static final Duration HOUR = Duration.ofHours(1);

  private final EmbeddedDatabase database =
      new EmbeddedDatabaseBuilder()
          .setType(EmbeddedDatabaseType.H2)
          .generateUniqueName(true)
          .build();
  private final PlatformTransactionManager manager = new DataSourceTransactionManager(database);
  private final TestServer kunci;
  private final Client client;
  private final LockRequest request;
  private final LockRequest unpaused;

  TransactionsTest(TestServer kunci) {
    this.kunci = kunci;
    client = kunci.client();
    request = client.lock("r").ttl(HOUR);
    unpaused = request.retryAfter(Duration.ZERO);
  }

  @AfterEach
  void stopDatabase() {
    database.shutdown();
  }

  @Test
  void everyWayToReleaseWaitsForTheCommit() throws Exception {
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    client.lock("run").run(lock -> {});
    client.lock("close").acquire().close();
    client.lock("release").acquire().release();
    client.lock("async").acquire().releaseAsync().join();
    assertEquals(4, client.list("").locks().size());
    manager.commit(transaction);
    assertEquals(List.of(), client.list("").locks());
  }

  @Test
  void aLockWaitsOnlyForTheTransactionInWhichItIsReleased() throws Exception {
    TransactionStatus outer = begin(PROPAGATION_REQUIRED);
    TransactionStatus inner = begin(PROPAGATION_REQUIRES_NEW);
    request.run(lock -> {});
    assertTrue(isHeld());
    manager.commit(inner);
    assertFalse(isHeld());
    manager.commit(outer);
  }

  @ParameterizedTest
  @ValueSource(
      ints = {
        PROPAGATION_REQUIRED,
        PROPAGATION_REQUIRES_NEW,
        PROPAGATION_NESTED,
        PROPAGATION_NOT_SUPPORTED
      })
  void aLockThatIsTakenAgainFurtherInsideWaitsForTheOuterTransaction(int propagation)
      throws Exception {
    TransactionStatus outer = begin(PROPAGATION_REQUIRED);
    long token = request.call(HeldLock::token);
    TransactionStatus inner = begin(propagation);
    assertEquals(token, (long) request.call(HeldLock::token));
    manager.rollback(inner);
    assertTrue(isHeld());
    manager.rollback(outer);
    assertFalse(isHeld());
  }

  @Test
  void aLockThatIsTakenAgainOutlastsTheCommit() throws Exception {
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    request.run(lock -> {});
    try (HeldLock again = request.acquire()) {
      assertTrue(request.tryAcquire().isEmpty());
      manager.commit(transaction);
      again.check();
      assertTrue(isHeld());
    }
    assertFalse(isHeld());
  }

  @Test
  void aScopeWithoutATransactionDelaysNoRelease() throws Exception {
    TransactionStatus none = begin(PROPAGATION_SUPPORTS);
    request.run(lock -> {});
    assertFalse(isHeld());
    manager.commit(none);
  }

  @Test
  void aRequestThatWouldWaitForItsOwnTransactionIsRefused() throws Exception {
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    request.shared().run(lock -> {});
    for (LockRequest other : List.of(request, client.locks(List.of("q", "r")))) {
      assertInvalid(other::acquire);
      assertTrue(other.tryAcquire().isEmpty());
    }
    manager.commit(transaction);
  }

  @Test
  void aReturnedFutureKeepsItsLockFromTheSameTransactionAndBeyondIt() throws Exception {
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    var work = new CompletableFuture<Void>();
    assertSame(work, request.call(lock -> work));
    assertTrue(request.tryAcquire().isEmpty());
    manager.commit(transaction);
    assertTrue(isHeld());
    work.complete(null);
    assertFalse(isHeld());
  }

  @Test
  void aLossBeforeTheCommitRollsTheTransactionBack() throws Exception {
    var sql = new JdbcTemplate(database);
    sql.execute("CREATE TABLE payments (invoice int)");
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    HeldLock lock = request.acquire();
    sql.update("INSERT INTO payments VALUES (42)");
    lock.close();
    kunci.lose(lock);
    assertThrows(LockLostException.class, () -> manager.commit(transaction));
    assertEquals(List.of(), sql.queryForList("SELECT * FROM payments"));
  }

  @Test
  void aJobIsDoneOnlyIfItsTransactionCommits() throws Exception {
    TransactionStatus first = begin(PROPAGATION_REQUIRED);
    assertTrue(unpaused.runOnce(HOUR, lock -> {}));
    assertFalse(unpaused.runOnce(HOUR, lock -> {}));
    manager.rollback(first);
    TransactionStatus second = begin(PROPAGATION_REQUIRED);
    assertTrue(unpaused.runOnce(HOUR, lock -> {}));
    manager.commit(second);
    assertFalse(unpaused.runOnce(HOUR, lock -> {}));
  }

  @Test
  void aJobWithAPeriodDoesNotStandByForItsOwnTransaction() throws Exception {
    LockRequest job = unpaused.every(HOUR);
    TransactionStatus first = begin(PROPAGATION_REQUIRED);
    assertTrue(job.runOnce(lock -> {}));
    assertFalse(job.runOnce(lock -> fail("it ran twice")));
    manager.rollback(first);
    TransactionStatus second = begin(PROPAGATION_REQUIRED);
    assertThrows(IOException.class, () -> job.runOnce(TransactionsTest::failingJob));
    assertInvalid(() -> job.runOnce(lock -> fail("it ran")));
    manager.commit(second);
    TransactionStatus third = begin(PROPAGATION_REQUIRED);
    assertTrue(job.runOnce(HeldLock::close));
    manager.commit(third);
    assertFalse(job.runOnce(lock -> fail("it ran twice")));
  }

  @Test
  void aStandbyTakesOverAJobWhoseTransactionRollsBack() throws Exception {
    LockRequest job = unpaused.every(HOUR);
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    assertTrue(job.runOnce(lock -> {}));
    var standby = new FutureTask<>(() -> job.runOnce(lock -> {}));
    new Thread(standby).start();
    while (client.status("r").queueLength() == 0) {
      Thread.sleep(10);
    }
    manager.rollback(transaction);
    assertTrue(standby.get());
  }

  @Test
  void aJobWithoutAPeriodRunsAgainInTheTransactionInWhichItFailedOrWasUndone() throws Exception {
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    assertThrows(IOException.class, () -> request.runOnce(HOUR, TransactionsTest::failingJob));
    TransactionStatus around = begin(PROPAGATION_NESTED);
    assertTrue(request.runOnce(HOUR, lock -> {}));
    manager.rollback(around);
    assertTrue(request.runOnce(HOUR, lock -> {}));
    manager.commit(transaction);
    assertFalse(request.runOnce(HOUR, lock -> fail("it ran again")));
  }

  @Test
  void aJobIsUndoneWithItsOwnSavepointOnly() throws Exception {
    TransactionStatus first = begin(PROPAGATION_REQUIRED);
    TransactionStatus around = begin(PROPAGATION_NESTED);
    assertTrue(unpaused.runOnce(HOUR, lock -> {}));
    manager.rollback(around);
    manager.commit(first);
    TransactionStatus second = begin(PROPAGATION_REQUIRED);
    assertTrue(unpaused.runOnce(HOUR, lock -> {}));
    manager.rollback(begin(PROPAGATION_NESTED));
    manager.commit(second);
    assertFalse(unpaused.runOnce(HOUR, lock -> {}));
  }

  @Test
  void aTransactionNeitherSkipsNorRepeatsAStartThatTheServerHasToDecide() throws Exception {
    TransactionStatus transaction = begin(PROPAGATION_REQUIRED);
    LockRequest daily = request.cron("@daily");
    assertTrue(daily.runOnce(lock -> {}));
    assertFalse(daily.runOnce(lock -> fail("it ran twice")));
    assertInvalid(() -> daily.again().runOnce(lock -> fail("it ran")));
    assertInvalid(() -> request.cron("@hourly").runOnce(lock -> fail("it ran")));
    for (LockRequest job :
        List.of(client.lock("p").attempts(1), client.lock("q").retryAfter(HOUR))) {
      assertThrows(IOException.class, () -> job.runOnce(HOUR, TransactionsTest::failingJob));
      assertInvalid(() -> job.runOnce(HOUR, lock -> fail("it ran")));
    }
    manager.rollback(transaction);
    assertEquals(
        2,
        kunci.journal().stream()
            .filter(entry -> entry.request().contains(" cause=java.io.IOException "))
            .count());
  }

  private static void assertInvalid(Executable call) {
    assertEquals(ErrorKind.INVALID, assertThrows(KunciException.class, call).kind());
  }

  private static void failingJob(HeldLock lock) throws IOException {
    throw new IOException("the job's own error");
  }

  private TransactionStatus begin(int propagation) {
    return manager.getTransaction(new DefaultTransactionDefinition(propagation));
  }

  private boolean isHeld() {
    return client.status("r").isHeld();
  }
}
