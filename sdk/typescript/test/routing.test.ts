// Routes between cells, and scripted cells that disagree, lie or lose answers.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Routes, slotOf } from "../src/engine/routes.js";
import { lockedJob } from "../src/index.js";
import { fakeNode, GRANT, type Heard, type Script } from "./support/fake-node.js";
import { until } from "./support/helpers.js";

const MOVING = "code=not_ready applied=no reason=moving retry_ms=20 detail=moving";

function cell(t: TestContext, id: string, script: Script = {}) {
  return fakeNode(t, { H: ({ answer }) => answer("W", `version=3 cluster=${id} federation=f`), ...script });
}

function redirect({ answer }: Heard, id: string, { endpoint }: { endpoint: string }): void {
  // The clusters eu.1 and eu.2 are the cell eu before and after a restore.
  const owner = `cell=${id.split(".")[0]} cluster=${id}`;
  answer("E", `code=other_cluster applied=no reason=wrong_cell ${owner} slots=0-1023 members=${endpoint}`);
}

/** A node that `become` restarts as another cluster. */
async function restorable(t: TestContext, first: string, script: Script = {}) {
  let id = first;
  const node = await fakeNode(t, { H: ({ answer }) => answer("W", `version=3 cluster=${id} federation=f`), ...script });
  const become = (next: string) => {
    id = next;
    for (const socket of node.sockets) socket.destroy();
  };
  return { ...node, become };
}

test("a name has the slot that the server gives it", () => {
  const names = ["orders", "orders/", "orders/42", "orders/42/items", "orders/43", "kunci/é", "/a/b"];
  assert.deepEqual(names.map(slotOf), [494, 598, 350, 350, 456, 298, 860]);
});

test("the newest route wins for its slots, and a full cache is emptied", () => {
  const routes = new Routes();
  const found = () => ["orders/42", "orders/43", "orders/"].map((name) => routes.find(name));
  routes.learn("orders/42", 1, { first: 0, last: 511 });
  routes.learn("orders/42", 0, { first: 350, last: 350 });
  for (let count = 1; count < 4_096; count++) routes.learn(`n${count}`, 1);
  assert.deepEqual(found(), [0, 1, undefined]);
  routes.learn("one-more", 1);
  assert.deepEqual(found(), [undefined, undefined, undefined]);
});

test("redirects in a circle repeat one request with pauses, until the retry timeout", async (t) => {
  const home = await cell(t, "c1", { A: (heard): void => redirect(heard, "c2", other) });
  const other = await cell(t, "c2", { A: (heard): void => redirect(heard, "c1", home) });
  const client = await home.client({ retryTimeoutMs: 500 });

  await assert.rejects(client.acquire("r"), { kind: "unavailable", code: "other_cluster", certainty: "not_applied" });

  const lines = [...home.heard("A"), ...other.heard("A")].map(({ line, tag }) => line.replace(tag, ""));
  assert.ok(lines.length > 4 && lines.length <= 6, `${lines.length} requests`);
  assert.equal(new Set(lines).size, 1);
});

test("a node of another cluster than the redirect's gets no request, and the route is forgotten", async (t) => {
  const stranger = await cell(t, "c3");
  const home = await cell(t, "c1", { A: (heard) => redirect(heard, "c2", stranger) });
  const client = await home.client();
  for (const count of [1, 2]) {
    await assert.rejects(client.tryAcquire("r"), { kind: "unreachable", message: /belongs to cluster c3/ });
    assert.deepEqual([home.heard("A").length, stranger.heard("A").length], [count, 0]);
  }
});

test("a lost answer stays unknown through a move, and is cancelled in its own cell", async (t) => {
  let [acquires, cancels] = [0, 0];
  const other = await cell(t, "c2", {
    A: ({ answer, socket }) => (acquires++ === 0 ? socket.destroy() : answer("E", MOVING)),
    C: ({ answer }) => (cancels++ === 0 ? answer("E", MOVING) : answer("A", GRANT)),
  });
  const home = await cell(t, "c1", { A: (heard) => redirect(heard, "c2", other) });
  const client = await home.client({ retryTimeoutMs: 200 });

  await assert.rejects(client.tryAcquire("r"), { kind: "unavailable", code: "not_ready", certainty: "unknown" });

  await client.close();
  assert.deepEqual([home.heard("C").length, other.heard("R").length], [0, 1]);
  await until(() => other.sockets.size === 0);
});

