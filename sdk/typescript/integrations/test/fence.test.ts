// The fence in MariaDB or MySQL, and in the PostgreSQL that integrations.sh has started.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { fence, type HeldLock } from "kunci-client";
import { TestServer } from "kunci-client/testing";
import mariadb from "mariadb";
import mysql from "mysql2/promise";
import pg from "pg";
import { DRIVERS, mysqlOptions } from "./drivers.js";
import { startMysqld } from "./mysqld.js";
import { startProgram } from "./program.js";

const server = await TestServer.start();
const client = await server.client();
const pool = new pg.Pool({ allowExitOnIdle: true });
const mysqld = await startMysqld();
const options = mysqlOptions(mysqld.socket);
after(() => Promise.all([server.close(), mysqld.stop()]));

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

for (const [name, connect] of Object.entries(DRIVERS)) {
  test(`a holder that was stopped past its lease can't write after its successor (${name})`, async (t) => {
    const { query, withdraw, protect, end } = await connect(mysqld.socket);
    t.after(end);
    await query("DROP TABLE IF EXISTS accounts");
    await query("CREATE TABLE accounts AS SELECT 1 AS id, 1000 AS balance");
    const { child, lines } = startProgram(t, server, "test/zombie.js", name, mysqld.socket);
    assert.equal((await lines.next()).value, "written");
    child.kill("SIGSTOP");
    await server.advance(31_000);
    await client.with("billing", {}, (lock) => withdraw(lock, 10));
    child.kill("SIGCONT");
    child.stdin.write("\n");
    assert.equal((await lines.next()).value, "LockLostError fenced KF001");
    assert.deepEqual(await query("SELECT balance FROM accounts"), [{ balance: 989 }]);

    await query(protect);
    await assert.doesNotReject(client.with("billing", {}, (lock) => withdraw(lock, 10)));
  });
}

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

test("MySQL gets each name unchanged, whatever the connection's settings", async (t) => {
  await using lock = await client.acquireAll(["odd/it's \\ ? :name", "odd/é🔒"]);
  const odd = { ...options, charset: "latin1", namedPlaceholders: true };
  const connections = [
    await mysql.createConnection({ ...odd, queryFormat: (sql) => sql }),
    await mariadb.createConnection(odd),
  ];
  const reader = await mariadb.createConnection({
    ...options,
    initSql: "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED",
  });
  t.after(() => Promise.all([reader, ...connections].map((connection) => connection.end())));
  for (const connection of connections) {
    await connection.beginTransaction();
    await fence(connection, lock);
    const rows = await reader.query<{ resource: Buffer }[]>(
      "SELECT resource FROM kunci.fence WHERE token = ? ORDER BY 1",
      [lock.token],
    );
    assert.deepEqual(
      rows.map(({ resource }) => String(resource)),
      lock.resources,
    );
    await connection.rollback();
  }
});

for (const [name, driver] of Object.entries({ mysql2: mysql, mariadb })) {
  test(`pools and autocommit are refused, and other errors of the database pass unchanged (${name})`, async (t) => {
    await using lock = await client.acquire("r");
    const settings = { ...options, connectionLimit: 1 };
    const pool = driver === mysql ? mysql.createPool(settings) : mariadb.createPool(settings);
    const connection = await pool.getConnection();
    t.after(() => Promise.resolve(connection.release()).then(() => pool.end()));
    for (const refused of [pool, driver.createPoolCluster().of("*")]) {
      await assert.rejects(fence(refused as never, lock), { kind: "invalid", message: /found a pool/ });
    }
    await assert.rejects(fence(connection, lock), { kind: "invalid", message: /run BEGIN first/ });
    const session: { query(sql: string): Promise<unknown> } = connection;
    await session.query("START TRANSACTION READ ONLY");
    await assert.rejects(fence(connection, lock), { sqlState: "25006" });
  });
}
