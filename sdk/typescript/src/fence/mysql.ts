// Calls the fence in MySQL and MariaDB, through mysql2 or mariadb. `docs/fence-mysql.md` describes the fence.

import { invalid } from "../errors.js";

/** A connection of the package mysql2 or mariadb, with promises or callbacks, or the result of `pool.getConnection()`. */
export interface MysqlConnection {
  /** Runs a statement, and returns a promise or calls `callback`. Its errors have the SQLSTATE in `sqlState`. */
  query(sql: string, values: never[], callback: (error: unknown) => void): unknown;
  /** {@link fence} recognises the connection by this method and {@link escapeId}, and calls neither. */
  beginTransaction(...values: never[]): unknown;
  /** Quotes an identifier. */
  escapeId(name: string): string;
}

// Every version of the fence has these SQLSTATEs, but only later ones have an error number for each.
const STALE_TOKEN = "KF001";
const NO_TRANSACTION = "KF006";

export function isMysql(connection: object): connection is MysqlConnection {
  return "beginTransaction" in connection && "escapeId" in connection;
}

/** Also refuses the result of a pool cluster's `of()`. */
export function refuseMysqlPool(connection: object): void {
  if (!("getConnection" in connection && "execute" in connection)) return;
  throw invalid(
    "found a pool, whose queries share no transaction: pass the result of pool.getConnection(), after BEGIN",
  );
}

/** Returns the database's error if it has admitted a newer token. */
export async function admitInMysql(connection: MysqlConnection, resources: string[], token: number): Promise<unknown> {
  try {
    for (const resource of resources) {
      // A placeholder would depend on the connection's character set, SQL mode, `queryFormat` and `namedPlaceholders`.
      await run(connection, `CALL kunci.admit(_utf8mb4 X'${Buffer.from(resource).toString("hex")}', ${token})`);
    }
    return undefined;
  } catch (error) {
    const { sqlState } = Object(error);
    if (sqlState === STALE_TOKEN) return error;
    if (sqlState !== NO_TRANSACTION) throw error;
    throw invalid("the connection is in no transaction, so the fence would protect nothing: run BEGIN first");
  }
}

function run(connection: MysqlConnection, sql: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const result = Object(connection.query(sql, [], (error) => (error ? reject(error) : resolve())));
    // A connection with promises ignores the callback. With callbacks, mysql2 returns an emitter whose `then` throws.
    if ("then" in result && !("emit" in result)) result.then(() => resolve(), reject);
  });
}
