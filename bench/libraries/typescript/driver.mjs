// Counts the cycles of a library for Node: driver.mjs LIBRARY ENDPOINTS CALLERS:MILLISECONDS...

import { Redis } from "ioredis";
import { Client } from "kunci-client";
import Redlock from "redlock";

const TTL_MS = 30_000;

const libraries = {
  async kunci(endpoints) {
    const client = await Client.connect({ endpoints });
    return { acquire: (resource) => client.acquire(resource, { ttlMs: TTL_MS }), close: () => client.close() };
  },

  async redlock(endpoints) {
    const servers = endpoints.map((endpoint) => new Redis(`redis://${endpoint}`));
    // A retry would hide an error.
    const redlock = new Redlock(servers, { retryCount: 0 });
    // Redlock loads a script at its first miss, and then a slow server can run a release before its acquire.
    for (const script of Object.values(redlock.scripts)) {
      await Promise.all(servers.map((server) => server.script("LOAD", script.value)));
    }
    return { acquire: (resource) => redlock.acquire([resource], TTL_MS), close: () => redlock.quit() };
  },
};

/** Returns the cycles, the seconds that they took, and the processor's seconds. */
async function measure(library, callers, milliseconds) {
  const used = process.cpuUsage();
  const start = performance.now();
  let cycles = 0;
  async function caller(resource) {
    while (performance.now() - start < milliseconds) {
      const lock = await library.acquire(resource);
      await lock.release();
      cycles += 1;
    }
  }
  await Promise.all(Array.from({ length: callers }, (_, index) => caller(`bench/${index}`)));
  const { user, system } = process.cpuUsage(used);
  return [cycles, (performance.now() - start) / 1e3, (user + system) / 1e6];
}

const [name, endpoints, ...phases] = process.argv.slice(2);
const library = await libraries[name](endpoints.split(","));
for (const phase of phases) {
  console.log((await measure(library, ...phase.split(":").map(Number))).join(" "));
}
await library.close();
