// Programs that exit while a job runs.

import assert from "node:assert/strict";
import { test } from "node:test";
import { lockedJob } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { runNode } from "./support/helpers.js";

const DAILY = { everyMs: 86_400_000, retryAfterMs: 0, ttlMs: 600_000 };
const INTERRUPTED = /KunciWarning: the process exits during the job r, so the job isn't recorded/;
const UNRECORDED = /KunciWarning: the job r has succeeded, but that isn't recorded/;

/** Runs a program that has `client`, `sleep`, and `run(resource, job)`. */
async function exitOf(server: TestServer, source: string, clientOptions = "") {
  const program = `
    import { setTimeout as sleep } from "node:timers/promises";
    import { Client, lockedJob } from "kunci-client";
    const client = await Client.connect({ ${clientOptions} });
    const run = (resource, job) => lockedJob(resource, { client, ...${JSON.stringify(DAILY)} }, job)();
    ${source}`;
  const ending = await runNode(["--input-type=module", "--eval", program], server).catch((error) => error);
  return { code: "code" in ending ? ending.code : 0, stderr: ending.stderr };
}

/** Returns `done`, `free`, or the code that says why the job is busy. */
async function stateOf(server: TestServer, resource = "r"): Promise<string> {
  const job = lockedJob(resource, { client: await server.client(), ...DAILY, failIfBusy: true }, () => {});
  return job().then(
    ({ ran }) => (ran ? "free" : "done"),
    ({ code }) => code,
  );
}

for (const [how, job, clientOptions] of [
  ["at once", "() => process.exit(0)"],
  ["without a code, after an await", "async () => { await sleep(1); process.exit(); }"],
  ["in a callback", "() => new Promise(() => setTimeout(() => process.exit(0), 1))"],
  ["after installing a handler", '() => { process.on("SIGTERM", () => {}); process.exit(0); }'],
  ["in a session", "() => process.exit(0)", "sessions: true"],
  ["after closing its client", "async () => { await client.close(); process.exit(0); }"],
] as const) {
  test(`a job that exits with 0 is done: ${how}`, async (t) => {
    const server = await TestServer.forTest(t);
    assert.deepEqual(await exitOf(server, `await run("r", ${job});`, clientOptions), { code: 0, stderr: "" });
    assert.equal(await stateOf(server), "done");
  });
}

const HANDLE = 'process.on("SIGTERM", () => sleep(1).then(() => process.exit(0)));';
const SIGNAL = 'process.kill(process.pid, "SIGTERM"); return sleep(600_000);';

for (const [how, source, expectedCode] of [
  ["with another code", 'await run("r", () => process.exit(3));', 3],
  ["with the code of process.exitCode", 'await run("r", () => { process.exitCode = 4; process.exit(); });', 4],
  ["by an uncaught error", 'await run("r", () => new Promise(() => setTimeout(() => { throw new Error(); })));', 1],
  ["with 0 in the program's handler of a signal", `${HANDLE} await run("r", () => { ${SIGNAL} });`, 0],
  ["with 0 in the job's handler of a signal", `await run("r", () => { ${HANDLE} ${SIGNAL} });`, 0],
] as const) {
  test(`an exit during a job is a warning, and leaves the lease to expire: ${how}`, async (t) => {
    const server = await TestServer.forTest(t);
    const { code, stderr } = await exitOf(server, source);
    assert.match(stderr, INTERRUPTED);
    assert.deepEqual([code, await stateOf(server)], [expectedCode, "held"]);
  });
}

test("an exit finishes the jobs that enclose it, and no job that runs beside them", async (t) => {
  const server = await TestServer.forTest(t);
  const source = `
    await new Promise((began) => run("r", () => { began(); return sleep(600_000); }));
    await run("outer", () => run("inner", () => process.exit(0)));`;
  assert.match((await exitOf(server, source)).stderr, INTERRUPTED);
  const states = await Promise.all(["r", "outer", "inner"].map((resource) => stateOf(server, resource)));
  assert.deepEqual(states, ["held", "done", "done"]);
});

test("an exit waits for the report of a job that has returned", async (t) => {
  const server = await TestServer.forTest(t);
  await server.refuseAnswers("release", "no_leader", { count: 3 });
  const source = `
    await new Promise((released) => run("r", ({ signal }) => signal.addEventListener("abort", released)));
    process.exit(5);`;
  assert.deepEqual([await exitOf(server, source), await stateOf(server)], [{ code: 5, stderr: "" }, "done"]);
});

test("an exit with 0 that can't be recorded becomes an exit with 1", async (t) => {
  const server = await TestServer.forTest(t);
  await server.refuseAnswers("release", "forbidden");
  const { code, stderr } = await exitOf(server, 'await run("r", () => process.exit(0));');
  assert.match(stderr, UNRECORDED);
  assert.equal(code, 1);
});

test("an exit with 0 after the loss of the lock becomes an exit with 1", async (t) => {
  const server = await TestServer.forTest(t);
  const source = 'await run("r", () => { globalThis.clock.leap(600_000); process.exit(0); });';
  const clock = 'clock: (globalThis.clock = new (await import("kunci-client/testing")).TestClock())';
  const { code, stderr } = await exitOf(server, source, clock);
  assert.match(stderr, /isn't recorded.*the lock on r is lost/);
  assert.deepEqual([code, await stateOf(server)], [1, "held"]);
});

test("without the worker thread, an exit with 0 says that the job isn't recorded", async (t) => {
  const server = await TestServer.forTest(t);
  const { code, stderr } = await exitOf(server, 'await run("r", () => process.exit(0));', 'renewOn: "loop"');
  assert.match(stderr, UNRECORDED);
  assert.deepEqual([code, await stateOf(server)], [0, "held"]);
});

test("an exit with 0 after a job has failed doesn't make it done", async (t) => {
  const server = await TestServer.forTest(t);
  const source = 'await run("r", () => { throw new Error(); }).catch(() => process.exit(0));';
  assert.deepEqual([await exitOf(server, source), await stateOf(server)], [{ code: 0, stderr: "" }, "free"]);
});
