// Names of earlier releases.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fakeNode } from "./support/fake-node.js";

test("patienceMs is the retry timeout unless both are given", async (t) => {
  const node = await fakeNode(t, { A: ({ answer }) => answer("E", "code=no_leader applied=no") });
  await assert.rejects((await node.client({ patienceMs: 0 })).acquire("r"), /within 0 ms/);
  await assert.rejects((await node.client({ patienceMs: 1, retryTimeoutMs: 0 })).acquire("r"), /within 0 ms/);
  await assert.rejects(node.client({ patienceMs: NaN }), /patienceMs is NaN/);
});
