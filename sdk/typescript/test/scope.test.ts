// Tests how a holder is notified, and which result or error comes out of `with`, `await using` and an election.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { fence, type HeldLock, LockLostError } from "../src/index.js";
import { TestClock, TestServer } from "../src/testing.js";
import { fakeNode } from "./support/fake-node.js";
import { ENGINES, until, untilQueue, warningsOf, work } from "./support/helpers.js";

const own = new Error("the body's own error");
const isOwn = (error: unknown) => error === own;

async function start(t: TestContext) {
  const server = await TestServer.forTest(t);
  return { server, client: await server.client() };
}

test("after a loss, with throws the body's own error, and otherwise the loss", async (t) => {
  const { server, client } = await start(t);
  const afterLoss = (rest: (lock: HeldLock) => unknown) =>
    client.with("r", {}, (lock) => server.lose(lock, "forced").then(() => rest(lock)));
  await assert.rejects(
    afterLoss(() => Promise.reject(own)),
    isOwn,
  );
  for (const rest of [() => "done", work, (lock: HeldLock) => lock.check()]) {
    await assert.rejects(afterLoss(rest), { name: "LockLostError", reason: "forced", certainty: "unknown" });
  }
  await assert.rejects(
    afterLoss(() => work({ signal: AbortSignal.abort(own) })),
    { name: "AbortError", cause: own },
  );
});

test("the caller's abort reaches the body, which keeps the lock until it has ended", async (t) => {
  const { client } = await start(t);
  const controller = new AbortController();
  const running = client.with("r", controller, async (lock) => {
    controller.abort(own);
    assert.deepEqual([(await client.status("r")).held, lock.state], [true, "held"]);
    await work(lock);
  });
  await assert.rejects(running, isOwn);
  assert.equal((await client.status("r")).held, false);
});

test("a body that releases its lock has lost nothing", async (t) => {
  const { client } = await start(t);
  assert.equal(await client.with("r", {}, (lock) => lock.release().then(() => "done")), "done");
});

for (const code of ["forbidden", "expired"]) {
  test(`await using warns of a release that ends as ${code}, and leaves the block's error alone`, async (t) => {
    const warnings = warningsOf(t);
    const client = await (await fakeNode(t, { R: ({ answer }) => answer("E", `code=${code} applied=no`) })).client();
    await assert.rejects(async () => {
      await using _one = await client.acquire("r");
      await using _several = await client.acquireAll(["a", "b"]);
      throw own;
    }, isOwn);
    await until(() => warnings.filter((warning) => warning.includes(code)).length === 2);
  });
}

test("a released lock says so in every way, and is released once", async (t) => {
  const client = await (await fakeNode(t)).client();
  const lock = await client.acquire("r");
  const [{ signal }, lost, final] = [lock, lock.lost(), lock.final()];
  signal.addEventListener("abort", () => void lock.release());
  await lock.release();
  assert.deepEqual([lock.state, lock.remainingMs, await lost, await final], ["lost", 0, "released", false]);
  assert.throws(
    () => lock.check(),
    (error) => error === signal.reason && error instanceof LockLostError,
  );
  await client.close();
  await lock.release();
});

