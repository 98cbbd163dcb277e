// ZooKeeper's lock recipe, written with node-zookeeper-client.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import zookeeper from "node-zookeeper-client";

const call = (client, method, ...args) => promisify(client[method]).apply(client, args);

async function connect(t) {
  const client = zookeeper.createClient(`${process.env.FOREIGN_HOST}:${process.env.FOREIGN_PORT}`);
  client.connect();
  t.after(() => client.close());
  await once(client, "connected");
  return client;
}

// Waits for the lock, and returns the path of the holder's node.
async function acquire(client, lock) {
  await call(client, "mkdirp", lock);
  const own = await call(client, "create", `${lock}/lock-`, zookeeper.CreateMode.EPHEMERAL_SEQUENTIAL);
  for (;;) {
    const queue = (await call(client, "getChildren", lock)).map((name) => `${lock}/${name}`).sort();
    if (queue[0] === own) return own;
    await new Promise((wake, fail) => {
      call(client, "exists", queue[queue.indexOf(own) - 1], wake).then((stat) => stat || wake(), fail);
    });
  }
}

test("five clients hold the lock one at a time, with a rising czxid", async (t) => {
  const lock = `/foreign/${randomUUID()}`;
  let holders = 0;
  let lastToken = 0n;
  const contend = async () => {
    const client = await connect(t);
    for (let round = 0; round < 10; round++) {
      const own = await acquire(client, lock);
      assert.equal(++holders, 1);
      const token = (await call(client, "exists", own)).czxid.readBigInt64BE();
      assert.ok(token > lastToken);
      lastToken = token;
      holders--;
      await call(client, "remove", own);
    }
  };
  await Promise.all(Array.from({ length: 5 }, contend));
});

test("a waiter gets the lock when the holder closes its session", { timeout: 20_000 }, async (t) => {
  const lock = `/foreign/${randomUUID()}`;
  const holder = await connect(t);
  await acquire(holder, lock);
  const granted = acquire(await connect(t), lock);
  assert.equal(await Promise.race([granted, sleep(500, "waiting")]), "waiting");
  holder.close();
  await granted;
});
