// Blocks its event loop for longer than the TTL. With such frequent renewals, only a stall of almost the whole TTL
// would cost the lock.

import { execFileSync } from "node:child_process";
import { Client } from "kunci-client";

Client.connect().then(async (client) => {
  await client.with("r", { ttlMs: 8_000, renewEveryMs: 200 }, () => execFileSync("sleep", ["9"]));
  console.log("kept");
});
