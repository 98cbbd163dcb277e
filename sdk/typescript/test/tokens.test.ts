// Access tokens that are replaced as soon as a connection has shown them.

import assert from "node:assert/strict";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fakeNode, type Heard, type Script } from "./support/fake-node.js";
import { runNode, temporaryDirectory, until } from "./support/helpers.js";

function tokenFile(t: TestContext): string {
  const file = join(temporaryDirectory(t), "token");
  writeFileSync(file, "first");
  return file;
}

for (const origin of ["given", "learned"]) {
  test(`a replaced token fails no call to a ${origin} address`, async (t) => {
    const accessTokenFile = tokenFile(t);
    const leader = await fakeNode(t);
    const following: Script = {
      H: ({ socket }) => socket.write(`W H version=3 cluster=c1 at=1.0 #0\nU ? members=${leader.endpoint} at=1.0\n`),
      A: ({ answer }) => answer("M", `leader=${leader.endpoint}`),
    };
    const follower = await fakeNode(t, following);
    const client = await (origin === "given" ? leader : follower).client({ accessTokenFile });
    await until(() => leader.heard("H").length > 0);
    await (await client.acquire("r")).release();
    following.H = ({ socket }) => socket.destroy();
    for (let number = 0; number < 8; number++) {
      writeFileSync(accessTokenFile, `token${number}`);
      const sockets = [...follower.sockets, ...leader.sockets];
      for (const socket of sockets) socket.end("E ? code=unauthenticated applied=no at=1.0\n");
      await until(() => sockets.every((socket) => socket.closed));
      await (await client.acquire("r")).release();
    }
  });
}

for (const [op, what, usual] of [
  ["H", "hello", (heard: Heard) => heard.answer("W", "version=3 cluster=c1")],
  ["Q", "call", (heard: Heard) => heard.answer("Q", "held=false queue=0")],
] as const) {
  test(`reconnects keep their pause while each ${what} meets a newer token`, async (t) => {
    const accessTokenFile = tokenFile(t);
    let refusals = 0;
    const node = await fakeNode(t, {
      [op]: (heard) => {
        if (++refusals > 12) return usual(heard);
        writeFileSync(`${accessTokenFile}.new`, `token${refusals}`);
        renameSync(`${accessTokenFile}.new`, accessTokenFile);
        return heard.answer("E", "code=unauthenticated applied=no");
      },
    });
    // The client's clock stands still, so no slow machine can stand in for a pause, and the pauses add up.
    const source = `
      process.uptime = () => 1;
      const { Cancellation } = await import("${new URL("../src/cancellation.js", import.meta.url)}");
      const pauses = [];
      Cancellation.prototype.sleep = async (ms) => pauses.push(Math.round(ms));
      const { Client } = await import("${new URL("../src/index.js", import.meta.url)}");
      const client = await Client.connect({ accessTokenFile: ${JSON.stringify(accessTokenFile)}, renewOn: "loop" });
      while (!(await client.status("r").catch(() => {})));
      console.log(Math.max(0, ...pauses));`;
    const { stdout } = await runNode(["--input-type=module", "--eval", source], node);
    // One of the two links has connected six times, and each try begins 100 ms after the one before.
    assert.ok(Number(stdout) >= 500, stdout);
  });
}
