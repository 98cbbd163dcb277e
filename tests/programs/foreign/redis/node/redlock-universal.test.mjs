// redlock-universal with one address and with three, on ioredis and on node-redis.
import { after, test } from "node:test";
import assert from "node:assert/strict";
import { createClient } from "redis";
import { createLock, createRedlock, IoredisAdapter, LockAcquisitionError, LockManager, NodeRedisAdapter } from "redlock-universal";
import { ends, excludes, holding, LONG, refusal, renews } from "./checks.mjs";
import { connect, connectToAll, connectWith, disconnectAll, fresh, freshForMajority } from "./ground.mjs";

after(disconnectAll);
const refused = refusal((error) => error instanceof LockAcquisitionError);
const adapter = (client = connect()) => new IoredisAdapter(client);
const one = (key, ttl) => createLock({ adapter: adapter(), key, ttl, retryAttempts: 0 });
const three = (key, ttl) => createRedlock({ adapters: connectToAll().map((client) => adapter(client)), key, ttl, retryAttempts: 0 });

async function onNodeRedis(key, ttl) {
  return createLock({ adapter: new NodeRedisAdapter(await connectWith(createClient)), key, ttl, retryAttempts: 0 });
}

const byHandle = (create) => async (key, ms) => {
  const lock = await create(key, ms);
  let handle;
  return {
    take: () => lock.acquire().then((granted) => Boolean((handle = granted)), refused),
    extend: async () => assert.equal(await lock.extend(handle, ms), true),
    release: async () => assert.equal(await lock.release(handle), true),
  };
};

const byRoutine = (create) => (key, ms) => {
  const lock = create(key, ms);
  return holding((routine) => lock.using(routine), refused);
};

if (process.env.FOREIGN_MAJORITY) {
  for (const check of [excludes, ends, renews]) check("three addresses", byHandle(three), freshForMajority);
  renews("using", byRoutine(three), freshForMajority, 3000);
} else {
  for (const check of [excludes, ends, renews]) check("ioredis", byHandle(one));
  excludes("node-redis", byHandle(onNodeRedis));
  renews("using", byRoutine(one), fresh, 3000);

  test("a batch is locked together or not at all", async () => {
    const [a, b, c] = [fresh("a"), fresh("b"), fresh("c")];
    const [holder, rival] = [1, 2].map(() => new LockManager({ nodes: [adapter()], defaultTTL: LONG }));
    const handles = await holder.acquireBatch([a, b]);
    await assert.rejects(rival.acquireBatch([b, c], { retryAttempts: 0 }), LockAcquisitionError);
    const looker = adapter();
    assert.equal(await looker.inspect(c), null);
    for (const handle of handles) {
      const found = await looker.inspect(handle.key);
      assert.equal(found.value, handle.value);
      assert.ok(found.ttl > LONG - 5000 && found.ttl <= LONG, `ttl ${found.ttl}`);
      assert.equal(await holder.releaseLock(handle), true);
    }
  });
}
