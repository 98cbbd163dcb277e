// When a locked job runs, skips and fails.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, openSync } from "node:fs";
import { createServer } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type JobOptions, lockedJob } from "../src/index.js";
import { TestClock, TestServer } from "../src/testing.js";
import { listen } from "./support/fake-node.js";
import { ENGINES, PROJECT, runProgram, setVariables, until, untilQueue } from "./support/helpers.js";
import { commandLine } from "./support/nodes.js";
import { relay } from "./support/relay.js";

const DAY_MS = 86_400_000;
const DAILY = { everyMs: DAY_MS, retryAfterMs: 0, ttlMs: 600_000 };
const UNRECORDED = { kind: "unrecorded", retry: "never", message: /^the job r has succeeded, .* may run again/ };
const mustNotRun = () => assert.fail("it ran");
const fail = () => Promise.reject(new Error("its own"));

/** Starts a run that goes on until the test gives it an ending. */
async function beginRun(options: JobOptions) {
  let end: ((ending: unknown) => void) | undefined;
  const call = lockedJob("r", options, () => new Promise((resolve) => (end = resolve)))();
  call.catch(() => {});
  await until(() => end);
  return (ending?: unknown) => {
    end?.(ending);
    return call;
  };
}

test("a job gets its lock and the call's arguments, and the call says whether it ran", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  for (const [resource, schedule] of Object.entries({ a: DAILY, b: { atLeastMs: 600_000 } })) {
    const job = lockedJob(resource, { client, ...schedule }, (lock, word: string) => `${word} ${lock.owner}`);
    assert.deepEqual(
      [await job("by"), await job("again")],
      [{ ran: true, value: `by ${client.owner}` }, { ran: false }],
    );
  }
});

test("a job's name may depend on the call's arguments, and a placeholder is never taken literally", async (t) => {
  const options = { client: await (await TestServer.forTest(t)).client(), ...DAILY };
  const nameOf = (customer: string) => `report/${customer}`;
  const job = lockedJob(nameOf, options, (lock) => lock.resource);
  assert.deepEqual(
    [await job("a"), await job("b"), await job("a")],
    [{ ran: true, value: "report/a" }, { ran: true, value: "report/b" }, { ran: false }],
  );
  await assert.rejects(job("\n"), { kind: "invalid" });
  for (const name of ["report/{customer}", "report/{0}", "report/{}", "report/{{ customer.id }}"]) {
    assert.throws(() => lockedJob(name, options, mustNotRun), { kind: "invalid", message: /pass a function/ });
  }
});

test("the scheduled time has the offset of the calendar's zone", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const result = await lockedJob("r", { client, cron: "@yearly", tz: "Asia/Tokyo" }, (lock) => lock.scheduledAt)();
  assert.match(`${result.ran && result.value}`, /^\d{4}-01-01T00:00:00\+09:00$/);
});

test("an empty TZ means UTC, and a zone without a name asks for tz", async (t) => {
  const server = await TestServer.forTest(t);
  const source = (zone: string) => `
    import { lockedJob } from "kunci-client";
    process.env.TZ = "${zone}";
    console.log((await lockedJob("r", { cron: "@yearly" }, (lock) => lock.scheduledAt)()).value);`;
  assert.match(await runProgram(source(""), server), /-01-01T00:00:00Z$/);
  await assert.rejects(runProgram(source("JST-9"), server), { stderr: /has no name: set tz/ });
});

test("only a start with a period says that it has a terminal", { skip: process.platform !== "linux" }, async (t) => {
  const node = await relay(t, await TestServer.forTest(t));
  const source = `
    const { lockedJob } = require("kunci-client");
    lockedJob("a", { everyMs: 60_000 }, () => lockedJob("b", { cron: "@daily" }, () => {})())();`;
  const terminal = openSync("/dev/ptmx", constants.O_RDWR | constants.O_NOCTTY);
  t.after(() => closeSync(terminal));
  const env = { ...process.env, KUNCI_ENDPOINTS: node.endpoint };
  const child = spawn(process.execPath, ["--eval", source], { cwd: PROJECT, env, stdio: [terminal] });
  assert.deepEqual(await once(child, "exit"), [0, null]);
  const starts = node.sent("A").map((line) => `${line.split(" ")[1]} ${line.includes(" terminal=true")}`);
  assert.deepEqual(new Set(starts), new Set(["a true", "b false"]));
});

