// A new term ends the client's own pauses. The conformance scenarios have the rest about terms.

import { type TestContext, test } from "node:test";
import { systemClock } from "../src/clock.js";
import { Retries } from "../src/engine/retries.js";
import { fakeNode, GRANT, type Heard, type Script } from "./support/fake-node.js";
import { until } from "./support/helpers.js";

const silence = () => {};
const grant = ({ answer }: Heard) => answer("A", GRANT);
const noQuorum = ({ answer }: Heard) => answer("E", "code=no_quorum applied=no");

async function member(t: TestContext, script: Script) {
  const node = await fakeNode(t, script);
  const gets = (op: string) => until(() => node.heard(op).length > 0);
  /** Resolves when the client has read the line, which it shows by greeting a new member. */
  const announce = async (leader: { endpoint: string }, fields: string) => {
    const added = await fakeNode(t, { H: silence });
    await gets("H");
    node.heard("H").at(-1)?.socket.write(`U ? members=${added.endpoint} leader=${leader.endpoint} ${fields}\n`);
    await until(() => added.heard("H").length > 0);
  };
  return { ...node, script, gets, announce };
}

/** Two nodes, of which `old` leads. The client's clock stands still. */
async function inTerm7(t: TestContext) {
  const clock = { now: systemClock.now() };
  t.mock.method(systemClock, "now", () => clock.now);
  const [old, next] = [await member(t, {}), await member(t, {})];
  const client = await old.client({ endpoints: [old.endpoint, next.endpoint], renewOn: "loop" });
  await old.announce(old, "term=7 here=true");
  await next.announce(old, "term=7");
  return { old, next, client, clock, lockOnce: async () => (await client.acquire("r")).release() };
}

test("a pause ends when the leader serves", async (t) => {
  const { next, lockOnce } = await inTerm7(t);
  t.mock.method(Retries.prototype, "pauseAfter", () => 3_600_000);
  next.script.A = noQuorum;
  await next.announce(next, "term=8");
  const locked = lockOnce();
  await next.gets("A");
  next.script.A = grant;
  await next.announce(next, "term=8 here=true");
  await locked;
});

test("a new term repeats a failed renewal while the clock stands", async (t) => {
  const { old, next, client, clock } = await inTerm7(t);
  old.script.N = noQuorum;
  const lock = await client.acquire("r", { ttlMs: 30_000 });
  clock.now += 11_000;
  await old.gets("N");
  await old.announce(old, "term=7 here=true");
  await next.announce(next, "term=8 here=true");
  await next.gets("N");
  await lock.release();
});
