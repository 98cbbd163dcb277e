// Calls the fence in PostgreSQL, through node-postgres.

import { invalid } from "../errors.js";

/** A `Client` of node-postgres, or the result of `pool.connect()`. */
export interface PostgresConnection {
  /** Runs a statement. Its errors have the SQLSTATE in `code`. */
  query(text: string, values?: unknown[]): Promise<unknown>;
}

const STALE_TOKEN = "KF001";
const NO_TRANSACTION = "25P01";

/** Returns the database's error if it has admitted a newer token. */
export async function admitInPostgres(
  connection: PostgresConnection,
  resources: string[],
  token: number,
): Promise<unknown> {
  await requireTransaction(connection);
  try {
    for (const resource of resources) await connection.query("SELECT kunci.admit($1, $2)", [resource, token]);
    return undefined;
  } catch (error) {
    if (hasCode(error, STALE_TOKEN)) return error;
    throw error;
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
