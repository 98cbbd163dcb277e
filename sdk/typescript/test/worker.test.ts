// Programs that block their event loop, and the thread that renews for them.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { TestServer } from "../src/testing.js";
import { fakeNode } from "./support/fake-node.js";
import { blockTheLoop, KUNCI, until, warningsOf } from "./support/helpers.js";

test("a loop that is blocked past the TTL keeps its lock with a worker, and knows of its loss without", async (t) => {
  const server = await TestServer.forTest(t);
  const [worker, loop] = [await server.client({ renewOn: "worker" }), await server.client()];
  // With such frequent renewals, only a stall of almost the whole TTL would cost the worker's lock.
  const options = { ttlMs: 8_000, renewEveryMs: 200 };
  const [kept, lost] = await Promise.all([worker.acquire("kept", options), loop.acquire("lost", options)]);

  blockTheLoop(8_500);

  assert.notEqual(kept.state, "lost");
  assert.equal(lost.state, "lost");
  assert.equal((await loop.election("kept").leader())?.token, kept.token);
  await kept.release();
});

test("a blocked loop sees the loss that the worker hears of", async (t) => {
  const server = await TestServer.forTest(t);
  const lock = await (await server.client({ renewOn: "worker" })).acquire("r", { renewEveryMs: 100 });
  const env = { ...process.env, KUNCI_ENDPOINTS: server.endpoint, KUNCI_LEASE_ID: lock.leaseId };

  execFileSync(KUNCI, ["release", "r"], { env, stdio: "pipe" });
  while (lock.state !== "lost") blockTheLoop(10);

  assert.equal(lock.signal.reason.reason, "released");
});

test("when the worker dies, its locks are lost and its calls end", async (t) => {
  const node = await fakeNode(t, { Q: () => {} });
  const [[thread], client] = await Promise.all([once(process, "worker"), node.client({ renewOn: "worker" })]);
  const lost = (await client.acquire("r")).lost();

  await Promise.all([assert.rejects(client.status("r"), { kind: "closed" }), thread.terminate()]);

  assert.equal(await lost, "client_gone");
  await assert.rejects(client.acquire("r"), { kind: "closed", message: /worker thread has ended/ });
});

test("a loss is pushed at the deadline, even if the worker's exit is never reported", async (t) => {
  const server = await TestServer.forTest(t);
  await server.freeze();
  const [[thread], client] = await Promise.all([once(process, "worker"), server.client({ renewOn: "worker" })]);
  const { signal } = await client.acquire("r", { ttlMs: 1_000 });

  await thread.removeAllListeners("exit").terminate();
  await server.unfreeze();

  await until(() => signal.aborted);
  assert.equal(signal.reason.reason, "deadline");
});

test("the worker of a closed client ends with the last lock", async (t) => {
  const node = await fakeNode(t);
  const [[thread], client] = await Promise.all([once(process, "worker"), node.client({ renewOn: "worker" })]);
  const lock = await client.acquire("r");
  await client.close();
  await lock.release();
  await until(() => thread.threadId === -1 && node.sockets.size === 0);
});

test("the worker's warnings reach the program", async (t) => {
  const warnings = warningsOf(t);
  const controller = new AbortController();
  const node = await fakeNode(t, {
    A: () => controller.abort(),
    C: ({ answer }) => answer("E", "code=forbidden applied=no"),
  });
  await assert.rejects((await node.client({ renewOn: "worker" })).acquire("r", controller));
  await until(() => warnings.some((warning) => warning.startsWith("KunciWarning: a request for r wasn't cancelled")));
});
