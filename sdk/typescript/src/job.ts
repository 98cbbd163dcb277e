// Wraps a scheduled job, so that it succeeds once in each period, however many processes start it.

import { Client } from "./client.js";
import type { Core } from "./core.js";
import type { LockSpec } from "./engine/engine.js";
import { hasKind, invalid, KunciError } from "./errors.js";
import type { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { JobRun } from "./job-run.js";
import { type Abortable, checkFlag, checkObject, LEASE_NAMES, type LeaseOptions, specOf } from "./options.js";
import { refuseGenerator } from "./unfinished.js";
import { checkMs } from "./validate.js";
import type { JobSchedule } from "./wire/request.js";

/** The options of {@link lockedJob}. Exactly one of {@link everyMs} and {@link atLeastMs} is required. */
export interface JobOptions extends LeaseOptions, Abortable {
  /**
   * The job's period in milliseconds, such as `86_400_000` for a daily job. The job succeeds once in each period, with
   * any kind of timer. It is from 1,000 to the policy's `closeMsMax` (35 days in a new cluster). Otherwise a call is
   * `invalid`, and the job doesn't run.
   */
  readonly everyMs?: number | undefined;
  /**
   * How many runs may begin in each period of {@link everyMs}: 1 to 1,000. The default is 3. Choose 1 for work that must
   * not be repeated even after a crash.
   */
  readonly attempts?: number | undefined;
  /**
   * For a job without a period: it stays done until this many milliseconds after the grant of a successful run, and its
   * attempts have no bound. It is from 1 to the policy's `closeMsMax`.
   */
  readonly atLeastMs?: number | undefined;
  /**
   * Doesn't stand by. If the job is neither done nor free to run, the call rejects at once with an error whose
   * {@link KunciError.isBusy} is true. Use it where a queue retries failed jobs. The default is `false`.
   */
  readonly failIfBusy?: boolean | undefined;
  /** The default is one client for all jobs, which the first call connects with the settings of the environment. */
  readonly client?: Client | undefined;
}

/** What one call of a {@link lockedJob} did. */
export type JobResult<T> =
  | {
      /** The job ran in this call. */
      readonly ran: true;
      /** What it returned. */
      readonly value: T;
    }
  | {
      /** The job was skipped, because it is done: a run in this process or another has succeeded. */
      readonly ran: false;
    };

const JOB_NAMES: Record<keyof JobOptions, true> = {
  everyMs: true,
  attempts: true,
  atLeastMs: true,
  failIfBusy: true,
  ...LEASE_NAMES,
  client: true,
  signal: true,
};
const ATTEMPTS_MAX = 1_000;

/** The end of a standby's wait. Unlike the end of any other wait, it means that the job is busy. */
class StandbyError extends KunciError {
  override get isBusy(): boolean {
    return true;
  }
}

let sharedClient: Promise<Client> | undefined;

/**
 * Returns a function that runs `job` under the lock, or skips it if it is done, as `kunci exec --every` does. While
 * another process runs the job, the function waits as a standby, and takes over if that run fails or dies. `job` gets
 * the lock, and then the function's own arguments.
 *
 * A job that returns is done, so one that stops early at `lock.signal` has to throw. A job that calls `process.exit(0)`
 * is done too, except with `renewOn: "loop"`. Any other exit during a run causes a warning, and the lease expires.
 *
 * The function rejects with:
 *
 * - the job's own error, after which a standby takes over at once;
 * - a {@link LockLostError}, if the lock was lost while the job ran;
 * - an error whose {@link KunciError.isBusy} is true, if an operator has closed the resource, all attempts of the period
 *   have failed, or the period has ended during the wait;
 * - an error of the kind `unrecorded`, if the job has succeeded, but no server confirmed that before the lease ended;
 * - any other error of the acquire. An unreachable cluster is an error, never a skip.
 *
 * At a skip, {@link Hooks.onAcquire} gets an error of the kind `done`, whose `retryAfterMs` says when the job can run again.
 *
 * @example
 * ```ts
 * const report = lockedJob("nightly-report", { everyMs: 86_400_000 }, sendReport);
 * cron.schedule("0 3 * * *", report);
 * ```
 *
 * @throws {@link KunciError} of the kind `invalid` for a malformed argument.
 */
export function lockedJob<T, Arguments extends unknown[]>(
  resource: string,
  options: JobOptions,
  job: (lock: HeldLock, ...values: Arguments) => T | PromiseLike<T>,
): (...values: Arguments) => Promise<JobResult<T>> {
  if (typeof job !== "function") throw invalid("the job isn't a function: expected lockedJob(resource, options, job)");
  refuseGenerator(job);
  if (["shared", "permits"].some((name) => name in Object(options))) {
    throw invalid("a job runs in one process at a time: leave out shared and permits");
  }
  checkObject("the job", options, JOB_NAMES);
  const { everyMs, attempts, atLeastMs, failIfBusy, client, signal, ...lease } = options;
  if (client !== undefined && !(client instanceof Client)) {
    throw invalid("client is no Client: expected the result of `await Client.connect()`");
  }
  const spec: LockSpec = {
    ...specOf(resource, lease, ""),
    job: scheduleOf({ everyMs, attempts, atLeastMs }),
    wait: checkFlag("failIfBusy", failIfBusy) ? "try" : Infinity,
  };
  return async (...values) => {
    const core = Client.coreOf(client ?? (await connectShared()));
    const holding = await start(core, { ...spec, owner: lease.owner ?? core.owner }, signal);
    if (!holding) return { ran: false };
    return { ran: true, value: await new JobRun(holding).run(signal, (lock) => job(lock, ...values)) };
  };
}

function scheduleOf({ everyMs, attempts, atLeastMs }: JobOptions): JobSchedule {
  if (everyMs === undefined) {
    if (attempts !== undefined)
      throw invalid("attempts are counted in each period: set everyMs, or leave out attempts");
    if (atLeastMs !== undefined) return { atLeastMs: checkJobMs("atLeastMs", atLeastMs) };
    throw invalid(
      "the job has neither everyMs nor atLeastMs, so each process would run it: " +
        "set its period, such as { everyMs: 86_400_000 } for a daily job",
    );
  }
  if (atLeastMs !== undefined) throw invalid("both everyMs and atLeastMs are set: keep only everyMs, the job's period");
  if (attempts !== undefined && !(Number.isInteger(attempts) && attempts >= 1 && attempts <= ATTEMPTS_MAX)) {
    const found = typeof attempts === "number" ? attempts : `of type ${typeof attempts}`;
    throw invalid(`attempts is ${found}: expected a whole number from 1 to ${ATTEMPTS_MAX}`);
  }
  return { everyMs: checkJobMs("everyMs", everyMs), attempts };
}

function checkJobMs(option: string, ms: number): number {
  if (typeof ms !== "number" || !(ms < 1)) return checkMs(option, ms);
  throw invalid(
    `${option} is ${ms}, so the job would never stay done: expected milliseconds, such as 86_400_000 for a day`,
  );
}

/** Returns `null` if the job is done. */
async function start(core: Core, spec: LockSpec, signal: AbortSignal | undefined): Promise<Holding | null> {
  try {
    return await core.acquire(spec, signal);
  } catch (error) {
    if (hasKind(error, "done")) return null;
    if (!hasKind(error, "timed_out")) throw error;
    const message = `the job ${spec.resource} isn't done, and the wait as its standby is over`;
    throw new StandbyError(`${message}: \`kunci jobs\` shows whether a run hangs`, error);
  }
}

function connectShared(): Promise<Client> {
  sharedClient ??= Client.connect().catch((error: unknown) => {
    sharedClient = undefined;
    throw error;
  });
  return sharedClient;
}
