// A holder that writes, waits for a line of input, and writes again without a look at its lock.

import { once } from "node:events";
import { Client, type LockLostError } from "kunci-client";
import { DRIVERS } from "./drivers.js";

const { withdraw } = await DRIVERS[process.argv[2]](process.argv[3]);
const lock = await (await Client.connect()).acquire("billing");
await withdraw(lock, 1);
console.log("written");
await once(process.stdin, "data");
try {
  await withdraw(lock, 100);
  console.log("written");
} catch (error) {
  const { name, reason, cause } = error as LockLostError;
  const { sqlState, code } = Object(cause);
  console.log(name, reason, sqlState ?? code);
}
