// Sessions, as far as the scenarios of `tests/vectors/conformance.txt` can't show them.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { inspect } from "node:util";
import { Client } from "../src/index.js";
import { TestClock, TestServer } from "../src/testing.js";
import { fakeNode, GRANT } from "./support/fake-node.js";
import { blockTheLoop, ENGINES, KUNCI, runProgram, until, untilFree } from "./support/helpers.js";
import { commandLine } from "./support/nodes.js";
import { ask, refuse, relay } from "./support/relay.js";

const GUARD = "R3VhcmRHdWFyZEd1YXJkRw";
/** Keeps are frequent, and a slow machine costs no lock. */
const OFTEN = { ttlMs: 60_000, renewEveryMs: 50 };

for (const renewOn of ENGINES) {
  test(`a session finds the lost lease among several pages, before its keep counts (${renewOn})`, async (t) => {
    let refusesLists = true;
    const server = await TestServer.forTest(t);
    const wire = await relay(t, server, (line, sender) =>
      line.startsWith("I ") ? refusesLists && refuse(line, sender) : line.startsWith("L "),
    );
    const client = await wire.client({ sessions: true, renewOn });
    const locks = await Promise.all(Array.from({ length: 1_200 }, (_, at) => client.acquire(`r/${at}`, OFTEN)));
    const lost = locks[600] ?? assert.fail();

    await server.lose(lost.resource, "forced");
    await until(() => wire.sent("I").length > 0);
    const { remainingMs } = lost;
    await until(() => wire.sent("I").length > 1);
    // The next try follows a second after a refusal.
    assert.ok(lost.remainingMs > 0 && lost.remainingMs < remainingMs - 500);
    refusesLists = false;

    assert.equal(await lost.lost(), "unknown");
    assert.equal(locks.filter((lock) => lock.state === "lost").length, 1);
    assert.ok(wire.sent("I").some((line) => line.includes(" after=")));
    const [lists, keeps] = [wire.sent("I").length, wire.sent("K").length];
    await until(() => wire.sent("K").length > keeps + 1);
    assert.deepEqual([wire.sent("I").length, wire.sent("B").length, wire.sent("N").length], [lists, 1, 0]);
  });

  test(`a session ends at the close only if it holds no lock, and shows no secret (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    const wire = await relay(t, server);
    const client = await wire.client({ sessions: true, renewOn });
    await client.with("done", { ttlMs: 50_000 }, () => {});
    const lock = await client.acquire("held", OFTEN);
    const secrets = wire.sent("B").map((line) => line.split(" ")[1] ?? assert.fail());
    const ended = () => wire.sent("F").map((line) => line.split(" ")[2]);
    const shown = inspect([client, lock], { depth: null, showHidden: true, customInspect: false });
    assert.ok(secrets.every((secret) => !shown.includes(secret)));

    await client.close();
    assert.deepEqual(ended(), secrets.slice(0, 1));
    const keeps = wire.sent("K").length;
    await until(() => wire.sent("K").length > keeps + 1);
    await lock.release();
    await client.close();
    assert.deepEqual(ended(), secrets);
  });

  test(`a closed client doesn't end the session of a body that works past its hold limit (${renewOn})`, async (t) => {
    const [server, clock] = [await TestServer.forTest(t), new TestClock()];
    await server.freeze();
    await commandLine({ KUNCI_ENDPOINTS: server.endpoint })("policy totalHoldMsMax=1h");
    const client = await Client.connect({ endpoints: server.endpoint, sessions: true, renewOn, clock });
    await client
      .with("r", { ttlMs: 3_600_000 }, async (lock) => {
        await server.advance(1_500_000);
        clock.leap(1_500_000);
        assert.equal(await lock.final(), true);
        await client.close();
        clock.leap(lock.remainingMs + 1_000);
        assert.equal(await lock.lost(), "hold_limit");
        await client.close();
        assert.equal((await (await server.client()).status("r")).held, true);
      })
      .catch((error) => assert.equal(error.reason, "hold_limit", error));
  });

  test(`a session keeps no process alive, even with a release that it still repeats (${renewOn})`, async (t) => {
    const server = await TestServer.forTest(t);
    const wire = await relay(t, server, (line, sender) => line.startsWith("R ") && refuse(line, sender));
    const source = `
        const client = await Client.connect({ sessions: true, renewOn: "${renewOn}" });
        const [held, refused] = await Promise.all([client.acquire("held"), client.acquire("refused")]);
        console.log(await refused.release().catch(({ code }) => code), held.state);`;
    assert.equal(await runProgram(source, wire), "forbidden held");
    assert.equal((await (await server.client()).status("held")).held, true);
  });
}

