// simple-redis-mutex on node-redis 5: a release wakes the waiters by a message, and each grant has a fencing token.
import { after, test } from "node:test";
import assert from "node:assert/strict";
import { createClient } from "redis";
import { lock, tryLock } from "simple-redis-mutex";
import { ends, excludes, renews } from "./checks.mjs";
import { connectWith, disconnectAll, fresh } from "./ground.mjs";

after(disconnectAll);
// The library opens one subscription for the whole process, on its first use.
const first = await connectWith(createClient);
await (await lock(first, fresh("first")))();

async function make(key, timeout) {
  const client = await connectWith(createClient);
  let held;
  return {
    take: async () => {
      const [isTaken, release] = await tryLock(client, key, { timeout });
      if (isTaken) held = release;
      return isTaken;
    },
    // Without polling, so that only the message can wake it.
    wait: async () => (held = await lock(client, key, { timeout, pollingInterval: null, failAfter: 20_000 })),
    extend: () => held.refreshTimeout(),
    release: () => held(),
  };
}

for (const check of [excludes, ends, renews]) check("lock", make);

test("fencing tokens grow", async () => {
  const [key, tokens] = [fresh("fenced"), []];
  for (const client of [first, await connectWith(createClient)]) {
    const release = await lock(client, key, { failAfter: 5000 });
    tokens.push(release.fencingToken);
    await release();
  }
  assert.ok(tokens[0] > 0 && tokens[1] > tokens[0], String(tokens));
});
