// Bodies that return before their work has ended.

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { lockedJob } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { fakeNode } from "./support/fake-node.js";
import { warningsOf } from "./support/helpers.js";

test("a job that returns a generator or an Observable is done, with one warning", async (t) => {
  const warnings = warningsOf(t);
  const client = await (await TestServer.forTest(t)).client();
  const observable = { subscribe() {}, pipe() {} };
  for (const [at, value] of [(function* () {})(), (async function* () {})(), observable].entries()) {
    const body = async () => value;
    assert.equal(await client.with(`lazy${at}`, {}, body), value);
    const job = lockedJob(`lazy${at}`, { client, everyMs: 600_000 }, body);
    assert.deepEqual([await job(), await job()], [{ ran: true, value }, { ran: false }]);
  }
  assert.equal(warnings.filter((warning) => warning.includes("doesn't cover")).length, 3);
});

test("a result is returned unchanged, after the release", async (t) => {
  const node = await fakeNode(t);
  const client = await node.client();
  const remote = new Proxy({}, { get: (_, name) => (name === "then" ? undefined : () => {}) });
  const streams = [Readable.from(["data"]), new Blob(["data"]).stream()];
  const results: unknown[] = [null, [1].values(), { subscribe() {} }, remote, ...streams];
  for (const [at, result] of results.entries()) {
    assert.equal(await client.with("r", {}, () => result), result);
    assert.equal(node.heard("R").length, at + 1);
  }
  for (const stream of streams) assert.equal(await text(stream), "data");
});
