// Shows a lock's token to the fence in PostgreSQL, MySQL or MariaDB. `docs/fencing.md` describes the fence.

import { failedChecks } from "./checks.js";
import { invalid, LockLostError } from "./errors.js";
import { admitInMysql, isMysql, type MysqlConnection, refuseMysqlPool } from "./fence/mysql.js";
import { admitInPostgres, type PostgresConnection } from "./fence/postgres.js";
import type { HeldLock } from "./held-lock.js";
import { checkObject } from "./options.js";
import { checkResource, isToken } from "./validate.js";

/** The options of {@link fence}. */
export interface FenceOptions {
  /**
   * The one resource for which to admit the token. The default is each of the lock's resources, in the order of their
   * names. A guarded table checks the one that was admitted last, so with several, name the table's before writing it.
   */
  readonly resource?: string | undefined;
}

/**
 * Admits the lock's token in the connection's open transaction. Until that ends, no later holder is admitted, and after
 * its commit no earlier one. Call it right after `BEGIN`, before reading anything. `kunci fence postgres install`
 * or `kunci fence mysql install` prepares the database.
 *
 * The database alone decides: this neither reads nor changes the lock's state. In an election, a refusal counts as a
 * failed {@link HeldLock.check}.
 *
 * @throws {@link LockLostError} when a newer token was admitted. Its `reason` is `fenced`, and its `cause` is the
 * database's error. Roll back, and don't retry under this lock.
 * @throws {@link KunciError} of the kind `invalid` for a pool, or a connection outside a transaction.
 * @throws Any other error of the database, unchanged.
 */
export async function fence(
  connection: PostgresConnection | MysqlConnection,
  lock: HeldLock,
  options: FenceOptions = {},
): Promise<void> {
  if (typeof connection?.query !== "function" || !isToken(lock?.token)) {
    throw invalid(
      "the arguments aren't a connection of pg, mysql2 or mariadb, and a lock: expected fence(connection, lock)",
    );
  }
  checkObject("the fence", options, { resource: true });
  const resources = options.resource === undefined ? lock.resources : [checkResource(options.resource)];
  refuseMysqlPool(connection);
  const cause = isMysql(connection)
    ? await admitInMysql(connection, resources, lock.token)
    : await admitInPostgres(connection, resources, lock.token);
  if (!cause) return;
  failedChecks.add(lock);
  throw new LockLostError(lock.resource, "fenced", "not_applied", { cause });
}
