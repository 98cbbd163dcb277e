// The same fenced transaction through each database driver.

import { promisify } from "node:util";
import { fence, type HeldLock, type MysqlConnection } from "kunci-client";
import mariadb from "mariadb";
import mariadbCallback from "mariadb/callback";
import mysqlCallback from "mysql2";
import mysql from "mysql2/promise";
import pg from "pg";
import { withdraw } from "../fenced-write.js";

interface Database {
  /** Returns the rows. */
  query(sql: string): Promise<unknown>;
  withdraw(lock: HeldLock, amount: number): Promise<void>;
  end(): unknown;
  /** The statement that guards the table `accounts`. */
  readonly protect: string;
}

export function mysqlOptions(socketPath: string) {
  return { socketPath, user: "root", database: "app", connectTimeout: 60_000 };
}

export const DRIVERS: Record<string, (mysqlSocket: string) => Promise<Database>> = {
  async pg() {
    const pool = new pg.Pool();
    return {
      query: async (sql) => (await pool.query(sql)).rows,
      withdraw: (lock, amount) => withdraw(pool, lock, 1, amount),
      end: () => pool.end(),
      protect: "SELECT kunci.protect('accounts', 'billing')",
    };
  },
  async mysql2(socket) {
    const connection = mysqlCallback.createConnection(mysqlOptions(socket));
    return mysqlDatabase(connection, async (sql) => (await connection.promise().query(sql))[0]);
  },
  async "mysql2/promise"(socket) {
    const connection = await mysql.createConnection(mysqlOptions(socket));
    return mysqlDatabase(connection, async (sql) => (await connection.query(sql))[0]);
  },
  async mariadb(socket) {
    const connection = await mariadb.createConnection(mysqlOptions(socket));
    return mysqlDatabase(connection, (sql) => connection.query(sql));
  },
  async "mariadb/callback"(socket) {
    const connection = mariadbCallback.createConnection(mysqlOptions(socket));
    return mysqlDatabase(
      connection,
      promisify<string, unknown>((sql, callback) => connection.query(sql, callback)),
    );
  },
};

function mysqlDatabase(connection: MysqlConnection & { destroy(): void }, query: Database["query"]): Database {
  return {
    query,
    async withdraw(lock, amount) {
      await query("BEGIN");
      await fence(connection, lock);
      await query(`UPDATE accounts SET balance = balance - ${amount} WHERE id = 1`);
      await query("COMMIT");
    },
    end: () => connection.destroy(),
    protect: "CREATE TRIGGER accounts_update BEFORE UPDATE ON accounts FOR EACH ROW CALL kunci.guard('billing')",
  };
}