test("the cause of a failure is the type of whatever the job has thrown", async (t) => {
  const node = await relay(t, await TestServer.forTest(t));
  const client = await node.client();
  for (const [cause, thrown] of Object.entries({
    TimeoutError: new DOMException("private", "TimeoutError"),
    String: "private",
    Object: { name: "private" },
    undefined: undefined,
  })) {
    await assert.rejects(lockedJob(cause, { client, ...DAILY }, () => Promise.reject(thrown))());
    assert.match(`${node.sent(`R ${cause}`)}`, new RegExp(` cause=${cause} `));
  }
});

test("the hook hears of a skip, and when the job can run again", async (t) => {
  const onAcquire = t.mock.fn();
  const client = await (await TestServer.forTest(t)).client({ hooks: { onAcquire } });
  const job = lockedJob("r", { client, ...DAILY }, () => {});
  await job();
  await job();
  const { kind, isBusy, retryAfterMs } = onAcquire.mock.calls[1]?.arguments[2] ?? {};
  assert.deepEqual([kind, isBusy, retryAfterMs > DAY_MS / 2], ["done", false, true]);
});

test("a job whose lock is lost before it returns isn't done", async (t) => {
  const [node, clock] = [await relay(t, await TestServer.forTest(t)), new TestClock()];
  const options = { client: await node.client({ clock }), ...DAILY };
  await assert.rejects(lockedJob("r", options, () => clock.leap(DAILY.ttlMs))(), { kind: "lost", reason: "deadline" });
  assert.deepEqual(await lockedJob("r", options, () => 7)(), { ran: true, value: 7 });
});

test("a job that releases its lock itself is unrecorded, unless it keeps the resource closed", async (t) => {
  const options = { client: await (await TestServer.forTest(t)).client(), ...DAILY };
  const job = lockedJob("r", options, (lock, closeMs: number) => lock.release({ closeMs }));
  await assert.rejects(job(0), UNRECORDED);
  assert.deepEqual([await job(600_000), await job(0)], [{ ran: true, value: undefined }, { ran: false }]);
});