// The first cell may have granted the request, and would release that lease at the end of the session.
test("a session isn't ended after its unanswered request has gone to another cell", async (t) => {
  const sessions: Script = {
    B: ({ socket, tag }) => socket.write(`B B session=a ttl_ms=3600000 age_ms=0 lost=0 ${tag}\n`),
    F: ({ socket, tag }) => socket.write(`F F ${tag}\n`),
  };
  const other = await cell(t, "c2", {
    ...sessions,
    A: ({ answer }) => answer("A", `${GRANT} session=a end_age_ms=86400000 lost=0`),
  });
  let acquires = 0;
  const home = await cell(t, "c1", {
    ...sessions,
    A: (heard) => (acquires++ === 0 ? heard.socket.destroy() : redirect(heard, "c2", other)),
  });
  const client = await home.client({ sessions: true });

  await client.with("r", { ttlMs: 3_600_000 }, () => {});
  await client.close();

  assert.deepEqual([home.heard("F").length, home.heard("C").length], [0, 0]);
});

test("a job isn't skipped while its name is moving", async (t) => {
  const home = await cell(t, "c1", { A: ({ answer }) => answer("E", MOVING) });
  const job = lockedJob("r", { client: await home.client({ retryTimeoutMs: 0 }) }, () => {});
  await assert.rejects(job(), { kind: "unavailable", code: "not_ready" });
});

test("a lock stays with its cell when a renewal or its release is redirected, or its route changes", async (t) => {
  let [renewals, releases] = [0, 0];
  const other = await cell(t, "c2");
  const home = await cell(t, "c1", {
    R: (heard) => (releases++ === 0 ? redirect(heard, "c2", other) : heard.answer("R")),
    N: (heard) => {
      if (++renewals === 1) redirect(heard, "c2", other);
      else if (renewals === 2) heard.answer("E", MOVING);
      else heard.answer("N", "ttl_ms=30000");
    },
    Q: (heard) => redirect(heard, "c2", other),
  });
  const client = await home.client();
  const lock = await client.acquire("r", { renewEveryMs: 20 });
  await client.status("r");
  await until(() => renewals > 2);
  await lock.release();
  assert.deepEqual([home.heard("R").length, other.heard("N").length, other.heard("R").length], [2, 0, 0]);
});

test("a name without a route is asked at another cell when the home can't decide", async (t) => {
  const other = await cell(t, "c2");
  const home = await cell(t, "c1", {
    A: ({ answer }) => answer("E", "code=no_quorum applied=no"),
    Q: (heard) => redirect(heard, "c2", other),
  });
  const client = await home.client({ retryTimeoutMs: 0 });
  await client.status("known");
  for (const _ of [1, 2]) await client.with("r", {}, () => {});
  assert.deepEqual([home.heard("A").length, other.heard("A").length], [1, 2]);
});

test("a replaced cell loses its routes, and is connected only for a call", async (t) => {
  const old = await restorable(t, "eu.1", { A: ({ answer }) => answer("A", GRANT.replace("30000", "3600000")) });
  const restored = await cell(t, "eu.2");
  let owner = { id: "eu.1", endpoint: old.endpoint };
  const home = await restorable(t, "root.1", { A: (heard) => redirect(heard, owner.id, owner) });
  const client = await home.client();
  const start = owner;
  // This redirect has no address, so the client knows no other cell while the home is restored.
  owner = { id: "none", endpoint: "" };
  for (const id of ["root.2", "root.3"]) {
    home.become(id);
    const asked = home.heard("A").length;
    while (home.heard("A").length === asked) await client.tryAcquire(id).catch(() => sleep(20));
  }
  owner = start;
  const lock = await client.acquire("a/1", { ttlMs: 3_600_000 });
  old.become("stranger");
  owner = { id: "eu.2", endpoint: restored.endpoint };
  await client.with("b/1", {}, () => {});

  // A broken connection is tried every 3 s. On a slow machine, the first pauses may still see an earlier try.
  const hellos = () => home.heard("H").length + old.heard("H").length;
  for (let pauses = 0, before = -1; before !== hellos(); pauses++) {
    assert.ok(pauses < 8, "the client goes on connecting to replaced cells");
    before = hellos();
    await sleep(3_500);
  }
  await client.with("a/2", {}, () => {});

  // A late redirect to the old cluster leaves the routes to the new one alone.
  owner = start;
  await assert.rejects(client.tryAcquire("c/1"), { kind: "unreachable" });
  await client.with("b/2", {}, () => {});
  old.become("eu.1");
  await lock.release();
});
