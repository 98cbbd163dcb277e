// Holds a lock with node-redlock on ioredis.

const Redis = require("ioredis5");
const { default: Redlock } = require("redlock5");
const { fields, hold, lose, password, work } = require("./holding.cjs");

// A client of one address gets a follower.
const redlock = new Redlock([new Redis(`redis://${fields.endpoints.split(",").at(-1)}`, { password })]);

function underLock() {
  return redlock.using([fields.key], Number(fields.ttl), (signal) => {
    signal.addEventListener("abort", () => lose(signal.error));
    return work();
  });
}

async function isPassing(error) {
  const [cause] = (await error.attempts.at(-1)).votesAgainst.values();
  return !(cause instanceof Redis.ReplyError) || cause.message.startsWith("LOADING");
}

hold(underLock, isPassing);
