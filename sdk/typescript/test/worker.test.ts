// Programs that block their event loop, and the thread that renews for them.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import type { Worker } from "node:worker_threads";
import { TestServer } from "../src/testing.js";
import { fakeNode } from "./support/fake-node.js";
import { blockTheLoop, ENGINES, KUNCI, runNode, runProgram, until, warningsOf } from "./support/helpers.js";

/** The newest thread, which all clients share. */
let thread: Worker;
process.on("worker", (worker) => {
  thread = worker;
});

test("a loop that is blocked past the TTL keeps its lock by default, and knows of its loss without a worker", async (t) => {
  const server = await TestServer.forTest(t);
  const [worker, loop] = [await server.client(), await server.client({ renewOn: "loop" })];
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
  const lock = await (await server.client()).acquire("r", { renewEveryMs: 100 });
  const env = { ...process.env, KUNCI_ENDPOINTS: server.endpoint, KUNCI_LEASE_ID: lock.leaseId };

  execFileSync(KUNCI, ["release", "r"], { env, stdio: "pipe" });
  while (lock.state !== "lost") blockTheLoop(10);

  assert.equal(lock.signal.reason.reason, "released");
});

test("each of many locks shows its own state, while two clients share the worker's memory", async (t) => {
  const server = await TestServer.forTest(t);
  const [one, other] = [await server.client(), await server.client()];
  const acquire = (index: number) => (index % 3 === 0 ? one : other).acquire(`r/${index}`, { ttlMs: 600_000 });
  const locks = await Promise.all(Array.from({ length: 200 }, (_, index) => acquire(index)));
  const lost = locks.filter((_, index) => index % 50 === 49);

  for (const lock of lost) await server.lose(lock);

  assert.deepEqual(
    locks.filter((lock) => lock.state === "lost").map((lock) => lock.resource),
    lost.map((lock) => lock.resource),
  );
});

test("when the worker dies, its locks are lost and its calls end", async (t) => {
  const node = await fakeNode(t, { Q: () => {} });
  const client = await node.client();
  const lost = (await client.acquire("r")).lost();

  await Promise.all([assert.rejects(client.status("r"), { kind: "closed" }), thread.terminate()]);

  assert.equal(await lost, "client_gone");
  await assert.rejects(client.acquire("r"), { kind: "closed", message: /worker thread has ended/ });
});

test("a loss is pushed at the deadline, even if the worker's exit is never reported", async (t) => {
  const server = await TestServer.forTest(t);
  await server.freeze();
  const client = await server.client();
  const { signal } = await client.acquire("r", { ttlMs: 1_000 });

  await thread.removeAllListeners("exit").terminate();
  await server.unfreeze();

  await until(() => signal.aborted);
  assert.equal(signal.reason.reason, "deadline");
});

test("the worker of a closed client ends with the last lock", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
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
  await assert.rejects((await node.client()).acquire("r", controller));
  await until(() => warnings.some((warning) => warning.startsWith("KunciWarning: a request for r wasn't cancelled")));
});

test("clients share one thread, which runs none of the program's preloads", async (t) => {
  const source = `
    let threads = 0;
    process.on("worker", () => threads++);
    process.env.NODE_OPTIONS = "--require ./missing.cjs";
    const [one, other] = await Promise.all([Client.connect(), Client.connect({ accessToken: Buffer.from("token") })]);
    await one.close();
    console.log((await other.acquire("r")).state, threads);`;
  assert.equal(await runProgram(source, await fakeNode(t)), "held 1");
});

test("an error from the thread has its caller in its stack", async (t) => {
  const client = await (await fakeNode(t, { A: ({ answer }) => answer("E", "code=forbidden applied=no") })).client();
  const placeOrder = async () => void (await client.acquire("r"));
  await assert.rejects(placeOrder(), { name: "KunciError", code: "forbidden", stack: /placeOrder/ });
});

test("a program that may start no thread is told so, and doesn't fall back to its loop", async (t) => {
  const permission = process.allowedNodeEnvironmentFlags.has("--permission") ? "" : "experimental-";
  const source = `require("kunci-client").Client.connect().catch(({ kind, message }) => console.log(kind, message))`;
  const { stdout } = await runNode([`--${permission}permission`, "--allow-fs-read=*", "-e", source], await fakeNode(t));
  assert.match(stdout, /^invalid the thread that renews locks can't start .* --allow-worker$/m);
});

for (const renewOn of ENGINES) {
  test(`a lock works under mock timers that are older than the import (${renewOn})`, async (t) => {
    let renewals = 0;
    const node = await fakeNode(t, { N: ({ answer }) => answer("N", `ttl_ms=30000 queue=${Number(++renewals > 2)}`) });
    const source = `
      require("node:test").mock.timers.enable();
      require("kunci-client").Client.connect({ renewOn: "${renewOn}" }).then(async (client) => {
        const lock = await client.acquire("r", { renewEveryMs: 50 });
        while (lock.queueLength === 0) await client.status("r");
        await lock.release();
        console.log("released");
      });`;
    assert.match((await runNode(["-e", source], node)).stdout, /^released$/m);
  });
}
