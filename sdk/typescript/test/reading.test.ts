// Metadata, lists and watches.

import assert from "node:assert/strict";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { type TestContext, test } from "node:test";
import { Client, type Watch } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { connectFor, listen } from "./support/fake-node.js";
import { runProgram, until } from "./support/helpers.js";
import { startCluster } from "./support/nodes.js";
import { connectTo } from "./support/relay.js";

const next = (watch: Watch) => watch[Symbol.asyncIterator]().next();

/** Connects a client whose locks go to a test server, and whose HTTP requests go to `http`. */
async function clientWithHttpAt(t: TestContext, http: { endpoint: string }) {
  const native = await TestServer.forTest(t);
  const proxy = createServer((socket) =>
    socket.once("data", (first) => {
      const node = connectTo(String(first).startsWith("GET") ? http : native).on("error", () => socket.destroy());
      node.write(first);
      socket
        .on("close", () => node.destroy())
        .pipe(node)
        .pipe(socket);
    }),
  );
  return connectFor(t, (await listen(t, proxy)).endpoint)({ discover: false });
}

test("metadata is any text of up to 1,024 bytes, and comes back unchanged", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const metadata = `\ufeff %=\n\0${"🔒".repeat(254)}`;
  const election = client.election("r", { metadata });
  await election.run(async () => assert.equal((await election.leader())?.metadata, metadata));
  for (const bad of [`${metadata}x`, "\ud800", {} as never]) {
    await assert.rejects(client.acquire("r", { metadata: bad }), { kind: "invalid", message: /^the metadata/ });
  }
});

test("a list shows each resource as its status does", async (t) => {
  const server = await TestServer.forTest(t);
  const client = await server.client();
  await server.freeze();
  await using _exclusive = await client.acquire("a", { metadata: "note" });
  await using _permits = await client.acquire("b", { permits: { count: 2, of: 5 } });
  await (await client.acquire("c")).release({ closeMs: 60_000 });
  const statuses = ["a", "b", "c"].map(async (resource) => ({ resource, ...(await client.status(resource)) }));
  assert.deepEqual((await client.list()).locks, await Promise.all(statuses));
});

test("a list has all pages of its prefix, and a watch continues from its revision", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const prefix = "a+b &limit=1#%é\u2028/";
  const names = Array.from({ length: 1_001 }, (_, index) => `${prefix}${1_000 + index}`);
  const held = await Promise.all(["other", ...names].map((name) => client.acquire(name, { ttlMs: 600_000 })));
  const { locks, revision } = await client.list(prefix);
  assert.deepEqual(
    locks.map(({ resource }) => resource),
    names,
  );

  for (const lock of held.slice(0, 2)) await lock.release();
  using watch = await client.watch(prefix, { after: revision });
  const { kind, resource, token } = (await next(watch)).value;
  assert.deepEqual([kind, resource, token, watch.revision], ["released", names[0], held[1]?.token, revision + 2]);
});

test("a watch outlives the leader, its only given node, without a gap or a repeat", async (t) => {
  const { leader, others } = await startCluster(t);
  const client = await connectFor(t, leader.endpoint)({ retryTimeoutMs: 60_000 });
  const writer = await connectFor(t, others.map(({ endpoint }) => endpoint).join())({ retryTimeoutMs: 60_000 });
  await until(async () => (await Client.coreOf(client).engine.nodes()).addresses.length === 3);
  const [busy, idle] = [await client.watch("r/", { after: 0 }), await client.watch("r/after")];
  const unread = await client.watch("r/after", { after: 0 });
  await writer.with("r/before", {}, () => {});
  assert.equal((await next(busy)).value.kind, "granted");
  await leader.kill();
  await writer.with("r/after", {}, () => {});

  for (const expected of ["released r/before", "granted r/after", "released r/after"]) {
    const { kind, resource } = (await next(busy)).value;
    assert.equal(`${kind} ${resource}`, expected);
  }
  for (const watch of [idle, unread]) assert.equal((await next(watch)).value.kind, "granted");
  assert.deepEqual((await client.list()).locks, []);
});

test("a watch stops when it is closed, at its signal, and with its client", async (t) => {
  const client = await (await TestServer.forTest(t)).client();
  const controller = new AbortController();
  const [closed, aborted, orphan] = [await client.watch(), await client.watch("", controller), await client.watch()];
  const ends = Promise.all([
    next(closed).then(({ done }) => assert.ok(done)),
    assert.rejects(next(aborted), { message: "stop" }),
    assert.rejects(next(orphan), { kind: "closed" }),
  ]);
  closed.close();
  controller.abort(new Error("stop"));
  await Promise.all([client.close(), ends]);
  await assert.rejects(client.list(), { kind: "closed" });
});

test("a watch keeps a program alive only while it waits for an event", async (t) => {
  const source = `
    const client = await Client.connect();
    const watch = await client.watch("r");
    setTimeout(() => client.acquire("r"), 100).unref();
    console.log((await watch[Symbol.asyncIterator]().next()).value.kind);`;
  assert.equal(await runProgram(source, await TestServer.forTest(t)), "granted");
});

test("a list or a watch fails for a bad argument and a server that is gone", async (t) => {
  const server = await TestServer.forTest(t);
  const client = await connectFor(t, server.endpoint)();
  await assert.rejects(client.list({ prefix: "r" } as never), { kind: "invalid" });
  await assert.rejects(client.watch("r", { after: -1 }), { kind: "invalid" });
  await server.close();
  await assert.rejects(client.watch(), { kind: "unreachable", certainty: "not_applied" });
});

test("another cluster at the client's address is refused", async (t) => {
  const client = await clientWithHttpAt(t, await TestServer.forTest(t));
  await assert.rejects(client.list(), { code: "other_history" });
  await assert.rejects(client.watch(), { code: "other_history" });
});

test("a watch passes an unknown kind on, drops half an event, and ends at compacted", async (t) => {
  const streams: Record<string, string> = {
    "/events": 'id: 1\n\nid: 2\ndata: {"revision":2,"clusterTimeMs":0,"kind":"new"}\n\n:\n\nid: 5\n\nid: 6\ndata: {',
    "/events?after=5": 'event: compacted\ndata: {"code":"compacted"}\n\n',
  };
  const http = createHttpServer(({ url = "" }, response) => response.end(streams[url] ?? "data: unexpected\n\n"));
  const watch = await (await clientWithHttpAt(t, await listen(t, http))).watch();
  assert.equal((await next(watch)).value.kind, "new");
  await assert.rejects(next(watch), { kind: "refused", code: "compacted", retry: "never" });
});
