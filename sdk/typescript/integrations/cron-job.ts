// A job that every instance of a service schedules with node-cron, and that one of them runs.
//
//   node cron-job.js [SCHEDULE]

import { lockedJob } from "kunci-client";
import cron from "node-cron";

const report = lockedJob("nightly-report", { atLeastMs: 600_000 }, async (lock) => {
  console.log(`reporting under token ${lock.token}`);
});

const task = cron.schedule(process.argv[2] ?? "0 3 * * *", report);
task.on("execution:finished", ({ execution }) => console.log(execution?.result.ran ? "finished" : "skipped"));
