// The tests of watches that take too long for check.sh.

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { Client } from "kunci-client";
import { TestServer } from "kunci-client/testing";

test("a watch leaves a connection that has fallen silent, and misses nothing", async (t) => {
  const server = await TestServer.forTest(t);
  const nodes: Socket[] = [];
  const proxy = createServer((socket) => {
    const node = connect(Number(server.endpoint.split(":")[1]), "127.0.0.1");
    nodes.push(node.unref());
    pipeline(socket.unref(), node, socket, () => {});
  });
  await once(proxy.listen(0, "127.0.0.1").unref(), "listening");
  await using client = await Client.connect({
    endpoints: `127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    discover: false,
  });
  using watch = await client.watch("r");
  for (const node of nodes) node.unpipe();
  const token = await server.hold("r");
  assert.equal((await watch[Symbol.asyncIterator]().next()).value.token, token);
});

test("a watch from a revision that the cluster has dropped fails with compacted", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const { revision } = await client.list();
  // Each lock makes 32 events, and the cluster keeps 65,536.
  const churn = async (_: unknown, worker: number) => {
    const names = Array.from({ length: 16 }, (_, index) => `${worker}/${index}`);
    for (let turn = 0; turn < 110; turn++) await (await client.acquireAll(names)).release();
  };
  await Promise.all(Array.from({ length: 20 }, churn));
  await assert.rejects(client.watch("", { after: revision }), { code: "compacted" });
});