for (const renewOn of ENGINES) {
  test(`a time beyond the policy is refused before the job (${renewOn})`, async (t) => {
    const client = await (await TestServer.forTest(t)).client({ renewOn });
    const refusal = { kind: "invalid", code: "out_of_policy", certainty: "not_applied", retry: "never" };
    for (const schedule of [{ atLeastMs: 35 * DAY_MS + 1 }, { everyMs: 35 * DAY_MS + 1 }, { everyMs: 60 }]) {
      await assert.rejects(lockedJob("r", { client, ...schedule }, mustNotRun)(), refusal);
    }
    const longest = lockedJob("r", { client, everyMs: Number.MAX_SAFE_INTEGER }, mustNotRun);
    await assert.rejects(longest(), { kind: "invalid" });
  });

  test(`a standby takes over from a failed run, and the next one leaves at its success (${renewOn})`, async (t) => {
    const client = await (await TestServer.forTest(t)).client({ renewOn });
    const options = { client, ...DAILY };
    const end = await beginRun(options);
    const first = lockedJob("r", options, () => 7)();
    await untilQueue(client, "r", 1);
    const second = lockedJob("r", options, mustNotRun)();
    await untilQueue(client, "r", 2);
    await assert.rejects(end(fail()), { message: "its own" });
    assert.deepEqual(await Promise.all([first, second]), [{ ran: true, value: 7 }, { ran: false }]);
  });

  test(`a job is busy when its attempts are used, and when an operator has closed it (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    const kunci = commandLine({ KUNCI_ENDPOINTS: server.endpoint });
    const job = lockedJob("r", { client: await server.client({ renewOn }), ...DAILY, attempts: 2 }, fail);
    await assert.rejects(job(), { message: "its own" });
    await assert.rejects(job(), { message: "its own" });
    await assert.rejects(job(), { isBusy: true, kind: "attempts_used", code: "attempts_used", retry: "after" });
    await kunci("open r");
    await kunci("close r --for 1h --reason test");
    await assert.rejects(job(), { isBusy: true, code: "closed" });
  });

  test(`a standby gives up when the period is over (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    await server.freeze();
    const options = { client: await server.client({ renewOn }), ...DAILY, everyMs: 60_000 };
    const end = await beginRun(options);
    const standby = assert.rejects(lockedJob("r", options, mustNotRun)(), { isBusy: true, code: "timed_out" });
    await untilQueue(options.client, "r", 1);
    await server.advance(61_000);
    await standby;
    await end();
  });

  test(`with failIfBusy a call doesn't stand by, and still skips a job that is done (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    await server.freeze();
    const options = { client: await server.client({ renewOn }), atLeastMs: 600_000 };
    const job = lockedJob("r", { ...options, failIfBusy: true }, () => 7);
    const lock = await options.client.acquire("r", { lockDelayMs: 10_000 });
    await assert.rejects(job(), { isBusy: true, code: "held", retry: "anytime" });
    await server.lose(lock);
    await assert.rejects(job(), { isBusy: true, code: "lock_delay", retry: "after" });
    await server.advance(11_000);
    assert.deepEqual([await job(), await job()], [{ ran: true, value: 7 }, { ran: false }]);
  });

  for (const sessions of [false, true]) {
    const way = `${renewOn}, ${sessions ? "in a session" : "singly"}`;

    test(`a success is reported through an outage that ends other releases (${way})`, async (t) => {
      const server = await TestServer.forTest(t);
      const options = { client: await server.client({ renewOn, sessions }), ...DAILY };
      const [end, other] = [await beginRun(options), await options.client.acquire("other", { ttlMs: DAILY.ttlMs })];
      await server.noLeader(600_000);
      const call = end(7);
      await sleep(500);
      await assert.rejects(other.release(), { kind: "unavailable" });
      await server.restoreLeader();
      assert.deepEqual(await call, { ran: true, value: 7 });
      assert.deepEqual(await lockedJob("r", options, mustNotRun)(), { ran: false });
    });

    test(`a success that no server confirms before the deadline is unrecorded (${way})`, async (t) => {
      const node = await relay(t, await TestServer.forTest(t), (line) => line.includes("done=true"));
      const clock = new TestClock();
      const job = lockedJob("r", { client: await node.client({ renewOn, sessions, clock }), ...DAILY }, () => {});
      const call = assert.rejects(job(), UNRECORDED);
      await until(() => node.sent("R").length > 1);
      clock.leap(DAILY.ttlMs);
      await call;
    });
  }
}

test("a success whose release is refused is unrecorded", async (t) => {
  const server = await TestServer.forTest(t);
  await server.refuseAnswers("release", "forbidden");
  const job = lockedJob("r", { client: await server.client(), ...DAILY }, () => 7);
  await assert.rejects(job(), { ...UNRECORDED, code: "forbidden" });
});

test("a success whose first answer is lost is recorded", async (t) => {
  const server = await TestServer.forTest(t);
  await server.dropAnswers("release");
  const job = lockedJob("r", { client: await server.client(), ...DAILY }, () => 7);
  assert.deepEqual([await job(), await job()], [{ ran: true, value: 7 }, { ran: false }]);
});

test("an unreachable cluster is an error, and the next call connects again", async (t) => {
  const job = lockedJob("r", DAILY, () => 7);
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
  const cases: [object, RegExp][] = [
    [{}, /none of cron, everyMs and atLeastMs.*cron: "0 5/],
    [{ failIfBusy: true }, /none of cron/],
    [{ ...DAILY, atLeastMs: 1 }, /keep only everyMs/],
    [{ everyMs: 0 }, /^everyMs is 0, .*such as 86_400_000/],
    [{ atLeastMs: 0 }, /^atLeastMs is 0, /],
    [{ atLeastMs: 0.5 }, /^atLeastMs is 0.5, /],
    [{ everyMs: Number.NaN }, /^everyMs is NaN/],
    [{ everyMs: Infinity }, /^everyMs is Infinity/],
    [{ everyMs: "1d" }, /^everyMs is of type string/],
    [{ attempts: 2 }, /none of cron/],
    [{ ...DAILY, cron: "@daily" }, /keep only cron/],
    [{ ...DAILY, tz: "UTC" }, /set cron, or leave out tz/],
    [{ cron: " " }, /^cron has 0 bytes/],
    [{ cron: 5 }, /^cron is of type number/],
    [{ cron: "@daily", tz: "" }, /^tz has 0 bytes/],
    [{ ...DAILY, retryAfterMs: -1 }, /^retryAfterMs is -1/],
    [{ ...DAILY, again: "false" }, /^again/],
    ...[0, 1.5, 1_001, "3"].map((attempts): [object, RegExp] => [{ ...DAILY, attempts }, /from 1 to 1000/]),
    [{ ...DAILY, shared: true }, /leave out shared and permits/],
    [{ ...DAILY, permits: { count: 1, of: 2 } }, /leave out shared and permits/],
    [{ every: DAY_MS }, /no option "every": expected cron, tz, everyMs/],
    [{ ...DAILY, ttlMs: 1 }, /TTL|ttlMs/],
    [{ ...DAILY, failIfBusy: "false" }, /^failIfBusy/],
    [{ ...DAILY, client: Promise.resolve() }, /^client/],
  ];
  for (const [options, message] of cases) {
    assert.throws(() => lockedJob("r", options, () => {}), { kind: "invalid", message });
  }
  assert.throws(() => lockedJob("r", DAILY, function* () {}), { kind: "invalid" });
});
