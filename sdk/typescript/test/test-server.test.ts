// Each method of the fixture, against the real `kunci test-server`.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type ClientOptions, type HeldLock } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { ENGINES, setVariables, until, untilQueue } from "./support/helpers.js";

async function start(t: TestContext, options: ClientOptions = {}) {
  const server = await TestServer.forTest(t);
  return { server, client: await server.client({ retryTimeoutMs: 30_000, ...options }) };
}

for (const renewOn of ENGINES) {
  test(`short advances keep a lock, and a long one loses it at the client first (${renewOn})`, async (t) => {
    const { server, client } = await start(t, { renewOn });
    const { signal } = await client.acquire("r", { ttlMs: 600_000 });
    for (let step = 0; step < 3; step++) await server.advance(450_000);
    assert.deepEqual([signal.aborted, (await client.status("r")).held], [false, true]);
    await server.advance(600_001);
    assert.deepEqual([signal.reason?.reason, (await client.status("r")).held], ["deadline", false]);
  });

  test(`the end of a test closes the server with its clients, locks and waits (${renewOn})`, async (t) => {
    let left: { server: TestServer; lock: HeldLock; waiting: Promise<void> } | undefined;
    await t.test("a test that leaves them", async (inner) => {
      const { server, client } = await start(inner, { renewOn });
      left = {
        server,
        lock: await client.acquire("r"),
        waiting: assert.rejects(client.acquire("r"), { kind: "closed" }),
      };
    });
    assert.equal(await left?.lock.lost(), "client_gone");
    await left?.waiting;
    await assert.rejects(async () => left?.server.journal());
  });
}

test("freeze stops both clocks, until unfreeze", async (t) => {
  const { server, client } = await start(t);
  await server.freeze();
  const lock = await client.acquire("r");
  const read = async () => [lock.remainingMs, JSON.stringify(await client.status("r"))];
  const before = await read();
  await sleep(100);
  assert.deepEqual(await read(), before);
  await server.unfreeze();
  await until(async () => (await read()).every((value, index) => value !== before[index]));
});

test("lose returns when the holder knows how, and spares a later holder", async (t) => {
  const { server, client } = await start(t);
  for (const how of [undefined, "forced", "abandoned"] as const) {
    const lock = await client.acquire("r");
    await server.lose(lock, how);
    assert.equal(lock.signal.reason.reason, how ?? "expired");
    await server.hold("r");
    await server.lose(lock);
    await server.lose("r");
  }
  await assert.rejects(server.lose("r"), /the test server refused lose: \w+/);
});

test("a try during a lock-delay gives no lock", async (t) => {
  const { server, client } = await start(t);
  await server.freeze();
  await server.lose(await client.acquire("r", { lockDelayMs: 60_000 }), "forced");
  assert.equal(await client.tryAcquire("r"), null);
  assert.deepEqual(await client.status("r"), { held: false, lockDelayMs: 60_000, queueLength: 0, isClosed: false });
});

test("answers are refused, delayed and dropped, and the journal has them", async (t) => {
  const { server, client } = await start(t);
  await server.refuseAnswers("status", "forbidden", { resource: "closed", count: 100 });
  await server.delayAnswers("acquire", 50);
  await server.dropAnswers("release");
  await assert.rejects(client.status("closed"), { kind: "refused", code: "forbidden", retry: "never" });
  await client.with("r", {}, () => client.status("r"));
  const faults = (await server.journal()).entries.flatMap(({ op, fault }) => (fault ? `${fault} ${op}` : []));
  assert.deepEqual([...new Set(faults)], ["refuse status", "delay acquire", "drop release"]);
});

test("a waiter behind somebody else asks again after a cut, and is served at the release", async (t) => {
  const { server, client } = await start(t);
  const token = await server.hold("r", { owner: "them", ttlMs: 600_000 });
  assert.deepEqual(await client.election("r").leader(), { owner: "them", token });
  const waiting = client.acquire("r");
  await untilQueue(client, "r", 1);
  await server.cutLinks();
  await until(async () => (await server.journal()).entries.filter(({ op }) => op === "acquire").length > 1);
  await server.release("r");
  assert.ok((await waiting).token > token);
});

test("silent links carry nothing until they are restored", async (t) => {
  const { server, client } = await start(t, { throughOutagesMs: 60_000 });
  await server.silenceLinks();
  const acquiring = client.acquire("r");
  assert.equal(await Promise.race([acquiring, sleep(200, "nothing")]), "nothing");
  await server.restoreLinks();
  assert.equal((await acquiring).state, "held");
});

test("without a leader nothing is decided", async (t) => {
  const { server, client } = await start(t, { retryTimeoutMs: 0 });
  await server.noLeader(60_000);
  await assert.rejects(client.acquire("r"), { kind: "unavailable", code: "no_leader", retry: "after" });
  await server.restoreLeader();
  assert.equal((await client.status("r")).held, false);
});

test("reset ends leases and empties the journal, and tokens go on growing", async (t) => {
  const { server, client } = await start(t);
  const lock = await client.acquire("r", { ttlMs: 600_000 });
  await server.reset();
  assert.equal(await lock.lost(), "expired");
  assert.deepEqual(await server.journal(), { entries: [], omitted: 0 });
  assert.ok((await server.hold("r")) > lock.token);
});

test("with access, only the fixture's clients are let in, and a wrong token is named as the cause", async () => {
  await using server = await TestServer.start({ access: true });
  await using stranger = await Client.connect({ endpoints: server.endpoint });
  await assert.rejects(stranger.status("r"), { code: "unauthenticated", message: /^(?!.*this client's access token)/ });
  await using guesser = await Client.connect({ endpoints: server.endpoint, accessToken: "guessed" });
  await assert.rejects(guesser.status("r"), { code: "unauthenticated", message: /this client's access token/ });
  assert.equal((await (await server.client()).status("r")).held, false);
});

test("a token that kunci exec has kept to itself is named as the cause", async (t) => {
  const { endpoint } = await TestServer.forTest(t, { access: true });
  setVariables(t, { KUNCI_ACCESS_WITHHELD: "1" });
  await using client = await Client.connect({ endpoints: endpoint });
  for (const call of [() => client.acquire("r"), () => client.list()])
    await assert.rejects(call, /--pass-access-token/);
});

test("a program that is missing or fails is named, with what to do", async () => {
  await assert.rejects(TestServer.start({ binary: "./no-kunci" }), /no-kunci.*ENOENT; set KUNCI_BIN/);
  await assert.rejects(TestServer.start({ binary: "false" }), /it ended with 1/);
});
