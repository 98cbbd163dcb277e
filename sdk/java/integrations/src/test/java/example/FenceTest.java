package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.attribute.PosixFilePermissions;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import kunci.client.Client;
import kunci.client.ErrorKind;
import kunci.client.Fence;
import kunci.client.HeldLock;
import kunci.client.KunciException;
import kunci.client.LockLostException;
import kunci.client.junit.KunciExtension;
import kunci.client.junit.TestServer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests the fence with a real PostgreSQL and its JDBC driver. */
@ExtendWith(KunciExtension.class)
class FenceTest extends WithProcesses {
  private String url;
  private Connection database;

  /** Takes the lock, and writes when its input ends. */
  static final class Zombie {
    public static void main(String[] arguments) throws Exception {
      try (Connection database = DriverManager.getConnection(arguments[0])) {
        database.setAutoCommit(false);
        HeldLock lock = Client.connect().lock("billing").ttl(Duration.ofSeconds(3)).acquire();
        System.out.println("held");
        System.in.read();
        write(database, lock, "zombie");
      } catch (LockLostException e) {
        System.out.println(
            e.code().orElseThrow() + " " + ((SQLException) e.getCause()).getSQLState());
      }
    }
  }

  @BeforeEach
  void startDatabase() throws Exception {
    int port = freePort();
    Files.setPosixFilePermissions(folder, PosixFilePermissions.fromString("rwxrwxrwx"));
    postgres(
        "initdb", "--no-sync", "--auth=trust", "--username=test", "--encoding=UTF8", "--locale=C");
    postgres("pg_ctl", "start", "--log=log", "-o", "-F -h 127.0.0.1 -k '' -p " + port);
    url = "jdbc:postgresql://127.0.0.1:" + port + "/postgres?user=test";
    database = DriverManager.getConnection(url);
    execute(outputOf(kunci("fence postgres print")));
    execute("CREATE TABLE ledger (writer text); SELECT kunci.protect('ledger', 'billing')");
    database.setAutoCommit(false);
  }

  @AfterEach
  void stopDatabase() throws Exception {
    postgres("pg_ctl", "stop", "--mode=immediate");
  }

  @Test
  void aHolderThatWasStoppedPastItsLeaseCannotWriteAfterItsSuccessor(TestServer kunci)
      throws Exception {
    variables.put("KUNCI_ENDPOINTS", kunci.endpoint());
    Process zombie = java(Zombie.class, url);
    assertEquals("held", zombie.inputReader(UTF_8).readLine());
    signal(zombie, "STOP");
    kunci.client().lock("billing").run(lock -> write(database, lock, "successor"));
    zombie.getOutputStream().close();
    signal(zombie, "CONT");
    assertEquals("fenced KF001", outputOf(zombie));
    assertEquals("successor", query("SELECT string_agg(writer, ',') FROM ledger"));
  }

  @Test
  void overlappingReadersPassAndEachResourceOfALockIsAdmittedAsText(TestServer kunci)
      throws Exception {
    Client client = kunci.client();
    HeldLock first = client.lock("r").shared().acquire();
    Fence.admit(database, client.lock("r").shared().acquire());
    Fence.admit(database, first);
    HeldLock several = client.locks(List.of("a", "it's ?é")).acquire();
    Fence.admit(database, several);
    Fence.admit(database, several, "billing");
    assertEquals(
        "a,billing,it's ?é",
        query(
            "SELECT string_agg(resource, ',' ORDER BY resource) FROM kunci.fence WHERE token = "
                + several.token()));
  }

  @Test
  void autoCommitIsRefusedAndOtherErrorsPassUnchanged(TestServer kunci) throws Exception {
    HeldLock lock = kunci.client().lock("billing").acquire();
    database.setReadOnly(true);
    assertEquals(
        "25006", assertThrows(SQLException.class, () -> Fence.admit(database, lock)).getSQLState());
    database.rollback();
    database.setAutoCommit(true);
    assertEquals(
        ErrorKind.INVALID,
        assertThrows(KunciException.class, () -> Fence.admit(database, lock)).kind());
  }

  private static void write(Connection database, HeldLock lock, String writer) throws SQLException {
    Fence.admit(database, lock);
    try (var insert = database.prepareStatement("INSERT INTO ledger VALUES (?)")) {
      insert.setString(1, writer);
      insert.execute();
    }
    database.commit();
  }

  private void execute(String sql) throws SQLException {
    try (var statement = database.createStatement()) {
      statement.execute(sql);
    }
  }

  private String query(String sql) throws SQLException {
    try (var statement = database.createStatement();
        var rows = statement.executeQuery(sql)) {
      assertTrue(rows.next());
      return rows.getString(1);
    }
  }

  private void postgres(String program, String... arguments) throws Exception {
    // PostgreSQL refuses to run as root.
    boolean isRoot = System.getProperty("user.name").equals("root");
    variables.put("PGDATA", folder.resolve("data").toString());
    outputOf(
        start(
            isRoot
                ? List.of("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", program)
                : List.of(program),
            arguments));
  }
}
