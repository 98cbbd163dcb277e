// A worker that starts nothing new while its lock is uncertain, and stops within a step when it is lost.
//
//   node careful-worker.js NAME LEDGER [STEPS]
//
// The cluster's addresses are in KUNCI_ENDPOINTS. The exit code is 3 when the lock was lost.

import { appendFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type HeldLock, LockLostError } from "kunci-client";

const [name, ledger, steps = "Infinity"] = process.argv.slice(2);
if (!name || !ledger) throw new Error("expected a name for this worker and a file, such as `one ledger.txt`");

await using client = await Client.connect({ owner: name });
try {
  await client.with("orders/42", { ttlMs: 30_000 }, async (lock) => {
    console.log(`${name} works under token ${lock.token}`);
    for (let step = 1; step <= Number(steps); step++) {
      await untilCertain(lock);
      // A process can be frozen between the look at the lock and the write. Only the token closes that gap,
      // if what is written to compares it. A file compares nothing: see docs/fencing.md.
      await appendFile(ledger, `${lock.token} ${name} ${step}\n`);
      // The signal ends a long step at a loss. Nobody has to ask, and no server has to answer.
      await sleep(100, undefined, { signal: lock.signal });
    }
  });
  console.log(`${name} has finished`);
} catch (error) {
  if (!(error instanceof LockLostError)) throw error;
  console.log(`${name} stops: ${error.message}`);
  process.exitCode = 3;
}

/** The state comes from a clock that goes on during a suspend, so a worker that wakes up late stops here. */
async function untilCertain(lock: HeldLock): Promise<void> {
  for await (const state of lock.states()) {
    if (state === "held") return;
    if (state === "lost") throw lock.signal.reason;
    console.log(`${name} starts nothing new: no renewal gets through, ${lock.remainingMs} ms left`);
  }
}
