// Clusters that serve without a quorum.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fakeNode, type Script } from "./support/fake-node.js";
import { ENGINES } from "./support/helpers.js";

const PRIORITY: Script = { H: ({ answer }) => answer("W", "version=3 cluster=c1 agreement=priority") };
const REFUSED = {
  kind: "refused",
  code: "best_effort",
  certainty: "not_applied",
  retry: "never",
  message: /^this cluster serves without a quorum, .* set bestEffort: true$/,
};

for (const renewOn of ENGINES) {
  test(`an acquire goes to a cluster without a quorum only with the option (${renewOn})`, async (t) => {
    const node = await fakeNode(t, PRIORITY);
    const client = await node.client({ renewOn });
    await assert.rejects(client.acquire("r"), REFUSED);
    await assert.rejects(client.tryAcquire("r"), REFUSED);
    await assert.rejects(client.acquireAll(["r", "s"]), REFUSED);
    await assert.rejects(client.election("r").run(String), REFUSED);
    assert.equal((await client.status("r")).held, false);
    assert.deepEqual([...node.heard("A"), ...node.heard("C")], []);

    await using lock = await (await node.client({ renewOn, bestEffort: true })).acquire("r");
    assert.equal(lock.token, 7);
  });
}

test("KUNCI_BEST_EFFORT is the default of the option", async (t) => {
  const node = await fakeNode(t, PRIORITY);
  t.after(() => delete process.env.KUNCI_BEST_EFFORT);
  const lockWith = async (word: string, bestEffort?: boolean) => {
    process.env.KUNCI_BEST_EFFORT = word;
    const client = await node.client({ bestEffort });
    await (await client.acquire("r")).release();
  };
  for (const word of ["1", "true"]) await lockWith(word);
  for (const word of ["0", "false", ""]) await assert.rejects(lockWith(word), REFUSED);
  await assert.rejects(lockWith("yes"), { kind: "invalid", message: /KUNCI_BEST_EFFORT is "yes"/ });
  await assert.rejects(lockWith("1", false), REFUSED);
  await lockWith("yes", true);
});
