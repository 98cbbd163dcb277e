// Tests modes, several resources and transfers, beyond the conformance scenario.

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { TestServer } from "../src/testing.js";
import { fakeNode, GRANT, LEASE_ID } from "./support/fake-node.js";
import { ENGINES, warningsOf } from "./support/helpers.js";

const TRANSFERRED = { resources: ["r"], leaseId: LEASE_ID, grantToken: 7, token: 7, ttlMs: 30_000 };

test("each holder of permits is counted, and lost alone", async (t) => {
  const server = await TestServer.forTest(t);
  const client = await server.client();
  const first = await client.acquire("r", { permits: { count: 2, of: 9 } });
  const second = await client.acquire("r", { permits: { count: 3, of: 9 } });
  const status = await client.status("r");
  assert.ok(status.held);
  assert.deepEqual([status.mode, status.holderCount, status.permits], ["permits", 2, { count: 5, of: 9 }]);
  await server.lose(second);
  assert.equal(first.state, "held");
});

for (const renewOn of ENGINES) {
  test(`a lock is lost before its transfer is sent, and its scope ends well (${renewOn})`, async (t) => {
    const warnings = warningsOf(t);
    const client = await (await TestServer.forTest(t)).client({ renewOn });
    const lock = await client.acquireAll(["🔒", "\uff5e"], { ttlMs: 600_000 });
    const { signal } = lock;
    const transferring = lock.transfer("next");
    assert.equal(signal.reason.reason, "transferred");
    await lock[Symbol.asyncDispose]();
    const transferred = await transferring;
    assert.ok(!inspect(transferred).includes(transferred.leaseId));
    await assert.rejects(lock.release(), { reason: "transferred" });
    await assert.rejects(lock.transfer("another"), { reason: "transferred" });

    await using adopted = await client.adopt(structuredClone(transferred));
    assert.deepEqual(adopted.resources, ["\uff5e", "🔒"]);
    assert.ok(adopted.token > lock.token && adopted.remainingMs > 300_000);
    assert.deepEqual(warnings, []);
  });

  test(`a closed client transfers its last lock (${renewOn})`, async (t) => {
    const client = await (await fakeNode(t, { X: ({ answer }) => answer("A", GRANT) })).client({ renewOn });
    const lock = await client.acquire("r");
    await client.close();
    assert.deepEqual(await lock.transfer("next"), TRANSFERRED);
  });

  test(`an aborted adoption releases nothing (${renewOn})`, async (t) => {
    const controller = new AbortController();
    const node = await fakeNode(t, { N: ({ answer }) => [answer("N", "ttl_ms=30000"), controller.abort()] });
    const client = await node.client({ renewOn });
    await assert.rejects(client.adopt(TRANSFERRED, controller), { name: "AbortError" });
    await client.close();
    assert.deepEqual(node.heard("R"), []);
  });
}

test("an adopter without the right is told so", async (t) => {
  const node = await fakeNode(t, { N: ({ answer }) => answer("E", "code=forbidden applied=no") });
  await assert.rejects((await node.client()).adopt(TRANSFERRED), { code: "forbidden" });
});
