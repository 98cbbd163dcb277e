// Puts load on a server through the libraries for Node. ../loads.py describes its orders.

import { createInterface } from "node:readline";
import { Redis } from "ioredis";
import { Client } from "kunci-client";
import Redlock from "redlock";

const TTL_MS = 30_000;
const HELD_TTL_MS = 10_000;

// Each of these connects, and returns the library's acquire.
const libraries = {
  async kunci() {
    const client = await Client.connect();
    return (name, ttlMs) => client.acquire(name, { ttlMs });
  },

  async redlock() {
    const server = new Redis(`redis://${process.env.KUNCI_ENDPOINTS}`);
    // A retry would hide an error.
    const redlock = new Redlock([server], { retryCount: 0 });
    // Redlock loads a script at its first miss, and then a slow server can run a release before its acquire.
    for (const script of Object.values(redlock.scripts)) await server.script("LOAD", script.value);
    return (name, ttlMs) => redlock.acquire([name], ttlMs);
  },
};

const held = [];
const orders = {
  async run(acquire, callers, names, milliseconds) {
    const end = performance.now() + milliseconds;
    let cycles = 0;
    async function caller(name) {
      while (performance.now() < end) {
        const lock = await acquire(name, TTL_MS);
        await lock.release();
        cycles += 1;
      }
    }
    await Promise.all(Array.from({ length: callers }, (_, index) => caller(`bench/node-${index % names}`)));
    return cycles;
  },

  async hold(acquire, count) {
    while (held.length < count) held.push(await acquire(`held/${held.length}`, HELD_TTL_MS));
    return count;
  },
};

const connected = {};
for await (const line of createInterface({ input: process.stdin })) {
  const [verb, work, ...numbers] = line.split(" ");
  connected[work] ??= await libraries[work]();
  console.log(String(await orders[verb](connected[work], ...numbers.map(Number))));
}
