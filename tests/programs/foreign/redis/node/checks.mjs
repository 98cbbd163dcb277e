// What every lock has to do. `make(key, ms)` gives one user of a lock with that lifetime, on connections of its own:
//   take()     one attempt; true or false
//   release()
//   wait()     the library's own waiting; without it `take` is repeated
//   extend()   left out where the library renews by itself
import { test } from "node:test";
import assert from "node:assert/strict";
import { fresh, sleep, until } from "./ground.mjs";

// Lifetimes in ms: one that a test outlasts, and one that it doesn't.
export const SHORT = 2000;
export const LONG = 30_000;
// In lifetimes. No library here renews later than after four fifths of one, so this is more than three periods.
const HELD = 2.5;
const limited = { timeout: 30_000 };

const acquire = (user) => user.wait?.() ?? until("the lock", user.take, 20_000);
const several = (count, make, key, ms) => Promise.all(Array.from({ length: count }, () => make(key, ms)));

// For `catch`: false for the error that says that the lock is held; any other goes on.
export const refusal = (isRefusal) => (error) => {
  if (!isRefusal(error)) throw error;
  return false;
};

// `take` and `release` for a library that holds a lock while a routine runs.
export function holding(using, refused) {
  let leave;
  let used;
  return {
    take: () =>
      new Promise((resolve, reject) => {
        used = using(() => {
          resolve(true);
          return new Promise((left) => (leave = left));
        });
        used.catch(refused).then(resolve, reject);
      }),
    release: () => {
      leave();
      return used;
    },
  };
}

export function excludes(kind, make, name = fresh) {
  test(`${kind}: refuses a rival, and is free at once after its release`, limited, async () => {
    const [holder, rival] = await several(2, make, name("refuses"), LONG);
    assert.equal(await holder.take(), true);
    assert.equal(await rival.take(), false);
    await holder.release();
    assert.equal(await rival.take(), true);
    assert.equal(await holder.take(), false);
    await rival.release();
  });

  test(`${kind}: a waiter gets it after its release`, limited, async () => {
    const [holder, waiter] = await several(2, make, name("waiter"), LONG);
    assert.equal(await holder.take(), true);
    let isIn = false;
    const waiting = acquire(waiter).then(() => (isIn = true));
    await sleep(500);
    assert.equal(isIn, false);
    await holder.release();
    await Promise.all([waiting, until("the waiter's turn", () => isIn)]);
    assert.equal(await holder.take(), false);
    await waiter.release();
  });

  test(`${kind}: contenders never overlap`, limited, async () => {
    let inside = 0;
    let most = 0;
    const work = async (user) => {
      for (let round = 0; round < 3; round += 1) {
        await acquire(user);
        most = Math.max(most, (inside += 1));
        await sleep(20);
        inside -= 1;
        await user.release();
      }
    };
    await Promise.all((await several(4, make, name("contenders"), LONG)).map(work));
    assert.equal(most, 1);
  });
}

export function ends(kind, make, name = fresh) {
  test(`${kind}: lasts for its lifetime and then ends`, limited, async () => {
    const [holder, rival] = await several(2, make, name("ends"), SHORT);
    const began = Date.now();
    assert.equal(await holder.take(), true);
    await until("the end of the lock", rival.take, SHORT + 5000);
    assert.ok(Date.now() - began > SHORT - 50, `it ended after ${Date.now() - began} ms`);
    await rival.release();
  });
}

export function renews(kind, make, name = fresh, ms = SHORT) {
  test(`${kind}: held for three renewal periods while a rival tries`, limited, async () => {
    const [holder, rival] = await several(2, make, name("renews"), ms);
    assert.equal(await holder.take(), true);
    try {
      for (const end = Date.now() + HELD * ms; Date.now() < end; ) {
        if (await rival.take()) {
          await rival.release();
          assert.fail("the rival got it");
        }
        await sleep(200);
        await holder.extend?.();
      }
    } finally {
      await holder.release();
    }
    assert.equal(await rival.take(), true);
    await rival.release();
  });
}
