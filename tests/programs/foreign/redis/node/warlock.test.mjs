// node-redis-warlock. Its script for `touch` passes the lifetime and the owner as keys.
import { after } from "node:test";
import assert from "node:assert/strict";
import { promisify } from "node:util";
import Warlock from "node-redis-warlock";
import { ends, excludes, renews } from "./checks.mjs";
import { connect, disconnectAll } from "./ground.mjs";

after(disconnectAll);

function make(key, ms) {
  const warlock = Warlock(connect());
  let owner;
  return {
    take: () =>
      new Promise((resolve, reject) => {
        warlock.lock(key, ms, (error, unlock, id) => {
          if (unlock) owner = id;
          return error ? reject(error) : resolve(Boolean(unlock));
        });
      }),
    extend: async () => assert.equal(await warlock.touch(key, owner, ms), "OK"),
    release: async () => assert.equal(await promisify((done) => void warlock.unlock(key, owner, done))(), 1),
  };
}

for (const check of [excludes, ends, renews]) check("lock", make);
