// The fence with node-postgres, in the database that integrations.sh has started.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { fence, type HeldLock } from "kunci-client";
import { TestServer } from "kunci-client/testing";
import pg from "pg";
import { withdraw } from "../fenced-write.js";
import { startProgram } from "./program.js";

const server = await TestServer.start();
const client = await server.client();
const pool = new pg.Pool({ allowExitOnIdle: true });
after(() => server.close());

/** Returns the tokens that a transaction has stored after the fence, and rolls it back. */
async function admitted(lock: HeldLock, resource?: string, begin = "BEGIN"): Promise<Record<string, number>> {
  const connection = await pool.connect();
  try {
    await connection.query(begin);
    await fence(connection, lock, { resource });
    const { rows } = await connection.query("SELECT resource, token FROM kunci.fence WHERE raised_at >= now()");
    return Object.fromEntries(rows.map((row) => [row.resource, Number(row.token)]));
  } finally {
    await connection.query("ROLLBACK");
    connection.release();
  }
}

test("a holder that was stopped past its lease can't write after its successor", async (t) => {
  await pool.query("CREATE TABLE accounts AS SELECT 1 AS id, 1000 AS balance");
  const { child, lines } = startProgram(t, server, "test/zombie.js");
  assert.equal((await lines.next()).value, "written");
  child.kill("SIGSTOP");
  await server.advance(31_000);
  await client.with("billing", {}, (lock) => withdraw(pool, lock, 1, 10));
  child.kill("SIGCONT");
  child.stdin.write("\n");
  assert.equal((await lines.next()).value, "LockLostError KF001");
  assert.deepEqual((await pool.query("SELECT balance FROM accounts")).rows, [{ balance: 989 }]);

  await pool.query("SELECT kunci.protect('accounts', 'billing')");
  await assert.doesNotReject(client.with("billing", {}, (lock) => withdraw(pool, lock, 1, 10)));
});

test("a lock is admitted for each of its resources, or for the one that is named", async () => {
  await using lock = await client.acquireAll(["a", "it's $1"]);
  assert.deepEqual(await admitted(lock), { a: lock.token, "it's $1": lock.token });
  assert.deepEqual(await admitted(lock, "other", "BEGIN ISOLATION LEVEL SERIALIZABLE"), { other: lock.token });
});

test("readers show their common epoch", async () => {
  await using first = await client.acquire("r", { shared: true });
  await using second = await client.acquire("r", { shared: true });
  assert.deepEqual(await admitted(second), { r: first.grantToken });
});

test("a pool and autocommit are refused, and other errors of the database pass unchanged", async () => {
  await using lock = await client.acquire("r");
  await assert.rejects(fence(pool, lock), { kind: "invalid", message: /found a pool/ });
  await assert.rejects(admitted(lock, "r", "SELECT 1"), { kind: "invalid", message: /run BEGIN first/ });
  await assert.rejects(admitted(lock, "r", "BEGIN READ ONLY"), pg.DatabaseError);
});
