// redis-lock on node-redis 4. It can only wait for a lock, and can't extend one.
import { after, test } from "node:test";
import assert from "node:assert/strict";
import redisLock from "redis-lock";
import { createClient } from "redis4";
import { LONG, SHORT } from "./checks.mjs";
import { connectWith, disconnectAll, fresh, sleep, until } from "./ground.mjs";

after(disconnectAll);
// It retries after any error, for ever, which would keep the process after a failed test.
after(() => void setTimeout(() => process.exit(1), 5000).unref());
const limited = { timeout: 20_000 };
const users = (count) => Promise.all(Array.from({ length: count }, async () => redisLock(await connectWith(createClient))));

test("a waiter gets it after its release", limited, async () => {
  const [key, [holder, waiter]] = [fresh("waiter"), await users(2)];
  const release = await holder(key, LONG);
  let next;
  waiter(key, LONG).then((granted) => (next = granted));
  await sleep(500);
  assert.equal(next, undefined);
  assert.equal(await release(), 1);
  await until("the waiter's turn", () => next);
  assert.equal(await next(), 1);
});

test("it lasts for its lifetime and then ends", limited, async () => {
  const [key, [holder, waiter]] = [fresh("ends"), await users(2)];
  const began = Date.now();
  await holder(key, SHORT);
  const release = await waiter(key, LONG);
  assert.ok(Date.now() - began > SHORT - 50, `it ended after ${Date.now() - began} ms`);
  await release();
});

test("contenders never overlap", limited, async () => {
  const key = fresh("contenders");
  let inside = 0;
  const work = async (lock) => {
    const release = await lock(key, LONG);
    assert.equal((inside += 1), 1);
    await sleep(50);
    inside -= 1;
    await release();
  };
  await Promise.all((await users(6)).map(work));
});
