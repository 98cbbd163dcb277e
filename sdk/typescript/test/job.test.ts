// When a locked job runs, skips and fails.

import assert from "node:assert/strict";
import { createServer } from "node:net";
import { test } from "node:test";
import { lockedJob } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { listen } from "./support/fake-node.js";
import { setVariables, until, warningsOf } from "./support/helpers.js";

test("a job is skipped while it runs, and until atLeastMs after its grant", async (t) => {
  const server = await TestServer.forTest(t);
  await server.freeze();
  const options = { client: await server.client(), atLeastMs: 60_000, ttlMs: 600_000 };
  const other = lockedJob("r", options, (lock, word: string) => `${word} ${lock.owner}`);
  const slow = lockedJob("r", options, () => server.advance(40_000).then(() => other("during")));
  assert.deepEqual(await slow(), { ran: true, value: { ran: false } });
  await server.advance(19_000);
  assert.deepEqual(await other("early"), { ran: false });
  await server.advance(2_000);
  assert.deepEqual(await other("by"), { ran: true, value: `by ${options.client.owner}` });
});

test("a job that fails or loses its lock rejects, and may run again at once", async (t) => {
  const server = await TestServer.forTest(t);
  const options = { client: await server.client(), atLeastMs: 600_000 };
  await assert.rejects(lockedJob("r", options, () => assert.fail("own"))(), { message: "own" });
  await assert.rejects(lockedJob("r", options, (lock) => server.lose(lock))(), { name: "LockLostError" });
  assert.equal((await lockedJob("r", options, () => {})()).ran, true);
});

test("an atLeastMs beyond the policy is refused before each job", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const job = lockedJob("r", { client, atLeastMs: 25 * 3_600_000 }, () => assert.fail("it ran"));
  await assert.rejects(job(), { kind: "invalid", message: /raise closeMsMax/ });
  await assert.rejects(job(), { kind: "invalid" });
  assert.equal((await lockedJob("r", { client, atLeastMs: 24 * 3_600_000 }, () => {})()).ran, true);
});

test("an atLeastMs that only the release refuses is a warning, which doesn't hide the result", async (t) => {
  const warnings = warningsOf(t);
  const server = await TestServer.forTest(t);
  await server.refuseAnswers("release", "out_of_policy");
  const options = { client: await server.client(), atLeastMs: 600_000 };
  assert.deepEqual(await lockedJob("r", options, () => 7)(), { ran: true, value: 7 });
  await until(() => warnings.some((text) => text.includes("doesn't stay closed")));
});

test("an unreachable cluster is an error, and the next call connects again", async (t) => {
  const job = lockedJob("r", {}, () => 7);
  const broken = await listen(
    t,
    createServer((socket) => socket.destroy()),
  );
  setVariables(t, { KUNCI_ENDPOINTS: broken.endpoint });
  await assert.rejects(job(), { kind: "unreachable" });
  process.env.KUNCI_ENDPOINTS = (await TestServer.forTest(t)).endpoint;
  assert.deepEqual(await job(), { ran: true, value: 7 });
});

test("a malformed job is refused where it is defined, and not when it is due", () => {
  for (const options of [{ waitMs: 1 }, { atLeastMs: "10m" }, { ttlMs: 1 }, { client: Promise.resolve() }]) {
    assert.throws(() => lockedJob("r", options as never, () => {}), { kind: "invalid" });
  }
  assert.throws(() => lockedJob("r", {}, function* () {}), { kind: "invalid" });
});
