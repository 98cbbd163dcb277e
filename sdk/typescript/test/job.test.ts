// When a locked job runs, skips and fails.

import assert from "node:assert/strict";
import { createServer } from "node:net";
import { test } from "node:test";
import { Client, lockedJob } from "../src/index.js";
import { specOf } from "../src/options.js";
import { TestClock, TestServer } from "../src/testing.js";
import { fakeNode, listen } from "./support/fake-node.js";
import { ENGINES, setVariables, until, warningsOf } from "./support/helpers.js";
import { commandLine } from "./support/nodes.js";

const DAY_MS = 86_400_000;
const mustNotRun = () => assert.fail("it ran");

test("a job gets its lock and the call's arguments, and the call says whether it ran", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const job = lockedJob("r", { client, atLeastMs: 600_000 }, (lock, word: string) => `${word} ${lock.owner}`);
  assert.deepEqual([await job("by"), await job("again")], [{ ran: true, value: `by ${client.owner}` }, { ran: false }]);
});

test("a deadline that passes between a job's end and its release doesn't make the job done", async (t) => {
  const [node, clock] = [await fakeNode(t), new TestClock()];
  const holding = await Client.coreOf(await node.client({ clock })).acquire(specOf("r", {}, "o"), undefined);
  clock.leap(30_000);
  assert.equal((await holding.leave(600_000))?.reason, "deadline");
  await until(() => node.heard("R").length > 0);
  assert.doesNotMatch(String(node.heard("R")[0]?.line), /close=/);
});

for (const renewOn of ENGINES) {
  test(`an atLeastMs beyond the policy is refused before each job (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    const client = await server.client({ renewOn });
    const refusal = { kind: "invalid", code: "out_of_policy", certainty: "not_applied", retry: "never" };
    await assert.rejects(lockedJob("r", { client, atLeastMs: 35 * DAY_MS + 1 }, mustNotRun)(), refusal);
    await assert.rejects(lockedJob("r", { client, atLeastMs: Number.MAX_SAFE_INTEGER }, mustNotRun)(), {
      kind: "invalid",
    });

    const job = lockedJob("r", { client, atLeastMs: 600_000 }, mustNotRun);
    await assert.rejects(job(), { message: "it ran" });
    await commandLine({ KUNCI_ENDPOINTS: server.endpoint })("policy closeMsMax=1m");
    await assert.rejects(job(), { ...refusal, message: /^atLeastMs is 600000 .*use less, or raise closeMsMax/ });
  });

  test(`with failIfBusy only a job that is done is skipped (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    await server.freeze();
    const options = { client: await server.client({ renewOn }), atLeastMs: 600_000 };
    const job = lockedJob("r", { ...options, failIfBusy: true }, () => 7);
    for (const how of ["expired", "forced"] as const) {
      const lock = await options.client.acquire("r", { lockDelayMs: 10_000 });
      await assert.rejects(job(), { isBusy: true, code: "held", retry: "anytime" });
      await server.lose(lock, how);
      await assert.rejects(job(), { isBusy: true, code: "lock_delay", retry: "after" });
      assert.deepEqual(await lockedJob("r", options, mustNotRun)(), { ran: false });
      await server.advance(60_000);
    }
    await commandLine({ KUNCI_ENDPOINTS: server.endpoint })("close r --for 10s --reason test");
    await assert.rejects(job(), { isBusy: true, code: "closed" });
    await server.advance(11_000);
    assert.deepEqual([await job(), await job()], [{ ran: true, value: 7 }, { ran: false }]);
  });
}

test("a job whose atLeastMs can't be checked doesn't run, and the hook gets the error", async (t) => {
  const node = await fakeNode(t, { R: ({ answer }) => answer("E", "code=forbidden applied=unknown") });
  const onAcquire = t.mock.fn();
  const job = lockedJob("r", { client: await node.client({ hooks: { onAcquire } }), atLeastMs: 1_500 }, mustNotRun);
  await assert.rejects(job(), { code: "forbidden", certainty: "not_applied", isBusy: false });
  assert.match(String(node.heard("R")[0]?.line), /^R r A{22} close=1.5 #/);
  assert.equal(onAcquire.mock.calls[0]?.arguments[2].code, "forbidden");
});

test("the check of atLeastMs outlasts the outages that the acquire would", async (t) => {
  let [outageEndsAt, isOver] = [Infinity, false];
  const node = await fakeNode(t, {
    R: ({ line, answer }) => {
      if (!line.includes("A".repeat(22))) return answer("R");
      if (isOver) return answer("E", "code=not_holder applied=no");
      // Other releases give up after 5 s. Only a check that is sent later than that gets through.
      outageEndsAt = Math.min(outageEndsAt, performance.now() + 5_500);
      isOver = performance.now() > outageEndsAt;
      return answer("E", "code=no_leader applied=no");
    },
  });
  const client = await node.client({ retryTimeoutMs: 60_000 });
  assert.deepEqual(await lockedJob("r", { client, atLeastMs: 600_000 }, () => isOver)(), { ran: true, value: true });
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
  for (const options of [
    { waitMs: 1 },
    { atLeastMs: "10m" },
    { ttlMs: 1 },
    { failIfBusy: "false" },
    { client: Promise.resolve() },
  ]) {
    assert.throws(() => lockedJob("r", options as never, () => {}), { kind: "invalid" });
  }
  assert.throws(() => lockedJob("r", {}, function* () {}), { kind: "invalid" });
});
