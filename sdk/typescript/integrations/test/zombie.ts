// A holder that writes, waits for a line of input, and writes again without a look at its lock.

import { once } from "node:events";
import { Client } from "kunci-client";
import pg from "pg";
import { withdraw } from "../fenced-write.js";

const pool = new pg.Pool();
const lock = await (await Client.connect()).acquire("billing");
await withdraw(pool, lock, 1, 1);
console.log("written");
await once(process.stdin, "data");
try {
  await withdraw(pool, lock, 1, 100);
  console.log("written");
} catch (error) {
  const { name, cause } = error as Error;
  console.log(name, cause instanceof pg.DatabaseError && cause.code);
}
