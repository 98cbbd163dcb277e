// When the hooks are called, and with what.

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Hooks, KunciError } from "../src/index.js";
import { TestServer } from "../src/testing.js";
import { ENGINES, until, untilQueue, warningsOf } from "./support/helpers.js";
import { relay } from "./support/relay.js";

class Recorder implements Hooks {
  readonly calls: string[] = [];
  readonly timesMs: number[] = [];

  onAcquire(resource: string, waitedMs: number, error: unknown): void {
    this.calls.push(`${error ? (error as KunciError).kind : "acquire"} ${resource}`);
    this.timesMs.push(Math.round(waitedMs));
  }

  onRelease(resource: string, heldMs: number): void {
    this.calls.push(`release ${resource}`);
    this.timesMs.push(Math.round(heldMs));
  }

  onLoss(resource: string, reason: string): void {
    this.calls.push(`${reason} ${resource}`);
  }
}

for (const renewOn of ENGINES) {
  test(`each acquire, end and loss is reported once, with its time (${renewOn})`, async (t) => {
    const [server, hooks] = [await TestServer.forTest(t), new Recorder()];
    const client = await server.client({ hooks, renewOn });
    await server.freeze();
    await server.hold("r");
    await client.tryAcquire("r");
    const campaign = client.election("r").campaign();
    await untilQueue(client, "r", 1);
    await server.advance(2_000);
    await server.release("r");
    const lock = await campaign;
    await server.advance(3_000);
    const adopted = await client.adopt(await lock.transfer("next"));
    await server.lose(adopted, "forced");
    await Promise.allSettled([lock.release(), adopted.release()]);
    assert.deepEqual(hooks.calls, ["held r", "acquire r", "release r", "acquire r", "forced r", "release r"]);
    assert.deepEqual(hooks.timesMs, [0, 2_000, 3_000, 0, 0]);
  });
}

test("a loss that only the release finds is reported", async (t) => {
  const [server, hooks] = [await TestServer.forTest(t), new Recorder()];
  const client = await (await relay(t, server, (line) => line.startsWith("L "))).client({ hooks, discover: false });
  const lock = await client.acquire("r", { ttlMs: 600_000 });
  await server.lose("r", "forced");
  await assert.rejects(lock.release(), { reason: "forced" });
  assert.deepEqual(hooks.calls, ["acquire r", "release r", "forced r"]);
});

test("a hook that throws or rejects is a warning, and a malformed one is refused", async (t) => {
  const [server, warnings] = [await TestServer.forTest(t), warningsOf(t)];
  const client = await server.client({ hooks: { onAcquire: () => assert.fail(), onRelease: () => Promise.reject() } });
  assert.equal(await client.with("r", {}, (lock) => lock.state), "held");
  assert.equal((await client.status("r")).held, false);
  await until(() => warnings.length === 2);
  for (const hooks of [{ onLost() {} }, { onLoss: 1 }, null, () => {}] as never[]) {
    await assert.rejects(server.client({ hooks }), { kind: "invalid" });
  }
});
