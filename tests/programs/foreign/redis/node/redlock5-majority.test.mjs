// redlock 5 with three addresses, of which it needs two.
import { after } from "node:test";
import Redlock, { ExecutionError } from "redlock5";
import { ends, excludes, holding, refusal, renews } from "./checks.mjs";
import { connectToAll, disconnectAll, freshForMajority } from "./ground.mjs";

after(disconnectAll);
const refused = refusal((error) => error instanceof ExecutionError);

function make(key, ms) {
  const redlock = new Redlock(connectToAll(), { retryCount: 0, retryDelay: 50, retryJitter: 40 });
  let lock;
  const acquire = async (settings) => Boolean((lock = await redlock.acquire([key], ms, settings)));
  return {
    take: () => acquire().catch(refused),
    wait: () => acquire({ retryCount: 400 }),
    extend: async () => (lock = await lock.extend(ms)),
    release: () => lock.release(),
  };
}

function using(key, ms) {
  const redlock = new Redlock(connectToAll(), { retryCount: 0, automaticExtensionThreshold: ms / 2 });
  return holding((routine) => redlock.using([key], ms, routine), refused);
}

for (const check of [excludes, ends, renews]) check("acquire", make, freshForMajority);
renews("using", using, freshForMajority);
