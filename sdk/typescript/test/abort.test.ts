// Signals that come in: an abort at any point leaves no request, no lock and no listener.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Client } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { fakeNode, GRANT, type Script } from "./support/fake-node.js";
import { ENGINES, until, untilQueue } from "./support/helpers.js";

const reason = new Error("the caller has gone");
const isReason = (error: unknown) => error === reason;

test("a signal that has aborted before sends nothing", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  const options = { signal: AbortSignal.abort(reason) };
  await assert.rejects(client.tryAcquire("r", options), isReason);
  await assert.rejects(client.acquireAll(["r"], options), isReason);
  await assert.rejects(client.status("r", options), isReason);
  await assert.rejects(client.election("r").campaign(options), isReason);
  await client.close();
  assert.deepEqual(["A", "C", "Q"].flatMap(node.heard), []);
});

test("an abort in any microtask after the grant gives the lock to the caller or releases it", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  const { engine } = Client.coreOf(client);
  const acquire = engine.acquire.bind(engine);
  const results = new Set<string>();
  for (let microtasks = 0; microtasks < 12; microtasks++) {
    const controller = new AbortController();
    engine.acquire = async (...args) => {
      const lease = await acquire(...args);
      const abortAfter = (left: number) =>
        left ? queueMicrotask(() => abortAfter(left - 1)) : controller.abort(reason);
      abortAfter(microtasks);
      return lease;
    };
    const lock = await client.acquire(`r${microtasks}`, controller).catch((error) => assert.equal(error, reason));
    results.add(lock?.state ?? "aborted");
    await lock?.release();
    await until(() => node.heard("R").some(({ line }) => line.startsWith(`R r${microtasks} `)));
  }
  assert.deepEqual([...results], ["aborted", "held"]);
});

/** Each script brings an acquire to one point, and aborts there. A cancel then finds a grant. */
const POINTS: Record<string, (abort: () => void) => Script> = {
  "before the answer": (abort) => ({ A: abort }),
  "while the grant is on its way": (abort) => ({ A: ({ answer }) => [answer("A", GRANT), abort()] }),
  "between two tries": (abort) => ({
    A: ({ answer }) => [answer("E", "code=outcome_unknown applied=unknown"), setTimeout(abort, 50)],
  }),
  "during the first renewal": (abort) => ({ A: ({ answer }) => answer("A", `ttl_ms=1 ${GRANT}`), N: abort }),
};

for (const renewOn of ENGINES) {
  for (const [point, scriptOf] of Object.entries(POINTS)) {
    test(`an abort ${point} releases the grant, and close waits for that (${renewOn})`, async (t) => {
      const controller = new AbortController();
      const node = await fakeNode(t, {
        ...scriptOf(() => controller.abort(reason)),
        C: ({ answer }) => answer("A", GRANT),
      });
      const client = await node.client({ renewOn });
      await assert.rejects(client.acquire("r", controller), isReason);
      await client.close();
      assert.ok(node.heard("R").length > 0);
    });
  }

  test(`an abort ends a connect with its connections, and a status (${renewOn})`, async (t) => {
    for (const op of ["H", "Q"]) {
      const controller = new AbortController();
      const node = await fakeNode(t, { [op]: () => controller.abort(reason) });
      await assert.rejects(async () => {
        await using client = await Client.connect({ endpoints: node.endpoint, renewOn, signal: controller.signal });
        await client.status("r", controller);
      }, isReason);
      await until(() => node.sockets.size === 0);
    }
  });

  test(`an abort of several locks leaves each of their queues (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    const [client, controller] = [await server.client({ renewOn }), new AbortController()];
    await server.hold("b");
    const acquiring = client.acquireAll(["a", "b"], { signal: controller.signal, ttlMs: 600_000 });
    await untilQueue(client, "b", 1);
    controller.abort(reason);
    await assert.rejects(acquiring, isReason);
    await Promise.all([untilQueue(client, "a", 0), untilQueue(client, "b", 0)]);
  });
}

for (const renewOn of ENGINES) {
  for (const [point, scriptOf] of Object.entries(POINTS)) {
    test(`an abort ${point} leaves the grant of a chosen request id for its repeat (${renewOn})`, async (t) => {
      const controller = new AbortController();
      const script = scriptOf(() => controller.abort(reason));
      const node = await fakeNode(t, { ...script, C: ({ answer }) => answer("A", GRANT) });
      const client = await node.client({ renewOn });
      await assert.rejects(client.acquire("r", { requestId: "x", signal: controller.signal }), isReason);
      await client.close();
      assert.deepEqual(node.heard("R"), []);
    });
  }
}

test("calls share one listener on a signal, and leave none", async (t) => {
  const node = await fakeNode(t, { Q: ({ answer }) => answer("E", "code=forbidden applied=no") });
  const client = await node.client();
  const { signal } = new AbortController();
  const calls = Array.from({ length: 30 }, () => [
    client.with("r", { signal }, () => nextTurn()),
    client.acquireAll(["a", "b"], { signal }).then((lock) => lock.release()),
    client.election("r").run(() => nextTurn(), { signal }),
    assert.rejects(client.status("r", { signal }), { code: "forbidden" }),
  ]);
  assert.equal(getEventListeners(signal, "abort").length, 1);
  await Promise.all(calls.flat());
  assert.equal(getEventListeners(signal, "abort").length, 0);
});
