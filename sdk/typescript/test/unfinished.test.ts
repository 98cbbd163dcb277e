// Bodies that return before their work has ended.

import assert from "node:assert/strict";
import { createReadStream } from "node:fs";
import { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { PassThrough, Readable, Transform, Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { finished, pipeline } from "node:stream/promises";
import { test } from "node:test";
import { lockedJob } from "../src/index.js";
import { TestClock, TestServer } from "../src/testing.js";
import { fakeNode } from "./support/fake-node.js";
import { runProgram, until, untilFree, warningsOf } from "./support/helpers.js";

const bytes = () => new Blob(["data"]).stream();
const sink = () => new Writable({ write: (_chunk, _encoding, done) => done() });

test("a job that returns a generator or an Observable is done, with one warning", async (t) => {
  const warnings = warningsOf(t);
  const client = await (await TestServer.forTest(t)).client();
  const observable = { subscribe() {}, pipe() {} };
  for (const [at, value] of [(function* () {})(), (async function* () {})(), observable].entries()) {
    const body = async () => value;
    assert.equal(await client.with(`lazy${at}`, {}, body), value);
    const job = lockedJob(`lazy${at}`, { client, atLeastMs: 600_000 }, body);
    assert.deepEqual([await job(), await job()], [{ ran: true, value }, { ran: false }]);
  }
  assert.equal(warnings.filter((warning) => warning.includes("doesn't cover")).length, 3);
});

test("a result without work of its own is returned after the release", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  const written = sink();
  await pipeline(["data"], written);
  const remote = new Proxy({}, { get: (_, name) => (name === "then" ? undefined : () => {}) });
  const response = new ServerResponse(new IncomingMessage(new Socket())).end("data");
  const results: unknown[] = [null, [1].values(), { subscribe() {} }, remote, new Socket(), written, response];
  // winston's `info` returns the logger, which is such a stream.
  const logger = new Transform({ objectMode: true }).on("data", () => {});
  results.push(logger, process.stdout, sink().destroy());
  for (const [at, result] of results.entries()) {
    assert.equal(await client.with("r", {}, () => result), result);
    assert.equal(node.heard("R").length, at + 1);
  }
});

test("a returned stream keeps the lock until it is read, despite an abort and a close", async (t) => {
  const server = await TestServer.forTest(t);
  const observer = await server.client();
  for (const stream of [Readable.from(["data"]), bytes(), bytes().pipeThrough(new TransformStream())]) {
    const [client, controller] = [await server.client(), new AbortController()];
    const returned = await client.with("r", controller, () => stream);
    assert.equal(returned, stream);
    controller.abort();
    await client.close();
    assert.equal((await observer.status("r")).held, true);
    assert.equal(await text(returned), "data");
    await untilFree(observer, "r");
  }
});

test("a job that returns a pipe is done when the pipe ends", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const job = lockedJob("r", { client, atLeastMs: 600_000 }, (_, from: Readable, to: Writable) => from.pipe(to));
  const from = new PassThrough();
  assert.equal((await job(from, sink())).ran, true);
  assert.equal((await client.status("r")).held, true);
  from.end();
  await untilFree(client, "r");
  assert.equal((await job(new PassThrough(), sink())).ran, false);
});

test("each run of a job happens, whether its stream is left unread, destroyed unread or read", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const job = lockedJob("r", { client }, (_, stream: Readable | ReadableStream) => stream);
  const unread = createReadStream("package.json");
  const uses = [
    [unread, () => {}],
    [Readable.from(["data"]), text],
    [bytes(), text],
    [bytes(), () => {}],
  ] as const;
  for (const [stream, use] of uses) {
    assert.equal((await job(stream)).ran, true);
    await use(stream);
  }
  const destroyed = new PassThrough();
  assert.equal((await job(destroyed)).ran, true);
  destroyed.destroy();
  await untilFree(client, "r");
  assert.match(await text(unread), /kunci-client/);
});

