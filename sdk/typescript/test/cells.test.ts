// A client of a real federation of three cells.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type HeldLock, type LockEvent, lockedJob, type Watch } from "../src/index.js";
import { connectFor } from "./support/fake-node.js";
import { untilQueue, warningsOf } from "./support/helpers.js";
import { startFederation } from "./support/nodes.js";
import { relay } from "./support/relay.js";

type Federation = Awaited<ReturnType<typeof startFederation>>;

const TTL_MS = 3_000;
const cellOf = ({ grantToken }: HeldLock) => grantToken % 64;

test("in a federation", async (t) => {
  const federation = await startFederation(t);
  // The slot of orders/42 is 350, and that of orders/43 is 456.
  const moves = ["assign eu cell-1", "assign idle cell-1", "move orders cell-2 --slots 0-399"];
  await Promise.all(moves.map((move) => federation.kunci(`cells ${move}`)));
  const rules = {
    "any cell's address serves any name, and locks are renewed in their cells": servesAnyName,
    "a second call costs no redirect, and a stale route costs no error": remembersRoutes,
    "a lease is transferred and adopted in its cell, and several locks must share one": staysInOneCell,
    "a job's atLeastMs is checked in the cell of its name": checksAtLeast,
    "a request that a move refuses is repeated for its whole wait": outlivesDrain,
    "a watch continues from the cursor of a list or of an event": watchesFromCursor,
    "without the home cell, the locks of the others are kept and acquired": outlivesHome,
  };
  for (const [rule, check] of Object.entries(rules)) await t.test(rule, (t) => check(t, federation));
});

async function servesAnyName(t: TestContext, { cells }: Federation): Promise<void> {
  const options = [{ discover: false }, { sessions: true }, { sessions: true, renewOn: "worker" }] as const;
  const holding = cells.map(async ({ endpoint }, index) => {
    const client = await connectFor(t, endpoint)(options[index]);
    const names = ["plain", "eu", "orders/42", "orders/43"].map((name) => `${name}/${index}`);
    const locks = await Promise.all(names.map((name) => client.acquire(name, { ttlMs: TTL_MS })));
    assert.deepEqual(locks.map(cellOf), [0, 1, 2, 0]);
    await sleep(TTL_MS + 200);
    for (const lock of locks) {
      assert.equal((await client.election(lock.resource).leader())?.token, lock.token);
      await lock.release();
      assert.equal((await client.status(lock.resource)).held, false);
    }
  });
  await Promise.all(holding);
}

async function remembersRoutes(t: TestContext, { cells, kunci }: Federation): Promise<void> {
  const home = await relay(t, cells[0]);
  const reported: string[] = [];
  const client = await home.client({ discover: false, hooks: { onAcquire: (name) => void reported.push(name) } });
  for (const name of ["eu/a", "eu/b"]) assert.equal(await client.with(name, {}, cellOf), 1);
  assert.deepEqual(reported, ["eu/a", "eu/b"]);

  await client.status("idle/a");
  await kunci("cells move idle cell-2");
  assert.equal(await client.with("idle/a", {}, cellOf), 2);
  assert.equal(home.sent("A").length, 1);
}

async function staysInOneCell(t: TestContext, { cells }: Federation): Promise<void> {
  const [giver, taker] = [await connectFor(t, cells[0].endpoint)(), await connectFor(t, cells[2].endpoint)()];
  const lock = await giver.acquireAll(["eu/x", "eu/y"]);
  const adopted = await taker.adopt(await lock.transfer(taker.owner));
  assert.equal(cellOf(adopted), 1);
  assert.equal((await taker.list("eu/x")).locks[0]?.cell, "cell-1");
  await adopted.release();
  const refused = { kind: "refused", code: "other_cluster", retry: "never", message: /orders\/42/ };
  await assert.rejects(giver.acquireAll(["eu/x", "orders/42"]), refused);
}

async function checksAtLeast(t: TestContext, { cells }: Federation): Promise<void> {
  const client = await connectFor(t, cells[0].endpoint)();
  await assert.rejects(lockedJob("eu/job", { client, atLeastMs: 36 * 86_400_000 }, cellOf)(), {
    code: "out_of_policy",
  });
  assert.deepEqual(await lockedJob("eu/job", { client, atLeastMs: 1 }, cellOf)(), { ran: true, value: 1 });
}

async function outlivesDrain(t: TestContext, { cells, kunci }: Federation): Promise<void> {
  const client = await connectFor(t, cells[0].endpoint)({ retryTimeoutMs: 300 });
  // The move waits for a lease with a name that stays, and refuses further ones.
  const names = ["drained/1", "stays"];
  const first = await client.acquireAll(names);
  await kunci("cells move drained cell-2 --no-wait");
  const waiter = client.acquireAll(names, { waitMs: 60_000 });

  const moving = { kind: "unavailable", code: "not_ready", message: /mov/ };
  await assert.rejects(client.acquireAll(names, { waitMs: 600 }), moving);
  await kunci("cells abort drained");
  await untilQueue(client, "drained/1", 1);
  await first.release();

  await using second = await waiter;
  assert.ok(second.token > first.token);
}

async function watchesFromCursor(t: TestContext, { cells }: Federation): Promise<void> {
  const next = async (watch: Watch): Promise<LockEvent> => (await watch[Symbol.asyncIterator]().next()).value;
  const client = await connectFor(t, cells[1].endpoint)();
  const held = [await client.acquire("orders/42"), await client.acquire("orders/43")];
  const { locks, revision, cursor } = await client.list("orders/");
  assert.deepEqual(
    locks.map(({ cell }) => cell),
    ["cell-2", "root"],
  );
  for (const lock of held) await lock.release();

  using watch = await client.watch("orders/", { after: revision, cursor });
  const first = await next(watch);
  assert.equal(watch.cursor, first.cursor);
  using continued = await client.watch("orders/", { cursor: first.cursor });
  const events = [first, await next(continued)].map(({ kind, resource }) => `${kind} ${resource}`);
  assert.deepEqual(events.sort(), ["released orders/42", "released orders/43"]);
  await assert.rejects(client.watch("orders/", { after: revision }), { code: "other_cluster" });
  await assert.rejects(client.watch("orders/", { cursor: "" }), { kind: "invalid" });
}

async function outlivesHome(t: TestContext, { cells: [root, other] }: Federation): Promise<void> {
  const warnings = warningsOf(t);
  // The first welcome decides which cell is the home.
  other.signal("SIGSTOP");
  const connect = connectFor(t, `${root.endpoint},${other.endpoint}`);
  const [holder, fresh] = await Promise.all([connect(), connect({ sessions: true })]);
  other.signal("SIGCONT");
  const lock = await holder.acquire("orders/42", { ttlMs: TTL_MS });

  await root.kill();
  await sleep(TTL_MS + 200);

  await lock.release();
  for (const client of [holder, fresh]) {
    assert.deepEqual([await client.with("eu/a", {}, cellOf), await client.with("orders/42", {}, cellOf)], [1, 2]);
    assert.deepEqual((await client.list("eu/")).locks, []);
    await assert.rejects(client.tryAcquire("plain"), { kind: "unreachable", message: new RegExp(root.endpoint) });
  }
  assert.deepEqual(warnings, []);
}
