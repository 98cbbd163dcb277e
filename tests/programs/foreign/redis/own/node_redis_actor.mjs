// Two node-redis clients that find their node through Sentinel. conftest.py describes the orders.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const [packages, addresses, name, password] = process.argv.slice(2);
const { createSentinel } = createRequire(`${packages}/`)("redis");
const EXPIRE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], ARGV[2]) or 0";
const TTL_MS = 300_000;

function connect() {
  const sentinelRootNodes = addresses.split(",").map((address) => ({ host: address.split(":")[0], port: Number(address.split(":")[1]) }));
  // docs/redis.md advises this option. Without it, a client below 6.2 sometimes waits for a killed leader for ever.
  const nodeClientOptions = { password, socket: { reconnectStrategy: false } };
  return createSentinel({ name, sentinelRootNodes, nodeClientOptions }).on("error", console.error).connect();
}

const clients = [await connect(), await connect()];
// The library logs its failures with `console.log`. One at the start stands in place of the first answer, and so fails the test.
const print = console.log;
console.log = console.error;

for await (const line of createInterface({ input: process.stdin })) {
  const [client, verb, key] = line.split(" ");
  const answer =
    verb === "try"
      ? clients[client].set(key, client, { PX: TTL_MS, NX: true })
      : clients[client].eval(EXPIRE, { keys: [key], arguments: [client, String(verb === "renew" ? TTL_MS : 0)] });
  print(String(await answer.then(Boolean, String)));
}