test("a stream keeps its lock while it is being read, and for a TTL while it isn't", async (t) => {
  const server = await TestServer.forTest(t);
  await server.freeze();
  const client = await server.client();
  const [read, unread] = [new PassThrough(), new PassThrough()];
  const job = lockedJob("read", { client }, () => read);
  await job();
  const reading = text(read);
  await client.with("unread", {}, () => unread);
  for (let step = 0; step < 3; step++) await server.advance(11_000);
  await untilFree(client, "unread");
  assert.deepEqual([await job(), unread.destroyed], [{ ran: false }, false]);
  read.end("data");
  assert.equal(await reading, "data");
  await untilFree(client, "read");
});

test("a program that ends with an unread stream releases its lock", async (t) => {
  const server = await TestServer.forTest(t);
  const body = `async () => new (await import("node:stream")).PassThrough()`;
  await runProgram(`await (await Client.connect()).with("r", { ttlMs: 3_600_000 }, ${body})`, server);
  assert.equal((await (await server.client()).status("r")).held, false);
});

test("with alwaysRelease, a returned stream keeps no lock", async (t) => {
  const client = await (await TestServer.forTest(t)).client({ alwaysRelease: true });
  await client.with("r", {}, bytes);
  assert.equal((await client.status("r")).held, false);
});

test("a returned web stream of bytes serves a reader that has its own buffer", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const reader = (await client.with("r", {}, bytes)).getReader({ mode: "byob" });
  assert.equal((await reader.read(new Uint8Array(8))).value?.length, 4);
  assert.equal((await reader.read(new Uint8Array(8))).done, true);
  await untilFree(client, "r");
});

const unprovenEnds: Record<string, (returned: <T>(stream: T) => Promise<T>) => Promise<unknown>> = {
  "is destroyed in a write": async (returned) => (await returned(new Writable({ write() {} }).end("data"))).destroy(),
  "is destroyed in final()": async (returned) => (await returned(new Writable({ final() {} }).end())).destroy(),
  "is aborted": async (returned) => (await returned(new WritableStream())).abort(new Error("timed out")),
};

for (const [how, end] of Object.entries(unprovenEnds)) {
  test(`a job whose stream ${how} is neither released nor done`, async (t) => {
    const node = await fakeNode(t);
    const client = await node.client();
    let signal: AbortSignal | undefined;
    await end(async (stream) => {
      const outcome = await lockedJob("r", { client }, (lock) => {
        signal = lock.signal;
        return stream;
      })();
      assert.ok(outcome.ran);
      return outcome.value;
    });
    await until(() => signal?.aborted);
    await client.close();
    assert.equal(node.heard("R").length, 0);
  });
}

for (const sessions of [false, true]) {
  test(`a destroyed stream blocks its job for the TTL and the lock-delay, with sessions: ${sessions}`, async (t) => {
    const server = await TestServer.forTest(t);
    await server.freeze();
    const client = await server.client({ sessions });
    const options = { client, ttlMs: 60_000, lockDelayMs: 60_000, atLeastMs: 600_000 };
    const other = await client.acquire("other", { ttlMs: options.ttlMs });
    const warnings = warningsOf(t);
    const stream = new Writable({ write() {} }).end("data");
    await lockedJob("r", options, () => stream)();
    stream.destroy();
    await until(() => warnings.some((warning) => warning.includes("is left to expire")));
    const repeat = lockedJob("r", options, () => {});
    for (let step = 0; step < 5; step++) {
      assert.equal((await repeat()).ran, false);
      await server.advance(28_000);
    }
    // The lock-delay began only at the step in which the server saw the expiry.
    await server.advance(28_000);
    await until(async () => (await repeat()).ran);
    await other.release();
  });
}

test("a loss leaves a returned stream alone, and sends no release", async (t) => {
  const warnings = warningsOf(t);
  const [node, clock, controller] = [await fakeNode(t), new TestClock(), new AbortController()];
  const client = await node.client({ clock });
  const stream = await client.with("r", controller, sink);
  const webStream = await client.with("web", controller, () => new ReadableStream());
  controller.abort();
  clock.leap(30_000);
  await until(() => warnings.filter((warning) => warning.includes("is lost")).length === 2);
  await finished(stream.end());
  await webStream.cancel();
  await client.close();
  assert.equal(node.heard("R").length, 0);
});
