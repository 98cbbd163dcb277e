// Medusa's Redis locking provider, made as its module's loader makes it. medusa-framework/ stands in for the rest of Medusa.
import { after, test } from "node:test";
import assert from "node:assert/strict";
import { RedisLockingProvider } from "@medusajs/locking-redis/dist/services/redis-lock.js";
import { ends, excludes, holding, refusal, renews } from "./checks.mjs";
import { connect, disconnectAll, fresh } from "./ground.mjs";

after(disconnectAll);
const refused = refusal((error) => error.type === "conflict");
const provider = (prefix = "medusa_lock:") => new RedisLockingProvider({ redisClient: connect(), prefix }, { maximumRetryInterval: 100 });

function make(key, ms) {
  const [own, args] = [provider(), { ownerId: fresh("owner"), expire: ms / 1000 }];
  return {
    take: () => own.acquire(key, args).then(() => true, refused),
    wait: () => own.acquire(key, { ...args, awaitQueue: true }),
    // Its owner extends a lock by acquiring it again.
    extend: () => own.acquire(key, args),
    release: async () => assert.equal(await own.release(key, args), true),
  };
}

for (const check of [excludes, ends, renews]) check("acquire", make);

renews("execute", (key, ms) => {
  const own = provider();
  return holding((job) => own.execute(key, job, { timeout: 1, expire: ms / 1000 }), refused);
});

test("releaseAll releases the locks of one owner, however many, and no others", async () => {
  const prefix = `${fresh("all")}:`;
  const [own, plain] = [provider(prefix), connect()];
  // More than one page of SCAN, and without a lifetime.
  const keys = Array.from({ length: 150 }, (_, index) => `mine-${index}`);
  await own.acquire(keys, { ownerId: "mine" });
  await provider(prefix).acquire("theirs", { ownerId: "theirs" });
  const left = () => plain.exists(keys.map((key) => prefix + key));
  assert.equal(await left(), keys.length);
  await own.releaseAll({ ownerId: "mine" });
  assert.equal(await left(), 0);
  assert.equal(await own.release("theirs", { ownerId: "mine" }), false);
  assert.equal(await own.release("theirs", { ownerId: "theirs" }), true);
});
