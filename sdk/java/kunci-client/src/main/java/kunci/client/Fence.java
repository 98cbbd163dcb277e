package kunci.client;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Objects;

/**
 * Shows a lock's token to the fence in PostgreSQL, MySQL or MariaDB, which {@code kunci fence}
 * installs. It works with any JDBC driver, and asks that driver which database it serves.
 *
 * <pre>{@code
 * connection.setAutoCommit(false);
 * Fence.admit(connection, lock);
 * // Read and write.
 * connection.commit();
 * }</pre>
 *
 * <p>Call it first in each transaction, before any read or savepoint. In a transaction of Spring,
 * pass {@code DataSourceUtils.getConnection(dataSource)}. Only the database decides: a lock that
 * has ended passes until a newer token has been admitted.
 */
public final class Fence {
  private static final String STALE_TOKEN = "KF001";
  private static final String NO_TRANSACTION = "KF006";

  private Fence() {}

  /**
   * Admits {@link HeldLock#token} for each of the lock's resources. No newer holder is admitted
   * until the transaction ends.
   *
   * <p>A guarded table checks the resource that was admitted last. So with several resources,
   * {@linkplain #admit(Connection, HeldLock, String) name the table's} before you write it.
   *
   * @throws LockLostException when a newer token was admitted before; roll back. Its code is {@code
   *     fenced}, its reason {@link Loss#FENCED}, and its cause the database's error
   * @throws KunciException {@link ErrorKind#INVALID} when the connection is in auto-commit mode
   * @throws SQLException any other error of the database, such as {@code 40001}, after which the
   *     transaction may be retried
   */
  public static void admit(Connection connection, HeldLock lock) throws SQLException {
    for (String resource : lock.resources()) {
      admit(connection, lock, resource);
    }
  }

  /** Does the same for one resource, by the name that the database knows it under. */
  public static void admit(Connection connection, HeldLock lock, String resource)
      throws SQLException {
    Names.resource(Objects.requireNonNull(resource, "resource"));
    if (connection.getAutoCommit()) {
      throw noTransaction();
    }
    String product = connection.getMetaData().getDatabaseProductName();
    boolean isMysql = "MySQL".equalsIgnoreCase(product) || "MariaDB".equalsIgnoreCase(product);
    String sql = isMysql ? "CALL kunci.admit(?, ?)" : "SELECT kunci.admit(?, ?)";
    try (PreparedStatement admit = connection.prepareStatement(sql)) {
      admit.setString(1, resource);
      admit.setLong(2, lock.token());
      admit.execute();
    } catch (SQLException e) {
      if (STALE_TOKEN.equals(e.getSQLState())) {
        throw new LockLostException(lock.resource(), e);
      }
      if (isMysql && NO_TRANSACTION.equals(e.getSQLState())) {
        KunciException invalid = noTransaction();
        invalid.initCause(e);
        throw invalid;
      }
      throw e;
    }
  }

  private static KunciException noTransaction() {
    return Errors.invalid(
        "the connection is in auto-commit mode, where the fence protects nothing: call"
            + " setAutoCommit(false) first");
  }
}