test("a session keeps no acquire from being sent", async (t) => {
  const clock = new TestClock();
  const wire = await relay(t, await TestServer.forTest(t), (line) => {
    if (line.startsWith("B B ")) clock.leap(1_000);
    return false;
  });
  const client = await wire.client({ sessions: true, clock });
  // A busy server may let so short a wait time out, even for a free resource.
  await Promise.allSettled([client.with("r", { waitMs: 500 }, () => {})]);
  assert.match(wire.sent("A")[0] ?? "", /^A r - 0.001 /);
  // These names leave no room in their line for a session.
  const names = Array.from({ length: 16 }, (_, index) => String(index).padEnd(250, "x"));
  await (await client.acquireAll(names, { owner: "w" })).release();
});

test("a session is the default, and has the guard, only if KUNCI_GUARD names an ancestor", async (t) => {
  const server = await TestServer.forTest(t);
  const wire = await relay(t, server);
  const startOf = (pid: unknown) => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ")[19];
  const bystander = spawn("sleep", ["600"]);
  t.after(() => bystander.kill());
  const values = {
    parent: `${process.pid}.${startOf(process.pid)}.${GUARD}`,
    grandparent: `${process.ppid}.${startOf(process.ppid)}.${GUARD}`,
    copied: `${bystander.pid}.${startOf(bystander.pid)}.${GUARD}`,
    reused: `${process.pid}.1${startOf(process.pid)}.${GUARD}`,
    malformed: `${process.pid}.${startOf(process.pid)}.${GUARD} x`,
  };
  const source = `
      process.title = "a) 1 (b";
      for (const [name, value] of Object.entries(${JSON.stringify(values)})) {
        process.env.KUNCI_GUARD = value;
        for (const sessions of [undefined, true, false]) {
          const owner = name + "-" + sessions;
          await (await Client.connect({ owner, sessions })).acquire(owner, { ttlMs: 600_000 });
        }
      }`;
  await runProgram(source, wire);

  const begun = wire.sent("B").map((line) => line.replace(/.* owner=(.*) #.*/, "$1"));
  const guarded = ["parent-undefined", "parent-true", "grandparent-undefined", "grandparent-true"];
  const unguarded = ["copied-true", "reused-true", "malformed-true"];
  assert.deepEqual(begun, [...guarded.map((owner) => `${owner} guard=${GUARD}`), ...unguarded]);
  assert.match(await ask(server, `G ${GUARD}`), / sessions=4 /);
  const client = await server.client();
  await untilFree(client, "parent-undefined");
  assert.equal((await client.status("copied-true")).held, true);
});

test("a blocked loop sees the keeps of its session, and the loss of one lock in it", async (t) => {
  const server = await TestServer.forTest(t);
  const client = await server.client({ sessions: true, renewOn: "worker" });
  const [kept, lost] = await Promise.all([client.acquire("kept", OFTEN), client.acquire("lost", OFTEN)]);
  const env = { ...process.env, KUNCI_ENDPOINTS: server.endpoint, KUNCI_LEASE_ID: lost.leaseId };
  const giveUpAt = performance.now() + 30_000;
  const blockUntil = (condition: () => boolean) => {
    for (; !condition(); blockTheLoop(1)) assert.ok(performance.now() < giveUpAt, `waited in vain for ${condition}`);
  };

  execFileSync(KUNCI, ["release", "lost"], { env, stdio: "pipe" });
  blockUntil(() => lost.state === "lost");
  blockUntil(() => {
    const { remainingMs } = kept;
    blockTheLoop(10);
    return kept.remainingMs > remainingMs;
  });

  assert.deepEqual([kept.state, lost.state], ["held", "lost"]);
});

test("a lock whose raised limit wasn't heard of is released after its loss, and its session goes on", async (t) => {
  const clock = new TestClock();
  clock.freeze();
  const node = await fakeNode(t, {
    B: ({ answer }) => answer("B", "session=1 ttl_ms=1000 age_ms=0 lost=0"),
    K: ({ answer }) => answer("K", "session=1 ttl_ms=1000 age_ms=0 lost=0"),
    A: ({ answer, line }) => answer("A", `${GRANT} lost=0 end_age_ms=${line.startsWith("A near") ? 400 : 1e9}`),
    N: () => {},
  });
  const client = await node.client({ sessions: true, clock });
  const [near, far] = [await client.acquire("near", { ttlMs: 1_000 }), await client.acquire("far", { ttlMs: 1_000 })];
  await until(() => node.heard("N").length > 0);

  clock.leap(400);

  assert.equal(await near.lost(), "hold_limit");
  await until(() => node.heard("R").some(({ line }) => line.startsWith("R near")));
  assert.equal(far.state, "held");
});
