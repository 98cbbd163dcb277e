// verrou's Redis store, which AdonisJS uses for its locks.
import { after, test } from "node:test";
import assert from "node:assert/strict";
import { LockFactory } from "@verrou/core";
import { RedisStore } from "@verrou/core/drivers/redis";
import { ends, excludes, renews } from "./checks.mjs";
import { connect, disconnectAll, fresh } from "./ground.mjs";

after(disconnectAll);
const factory = () => new LockFactory(new RedisStore({ connection: connect() }), { retry: { delay: 50, timeout: 20_000 } });

function make(key, ms) {
  const lock = factory().createLock(key, ms);
  return {
    take: () => lock.acquireImmediately(),
    wait: async () => assert.equal(await lock.acquire(), true),
    extend: () => lock.extend(),
    release: () => lock.release(),
  };
}

for (const check of [excludes, ends, renews]) check("lock", make);

test("a lock without a lifetime is released by its owner in another process, and by nobody else", async () => {
  const key = fresh("endless");
  const [holder, rival] = [factory().createLock(key, null), factory().createLock(key, null)];
  assert.equal(await holder.acquireImmediately(), true);
  assert.equal(await rival.acquireImmediately(), false);
  await assert.rejects(rival.release(), { code: "E_LOCK_NOT_OWNED" });
  await factory().restoreLock(holder.serialize()).release();
  assert.equal(await rival.isLocked(), false);
});
