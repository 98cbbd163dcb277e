// Endpoints that lead to unrelated clusters: all clients take the same one, or none.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { TestServer } from "../src/testing.js";
import { connectFor, fakeNode } from "./support/fake-node.js";
import { until } from "./support/helpers.js";

const REASON = new RegExp(
  "the endpoints belong to two clusters, which can grant the same lock: " +
    "\\S+ is in cluster \\S+, and \\S+ in cluster \\S+; give only the nodes of one cluster",
);
const REFUSED = { kind: "unreachable", message: REASON };

function connect(t: TestContext, ...nodes: { endpoint: string }[]) {
  return connectFor(t, nodes.map(({ endpoint }) => endpoint).join(","))();
}

/** A node that names `cluster.id` in its welcome, and hangs up while there is none. */
function nodeOf(t: TestContext, cluster: { id: string | undefined }) {
  return fakeNode(t, {
    H: ({ answer, socket }) => (cluster.id ? answer("W", `version=3 cluster=${cluster.id}`) : socket.destroy()),
  });
}

test("connect fails until only one cluster answers", async (t) => {
  const [one, two] = [await TestServer.forTest(t), await TestServer.forTest(t)];
  await assert.rejects(connect(t, one, two), REFUSED);

  await two.close();
  const lock = await (await connect(t, one, two)).acquire("r");
  await lock.release();
});

test("a client moves to no cluster until most endpoints lead to it", async (t) => {
  const clusters: { id: string | undefined }[] = [{ id: "c1" }, { id: "c1" }, { id: "c1" }];
  const nodes = await Promise.all(clusters.map((cluster) => nodeOf(t, cluster)));
  const client = await connect(t, ...nodes);
  const become = (...ids: string[]) => {
    for (const [index, cluster] of clusters.entries()) cluster.id = ids[index];
    for (const { sockets } of nodes) for (const socket of sockets) socket.destroy();
  };
  const attempt = () => client.tryAcquire("r").then(() => "granted", String);
  await until(() => nodes.every((node) => node.heard("H").length > 0));

  become("one", "two");
  await until(async () => REASON.test(await attempt()));
  // The links take turns, so the dead one is the last that some call tries.
  for (let count = 0; count < 6; count++) await assert.rejects(client.tryAcquire("r"), REFUSED);
  assert.equal(nodes.flatMap((node) => node.heard("A")).length, 0);

  become("one");
  await until(async () => (await attempt()).includes("until now most endpoints in cluster c1"));
  assert.equal(nodes.flatMap((node) => node.heard("A")).length, 0);

  become("one", "one");
  await until(async () => (await attempt()) === "granted");
});

test("most endpoints serve although another answers first", async (t) => {
  const stray = await nodeOf(t, { id: "stray" });
  const members = [await fakeNode(t, { H: () => {} }), await fakeNode(t, { H: () => {} })];
  const connecting = connect(t, stray, ...members);
  await until(() => [stray, ...members].every((node) => node.heard("H").length > 0));
  for (const member of members) member.heard("H")[0]?.answer("W", "version=3 cluster=c1");

  await (await connecting).acquire("r");

  assert.deepEqual(stray.heard("A"), []);
});

test("cells of one federation are related", async (t) => {
  const client = await connect(t, await nodeOf(t, { id: "a federation=f" }), await nodeOf(t, { id: "b federation=f" }));
  await client.acquire("r");
});

test("a silent endpoint only delays a welcome and its members", async (t) => {
  const [silent, member] = [await fakeNode(t, { H: () => {} }), await fakeNode(t)];
  const node = await fakeNode(t, {
    H: ({ answer, socket }) => {
      answer("W", "version=3 cluster=c1");
      socket.write(`U ? members=${member.endpoint} at=1.0\n`);
    },
  });

  await connect(t, node, silent);

  await until(() => member.heard("H").length > 0);
  assert.equal(silent.sockets.size, 1);
});
