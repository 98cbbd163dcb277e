// Two ioredis clients that find their node through Sentinel. conftest.py describes the orders.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const [packages, addresses, master, password] = process.argv.slice(2);
const Redis = createRequire(`${packages}/`)("ioredis5");
const sentinels = addresses.split(",").map((address) => ({ host: address.split(":")[0], port: Number(address.split(":")[1]) }));
const clients = [0, 1].map(() => new Redis({ sentinels, name: master, password }));
const EXPIRE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], ARGV[2]) or 0";
const TTL_MS = 300_000;

for await (const line of createInterface({ input: process.stdin })) {
  const [client, verb, name] = line.split(" ");
  const answer =
    verb === "try"
      ? clients[client].set(name, client, "PX", TTL_MS, "NX")
      : clients[client].eval(EXPIRE, 1, name, client, verb === "renew" ? TTL_MS : 0);
  console.log(String(await answer.then(Boolean, String)));
}
