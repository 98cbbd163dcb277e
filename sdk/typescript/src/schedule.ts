// Checks the options that say when a job is to succeed, and adds what a start says about its process.

import { isatty } from "node:tty";
import { invalid } from "./errors.js";
import type { JobOptions } from "./job.js";
import { checkFlag } from "./options.js";
import { checkMs, checkName } from "./validate.js";
import type { JobSchedule } from "./wire/request.js";

const ATTEMPTS_MAX = 1_000;
const CRON_BYTES_MAX = 256;
const TZ_BYTES_MAX = 64;

export function scheduleOf(options: JobOptions): JobSchedule {
  const { attempts, retryAfterMs, again } = options;
  if (attempts !== undefined && !(Number.isInteger(attempts) && attempts >= 1 && attempts <= ATTEMPTS_MAX)) {
    const found = typeof attempts === "number" ? attempts : `of type ${typeof attempts}`;
    throw invalid(`attempts is ${found}: expected a whole number from 1 to ${ATTEMPTS_MAX}`);
  }
  return {
    ...timesOf(options),
    attempts,
    retryAfterMs: retryAfterMs === undefined ? undefined : checkMs("retryAfterMs", retryAfterMs),
    isAgain: checkFlag("again", again) === true,
  };
}

function timesOf(options: JobOptions): JobSchedule {
  const { cron, tz, everyMs, atLeastMs } = options;
  const [first, second] = (["cron", "everyMs", "atLeastMs"] as const).filter((name) => options[name] !== undefined);
  if (second) throw invalid(`both ${first} and ${second} are set, and a job has one schedule: keep only ${first}`);
  if (cron !== undefined) {
    // Crontabs align their columns, and that white space doesn't count towards the limit.
    const fields = typeof cron === "string" ? cron.trim().replace(/\s+/g, " ") : cron;
    const zone = tz === undefined ? ownZone() : tz;
    return { cron: checkName("cron", fields, CRON_BYTES_MAX), tz: checkName("tz", zone, TZ_BYTES_MAX) };
  }
  if (tz !== undefined) throw invalid("tz is the zone of a calendar: set cron, or leave out tz");
  if (everyMs !== undefined) return { everyMs: checkJobMs("everyMs", everyMs), hasTerminal: [0, 1, 2].some(isatty) };
  if (atLeastMs !== undefined) return { atLeastMs: checkJobMs("atLeastMs", atLeastMs) };
  throw invalid(
    "the job has none of cron, everyMs and atLeastMs, so each process would run it: " +
      'set its calendar or its period, such as { cron: "0 5 * * *" } or { everyMs: 600_000 }',
  );
}

function ownZone(): string {
  // An empty variable means UTC, for which Intl then has no name.
  if (process.env.TZ === "") return "UTC";
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  if (timeZone && timeZone !== "Etc/Unknown") return timeZone;
  throw invalid('the time zone of this process has no name: set tz, such as { tz: "Europe/Berlin" }');
}

function checkJobMs(option: string, ms: number): number {
  if (typeof ms !== "number" || !(ms < 1)) return checkMs(option, ms);
  throw invalid(
    `${option} is ${ms}, so the job would never stay done: expected milliseconds, such as 86_400_000 for a day`,
  );
}
