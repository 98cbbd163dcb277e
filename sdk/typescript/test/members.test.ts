// The addresses that a client learns from its nodes, when they are wrong or out of date.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { fakeNode, type Script } from "./support/fake-node.js";
import { until } from "./support/helpers.js";

/** Less than the 2.5 s that a client waits for a welcome. */
const SOON_MS = 2_000;

/** A node whose welcome names `cluster.id` and is followed by `cluster.members`. */
function member(t: TestContext, cluster: { id: string; members?: string[] }, script: Script = {}) {
  return fakeNode(t, {
    H: ({ answer, socket }) => {
      answer("W", `version=3 cluster=${cluster.id}`);
      if (cluster.members) socket.write(`U ? members=${cluster.members} at=1.0\n`);
    },
    ...script,
  });
}

test("a learned address gets no request unless it is up and of the same cluster", async (t) => {
  const [silent, foreign] = [await fakeNode(t, { H: () => {} }), await member(t, { id: "c2" })];
  const members = ["no-port", silent.endpoint, foreign.endpoint];
  const given = await member(t, { id: "c1", members }, { A: ({ socket }) => socket.destroy() });
  const client = await given.client();
  await until(() => silent.heard("H").length > 0 && foreign.heard("H").length > 0 && foreign.sockets.size === 0);

  const askedAt = performance.now();
  await assert.rejects(client.tryAcquire("r"), { kind: "unreachable", message: /closed by the server/ });

  assert.ok(performance.now() - askedAt < SOON_MS);
  assert.deepEqual([...silent.heard("A"), ...foreign.heard("A")], []);
});

test("a client stays with its cluster while a learned address is up, and forgets it when it moves", async (t) => {
  let isUp = true;
  const learned = await fakeNode(t, {
    H: ({ answer, socket }) => (isUp ? answer("W", "version=3 cluster=c1") : socket.destroy()),
  });
  const cluster = { id: "c1", members: [learned.endpoint] };
  const given = await member(t, cluster, { Q: ({ answer }) => answer("Q", "held=false queue=2") });
  const client = await given.client();
  const isAtGiven = async () => (await client.status("r")).queueLength === 2;
  await until(() => learned.heard("H").length > 0);

  Object.assign(cluster, { id: "c2", members: undefined });
  for (const socket of given.sockets) socket.destroy();
  await until(() => given.heard("H").length > 2 && given.sockets.size === 0);
  assert.equal(await isAtGiven(), false);

  isUp = false;
  for (const socket of learned.sockets) socket.destroy();
  await until(isAtGiven);
});

test("a learned address is dropped when it is down and no longer listed", async (t) => {
  const [former, present] = [await fakeNode(t, { H: () => {} }), await member(t, { id: "c1" })];
  const given = await member(t, { id: "c1", members: [former.endpoint, present.endpoint] });
  await given.client();
  await until(() => former.heard("H").length > 0 && present.heard("H").length > 0);

  const listedAt = performance.now();
  for (const socket of given.sockets) socket.write(`U ? members=${given.endpoint} at=1.0\n`);
  await until(() => former.sockets.size === 0);

  assert.ok(performance.now() - listedAt < SOON_MS);
  assert.deepEqual([present.sockets.size, given.sockets.size], [1, 2]);
});
