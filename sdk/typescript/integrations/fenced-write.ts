// A transaction of node-postgres that a former holder of the lock can't commit.

import { fence, type HeldLock } from "kunci-client";
import type { Pool } from "pg";

/** Throws `LockLostError` if a newer holder has written. */
export async function withdraw(pool: Pool, lock: HeldLock, account: number, amount: number): Promise<void> {
  const connection = await pool.connect();
  try {
    await connection.query("BEGIN");
    await fence(connection, lock);
    await connection.query("UPDATE accounts SET balance = balance - $1 WHERE id = $2", [amount, account]);
    await connection.query("COMMIT");
  } catch (error) {
    await connection.query("ROLLBACK");
    throw error;
  } finally {
    connection.release();
  }
}
