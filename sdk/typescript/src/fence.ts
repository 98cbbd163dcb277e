// Shows a lock's token to the fence in PostgreSQL. `docs/fencing.md` describes the fence.

import { invalid, LockLostError } from "./errors.js";
import type { HeldLock } from "./held-lock.js";
import { checkObject } from "./options.js";
import { checkResource, isToken } from "./validate.js";

/** A `Client` of node-postgres, or the result of `pool.connect()`. */
export interface PostgresConnection {
  /** Runs a statement. Its errors have the SQLSTATE in `code`. */
  query(text: string, values?: unknown[]): Promise<unknown>;
}

/** The options of {@link fence}. */
export interface FenceOptions {
  /**
   * The one resource for which to admit the token. The default is each of the lock's resources, in the order of their
   * names. A guarded table checks the one that was admitted last, so with several, name the table's before writing it.
   */
  readonly resource?: string | undefined;
}

const STALE_TOKEN = "KF001";
const NO_TRANSACTION = "25P01";

/**
 * Admits the lock's token in the connection's open transaction. Until that ends, no later holder is admitted, and after
 * its commit no earlier one. Call it right after `BEGIN`, before reading anything. `kunci fence postgres install`
 * prepares the database.
 *
 * The database alone decides: this neither reads nor changes the lock's state.
 *
 * @throws {@link LockLostError} when a newer token was admitted. Its `reason` is `unknown`, and its `cause` is the
 * database's error. Roll back, and don't retry under this lock.
 * @throws {@link KunciError} of the kind `invalid` for a pool, or a connection outside a transaction.
 * @throws Any other error of the database, unchanged.
 */
export async function fence(connection: PostgresConnection, lock: HeldLock, options: FenceOptions = {}): Promise<void> {
  if (typeof connection?.query !== "function" || !isToken(lock?.token)) {
    throw invalid("the arguments aren't a connection of node-postgres and a lock: expected fence(connection, lock)");
  }
  checkObject("the fence", options, { resource: true });
  const resources = options.resource === undefined ? lock.resources : [checkResource(options.resource)];
  await requireTransaction(connection);
  try {
    for (const resource of resources) await connection.query("SELECT kunci.admit($1, $2)", [resource, lock.token]);
  } catch (cause) {
    if (!hasCode(cause, STALE_TOKEN)) throw cause;
    throw new LockLostError(lock.resource, "unknown", "not_applied", { cause });
  }
}

async function requireTransaction(connection: PostgresConnection): Promise<void> {
  if ("idleCount" in connection) {
    throw invalid("found a pool, whose queries share no transaction: pass the client of pool.connect(), after BEGIN");
  }
  try {
    // PostgreSQL refuses this outside a transaction. Inside one it takes no snapshot, and leaves nothing behind.
    await connection.query("SAVEPOINT kunci_fence; RELEASE kunci_fence");
  } catch (error) {
    if (!hasCode(error, NO_TRANSACTION)) throw error;
    throw invalid("the connection is in no transaction, so the fence would protect nothing: run BEGIN first");
  }
}

function hasCode(error: unknown, code: string): boolean {
  return typeof error === "object" && error !== null && "code" in error && error.code === code;
}
