// A job that every instance of a service schedules with node-cron, and that succeeds once for each scheduled time.
//
//   node cron-job.js [SCHEDULE]

import { Client, KunciError, lockedJob } from "kunci-client";
import cron from "node-cron";

function onAcquire(resource: string, _waitedMs: number, error: unknown): void {
  if (!(error instanceof KunciError) || error.kind !== "done") return;
  console.log(`${resource} is done until ${new Date(Date.now() + (error.retryAfterMs ?? 0)).toISOString()}`);
}

const schedule = process.argv[2] ?? "0 3 * * *";
const client = await Client.connect({ hooks: { onAcquire } });
const report = lockedJob("nightly-report", { client, cron: schedule }, async (lock) => {
  console.log(`reporting for ${lock.scheduledAt} under token ${lock.token}`);
});

const task = cron.schedule(schedule, report);
task.on("execution:finished", ({ execution }) => console.log(execution?.result.ran ? "finished" : "skipped"));
