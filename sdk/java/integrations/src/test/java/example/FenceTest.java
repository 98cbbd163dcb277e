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
import java.util.StringJoiner;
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
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests the fence with real databases and three JDBC drivers. Two of them talk to MariaDB, unless
 * {@code KUNCI_MYSQL_BIN} names a directory with MySQL's programs.
 */
@ParameterizedClass
@ValueSource(strings = {"postgresql", "mysql", "mariadb"})
@ExtendWith(KunciExtension.class)
class FenceTest extends WithProcesses {
  @Parameter String driver;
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
            e.reason()
                + " "
                + e.code().orElseThrow()
                + " "
                + ((SQLException) e.getCause()).getSQLState());
      }
    }
  }

  @BeforeEach
  void startDatabase() throws Exception {
    if (isPostgres()) {
      startPostgres(freePort());
    } else {
      startMysql(freePort());
    }
    database.setAutoCommit(false);
  }

  @AfterEach
  void stopDatabase() throws Exception {
    if (isPostgres()) {
      postgres("pg_ctl", "stop", "--mode=immediate");
    }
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
    assertEquals("FENCED fenced KF001", outputOf(zombie));
    assertEquals("successor", query("SELECT writer FROM ledger"));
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
            "SELECT resource FROM kunci.fence WHERE token = "
                + several.token()
                + " ORDER BY resource"));
  }

  @Test
  void autoCommitIsRefusedAndOtherErrorsPassUnchanged(TestServer kunci) throws Exception {
    HeldLock lock = kunci.client().lock("billing").acquire();
    execute("START TRANSACTION READ ONLY");
    assertEquals(
        "25006", assertThrows(SQLException.class, () -> Fence.admit(database, lock)).getSQLState());
    database.rollback();
    if (isPostgres()) {
      database.setAutoCommit(true);
    } else {
      // Connector/J doesn't notice this, so the fence itself refuses.
      execute("SET autocommit = 1");
    }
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
      var values = new StringJoiner(",");
      while (rows.next()) {
        values.add(new String(rows.getBytes(1), UTF_8));
      }
      return values.toString();
    }
  }

  private boolean isPostgres() {
    return driver.equals("postgresql");
  }

  private void startPostgres(int port) throws Exception {
    Files.setPosixFilePermissions(directory, PosixFilePermissions.fromString("rwxrwxrwx"));
    postgres(
        "initdb", "--no-sync", "--auth=trust", "--username=test", "--encoding=UTF8", "--locale=C");
    postgres("pg_ctl", "start", "--log=log", "-o", "-F -h 127.0.0.1 -k '' -p " + port);
    url = "jdbc:postgresql://127.0.0.1:" + port + "/postgres?user=test";
    database = DriverManager.getConnection(url);
    execute(outputOf(kunci("fence postgres print")));
    execute("CREATE TABLE ledger (writer text); SELECT kunci.protect('ledger', 'billing')");
  }

  private void startMysql(int port) throws Exception {
    String programs = System.getenv("KUNCI_MYSQL_BIN");
    String mysqld = programs == null ? "/usr/sbin/mariadbd" : programs + "/mysqld";
    String socket = "--socket=" + directory.resolve("socket");
    outputOf(
        programs == null
            ? start(withData("mariadb-install-db"), "--auth-root-authentication-method=normal")
            : start(withData(mysqld), "--initialize-insecure"));
    Process server =
        start(
            withData(mysqld),
            "--user=root",
            "--loose-mysqlx=0",
            "--bind-address=127.0.0.1",
            "--port=" + port,
            socket);
    url =
        "jdbc:%s://127.0.0.1:%s/shop?user=root&createDatabaseIfNotExist=true"
            .formatted(driver, port);
    while (!Files.exists(directory.resolve("socket"))) {
      assertTrue(server.isAlive(), Files.readString(directory.resolve("errors")));
      Thread.sleep(50);
    }
    variables.put("PATH", programs == null ? "/usr/bin" : programs);
    outputOf(kunci("fence mysql install -- --no-defaults --user=root --protocol=socket " + socket));
    variables.remove("PATH");
    database = DriverManager.getConnection(url);
    execute("CREATE TABLE ledger (writer text)");
    execute(
        "CREATE TRIGGER guard BEFORE INSERT ON ledger FOR EACH ROW CALL kunci.guard('billing')");
  }

  private List<String> withData(String program) {
    return List.of(
        program,
        "--no-defaults",
        "--datadir=" + directory.resolve("data"),
        "--tmpdir=" + directory,
        "--innodb-buffer-pool-size=16M",
        "--loose-innodb-log-file-size=4M",
        "--innodb-use-native-aio=0",
        "--innodb-flush-log-at-trx-commit=0");
  }

  private void postgres(String program, String... arguments) throws Exception {
    // PostgreSQL refuses to run as root.
    boolean isRoot = System.getProperty("user.name").equals("root");
    variables.put("PGDATA", directory.resolve("data").toString());
    outputOf(
        start(
            isRoot
                ? List.of("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", program)
                : List.of(program),
            arguments));
  }
}
