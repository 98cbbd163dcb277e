// Access tokens that are replaced as soon as a connection has shown them.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fakeNode, type Script } from "./support/fake-node.js";
import { temporaryDirectory, until } from "./support/helpers.js";

function tokenFile(t: TestContext): string {
  const file = join(temporaryDirectory(t), "token");
  writeFileSync(file, "first");
  return file;
}

for (const origin of ["given", "learned"]) {
  test(`a replaced token fails no call to a ${origin} address, and reconnects keep their pause`, async (t) => {
    const accessTokenFile = tokenFile(t);
    const leader = await fakeNode(t);
    const following: Script = {
      H: ({ socket }) => socket.write(`W H version=3 cluster=c1 at=1.0 #0\nU ? members=${leader.endpoint} at=1.0\n`),
      A: ({ answer }) => answer("M", `leader=${leader.endpoint}`),
    };
    const follower = await fakeNode(t, following);
    const beganAt = performance.now();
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
    // One of at most two links has connected five times.
    assert.ok(performance.now() - beganAt > 300);
  });
}

test("reconnects keep their pause while each hello meets a newer token", async (t) => {
  const accessTokenFile = tokenFile(t);
  let hellos = 0;
  const node = await fakeNode(t, {
    H: ({ answer }) => {
      if (++hellos > 8) return answer("W", "version=3 cluster=c1");
      writeFileSync(accessTokenFile, `token${hellos}`);
      return answer("E", "code=unauthenticated applied=no");
    },
  });
  const beganAt = performance.now();
  await node.client({ accessTokenFile });
  assert.ok(performance.now() - beganAt > 300);
});
