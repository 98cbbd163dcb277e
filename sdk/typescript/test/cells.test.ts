// What only this library does in a federation. The conformance scenarios have the rest.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fakeNode, GRANT } from "./support/fake-node.js";
import { until } from "./support/helpers.js";

test("a list names the cell of each lock, and a watch prefers a cursor to a revision and shows it", async (t) => {
  const locks = [{ resource: "orders/42", held: false, queueLength: 0, cell: "eu" }];
  const page = JSON.stringify({ locks, revision: 3, cursor: "0:3,1:5" });
  const event = JSON.stringify({ revision: 6, kind: "released", clusterTimeMs: 1 });
  const events = `id: 0:3,1:5\n\nid: 0:3,1:6\nevent: released\ndata: ${event}\n\n`;
  const node = await fakeNode(t, {
    GET: ({ line, socket }) => socket.end(`HTTP/1.1 200 OK\r\n\r\n${line.startsWith("GET /locks") ? page : events}`),
  });
  const client = await node.client();

  const listing = await client.list("orders/");
  assert.equal(listing.locks[0]?.cell, "eu");

  using watch = await client.watch("orders/", { after: listing.revision, cursor: listing.cursor });
  assert.match(decodeURIComponent(String(node.heard("GET")[1]?.line)), /after=0:3,1:5/);
  await watch[Symbol.asyncIterator]().next();
  assert.equal(watch.cursor, "0:3,1:6");
});

test("a cancel is repeated while its name is moving", async (t) => {
  const moving = "code=not_ready applied=no reason=moving retry_ms=20";
  let cancels = 0;
  const node = await fakeNode(t, {
    A: ({ socket }) => socket.destroy(),
    C: ({ answer }) => (cancels++ === 0 ? answer("E", moving) : answer("A", GRANT)),
  });
  const client = await node.client();
  await assert.rejects(client.tryAcquire("r"), { certainty: "unknown" });
  await client.close();
  assert.equal(node.heard("R").length, 1);
});

test("a name without a route is asked at another cell when the home can't decide", async (t) => {
  const other = await fakeNode(t, { H: ({ answer }) => answer("W", "version=3 cluster=c2 federation=f") });
  const owner = `cell=eu cluster=c2 slots=0-1023 members=${other.endpoint}`;
  const home = await fakeNode(t, {
    H: ({ answer }) => answer("W", "version=3 cluster=c1 federation=f"),
    A: ({ answer }) => answer("E", "code=no_quorum applied=no"),
    Q: ({ answer }) => answer("E", `code=other_cluster applied=no reason=wrong_cell ${owner}`),
  });
  const client = await home.client({ retryTimeoutMs: 0 });
  await client.status("known");
  for (const _ of [1, 2]) await client.with("r", {}, () => {});
  assert.deepEqual([home.heard("A").length, other.heard("A").length], [1, 2]);

  await client.close();
  await until(() => other.sockets.size === 0);
});