for (const renewOn of ENGINES) {
  test(`a loss that only the release finds leaves with as an error (${renewOn})`, async (t) => {
    const node = await fakeNode(t, { R: ({ answer }) => answer("E", "code=forced applied=no") });
    const running = (await node.client({ renewOn })).with("r", {}, () => "done");
    await assert.rejects(running, { name: "LockLostError", resource: "r", reason: "forced" });
  });

  test(`doubt, its end, the hold limit and the loss are pushed (${renewOn})`, async (t) => {
    const clock = new TestClock();
    clock.freeze();
    const node = await fakeNode(t, { N: () => {} });
    const lock = await (await node.client({ clock, renewOn })).acquire("r");
    const [final, states] = [lock.final(), lock.states()];
    const stateAfter = async (step: () => void) => (await Promise.all([states.next(), step()]))[0].value;
    assert.equal((await states.next()).value, "held");
    assert.equal(await stateAfter(() => clock.leap(21_000)), "uncertain");
    assert.throws(() => lock.check(), { kind: "uncertain", retry: "anytime" });
    await until(() => node.heard("N").length > 0);
    assert.equal(await stateAfter(() => node.heard("N")[0]?.answer("N", "ttl_ms=20000 final=true")), "held");
    assert.equal(await final, true);
    assert.equal(await stateAfter(() => clock.leap(20_000)), "lost");
    assert.deepEqual([await lock.lost(), (await states.next()).done], ["hold_limit", true]);
  });

  test(`a lock warns once each time that it becomes final, and final() waits anew (${renewOn})`, async (t) => {
    const warnings = t.mock.method(process, "emitWarning", () => {});
    let fields = "ttl_ms=300000 final=true";
    const node = await fakeNode(t, { N: ({ answer }) => answer("N", fields) });
    const clock = new TestClock();
    clock.freeze();
    const lock = await (await node.client({ clock, renewOn })).acquire("limited", { ttlMs: 600_000, renewEveryMs: 50 });
    const renewUntil = (condition: () => boolean) =>
      until(() => {
        clock.leap(50);
        return condition();
      });
    const count = () => warnings.mock.calls.filter((call) => /limited is near/.test(String(call.arguments[0]))).length;

    await renewUntil(() => node.heard("N").length > 3);
    assert.equal(await lock.final(), true);
    fields = "ttl_ms=600000";
    await renewUntil(() => !lock.isFinal);
    const final = lock.final();
    assert.equal(await Promise.race([final, node.client().then(() => "pending")]), "pending");
    fields = "ttl_ms=300000 final=true";
    await renewUntil(() => count() >= 2);
    assert.deepEqual([await final, count()], [true, 2]);
  });
}

test("after a pause, asking a lock for its signal finds the loss", async (t) => {
  const clock = new TestClock();
  const lock = await (await (await fakeNode(t)).client({ clock })).acquire("r");
  clock.leap(30_000);
  assert.throws(() => lock.signal.throwIfAborted(), { name: "LockLostError", reason: "deadline" });
});

test("an election goes on after its own loss, and not after that of another lock", async (t) => {
  const { server, client } = await start(t);
  const election = client.election("r");
  let terms = 0;
  assert.equal(await election.run(async (lock) => (++terms < 3 ? server.lose(lock) : terms)), 3);
  await assert.rejects(
    election.run(() => client.with("other", {}, (lock) => server.lose(lock))),
    { resource: "other" },
  );
  assert.equal(await election.leader(), null);
});

test("an election goes on after a fence has refused its token, and warns of the body's error", async (t) => {
  const { client } = await start(t);
  const warnings = warningsOf(t);
  const stale = Object.assign(new Error("stale"), { code: "KF001" });
  const database = { query: async (text: string) => text.includes("admit") && Promise.reject(stale) };
  let terms = 0;
  assert.equal(await client.election("r").run(async (lock) => (++terms < 2 ? fence(database, lock) : "led")), "led");
  await until(() => warnings.some((warning) => /campaigns again; its body failed: .*stale/.test(warning)));
});

test("an election that is aborted resigns and returns", async (t) => {
  const { client } = await start(t);
  const [election, controller] = [client.election("r"), new AbortController()];
  const leaderAndCandidate = [election.run(work, controller), election.run(work, controller)];
  await untilQueue(client, "r", 1);
  controller.abort();
  assert.deepEqual(await Promise.all(leaderAndCandidate), [undefined, undefined]);
  await until(async () => (await election.leader()) === null);
});

test("a campaign ends at an error that can't be retried, and at a close within its pause", async (t) => {
  let refusal = "code=forbidden applied=no";
  const node = await fakeNode(t, { A: ({ answer }) => answer("E", refusal) });
  const client = await node.client();
  await assert.rejects(client.election("r").campaign(), { code: "forbidden" });
  refusal = "code=over_limit applied=no retry_ms=3600000";
  const ended = assert.rejects(client.election("r").campaign(), { kind: "closed" });
  await until(() => node.heard("A").length > 1);
  await Promise.all([client.close(), ended]);
});
