// Whole programs: when they end, and what a client leaves behind in them.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fakeNode, GRANT, type Heard } from "./support/fake-node.js";
import { ENGINES, runProgram } from "./support/helpers.js";

for (const renewOn of ENGINES) {
  const connect = `const client = await Client.connect({ renewOn: "${renewOn}" });`;

  test(`a finished program ends, with an open client and a held lock (${renewOn})`, async (t) => {
    assert.equal(
      await runProgram(`${connect} console.log((await client.acquire("r")).state);`, await fakeNode(t)),
      "held",
    );
  });

  test(`a program lives while it waits for a loss, and until its request is taken back (${renewOn})`, async (t) => {
    const N = ({ answer }: Heard) => setTimeout(answer, 100, "E", "code=forced applied=no");
    const node = await fakeNode(t, {
      N,
      A: ({ answer, line }) => line.startsWith("A r") && answer("A", GRANT),
      C: ({ answer }) => setTimeout(answer, 100, "A", GRANT),
    });
    // A frozen clock spares the grant its first renewal, however slow this machine is.
    const source = `
      const clock = new (await import("kunci-client/testing")).TestClock();
      clock.freeze();
      const client = await Client.connect({ renewOn: "${renewOn}", clock });
      const lock = await client.acquire("r");
      clock.leap(10_001);
      console.log(await lock.lost());
      await client.acquire("busy", { signal: AbortSignal.timeout(50) }).catch(() => {});`;
    assert.equal(await runProgram(source, node), "forced");
    assert.match(node.heard("R")[0]?.line ?? "", /^R busy /);
  });
}

test("a closed client leaves no timer and no socket", async (t) => {
  const node = await fakeNode(t);
  const source = `
    const timers = new Set();
    const init = (id, type) => type === "Timeout" && timers.add(id);
    (await import("node:async_hooks")).createHook({ init, destroy: (id) => timers.delete(id) }).enable();
    const sockets = [];
    (await import("node:diagnostics_channel")).subscribe("net.client.socket", ({ socket }) => sockets.push(socket));
    const left = () => [timers.size > 0, sockets.some((socket) => !socket.destroyed)];
    const client = await Client.connect({ endpoints: ["${node.endpoint}", "127.0.0.1:1"], renewOn: "loop" });
    await client.with("r", {}, () => {});
    const before = left();
    await client.close();
    for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
    console.log(String([before, left()]));`;
  assert.equal(await runProgram(source, node), "true,true,false,false");
});

test("a forgotten lock is reported, and stays held", async (t) => {
  const node = await fakeNode(t);
  const source = `
    const client = await Client.connect();
    await client.acquire("released").then((lock) => lock.release());
    await client.acquire("forgotten").then(() => {});
    const collecting = setInterval(gc, 50);
    process.on("warning", ({ message }) => [console.log(message), clearInterval(collecting)]);`;
  assert.match(await runProgram(source, node), /^the lock on forgotten was dropped without a release.*$/);
  assert.ok(node.heard("R").every(({ line }) => line.startsWith("R released")));
});

test("a listener that throws stops no renewal", async () => {
  const source = `
    const server = await (await import("kunci-client/testing")).TestServer.start();
    const client = await server.client();
    const [one, other] = await Promise.all(["a", "b"].map((name) => client.acquire(name, { ttlMs: 300_000 })));
    process.once("uncaughtException", ({ message }) => console.log(message));
    one.signal.onabort = () => { throw new Error("thrown"); };
    await server.lose(one);
    for (let step = 0; step < 3; step++) await server.advance(110_000);
    console.log(other.state);`;
  assert.equal(await runProgram(source, {}), "thrown\nheld");
});
