// A job that every instance of a service schedules with node-cron, and that succeeds once a day.
//
//   node cron-job.js [SCHEDULE]

import { Client, KunciError, lockedJob } from "kunci-client";
import cron from "node-cron";

function onAcquire(resource: string, _waitedMs: number, error: unknown): void {
  if (!(error instanceof KunciError) || error.kind !== "done") return;
  console.log(`${resource} is done until ${new Date(Date.now() + (error.retryAfterMs ?? 0)).toISOString()}`);
}

const client = await Client.connect({ hooks: { onAcquire } });
const report = lockedJob("nightly-report", { client, everyMs: 86_400_000 }, async (lock) => {
  console.log(`reporting under token ${lock.token}`);
});

const task = cron.schedule(process.argv[2] ?? "0 3 * * *", report);
task.on("execution:finished", ({ execution }) => console.log(execution?.result.ran ? "finished" : "skipped"));
