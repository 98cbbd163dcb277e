// Wraps a scheduled job, so that it succeeds once for each time or period, however many processes start it.

import { Client } from "./client.js";
import type { Core } from "./core.js";
import type { LockSpec } from "./engine/engine.js";
import { hasKind, invalid, KunciError } from "./errors.js";
import type { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { JobRun } from "./job-run.js";
import { type Abortable, checkFlag, checkObject, LEASE_NAMES, type LeaseOptions, specOf } from "./options.js";
import { scheduleOf } from "./schedule.js";
import { refuseGenerator } from "./unfinished.js";

/** The options of {@link lockedJob}. Exactly one of {@link cron}, {@link everyMs} and {@link atLeastMs} is required. */
export interface JobOptions extends LeaseOptions, Abortable {
  /**
   * The job's calendar: a crontab's expression, such as `"0 5 * * *"`. A sixth field in front gives seconds. The job
   * succeeds once for each of its times, which a run finds in {@link HeldLock.scheduledAt}. Only the cluster evaluates
   * the expression. With a bad one, a call is `invalid`, and the job doesn't run.
   */
  readonly cron?: string | undefined;
  /** The time zone of {@link cron}, such as `"Europe/Berlin"`. The default is that of this process. */
  readonly tz?: string | undefined;
  /**
   * The job's period in milliseconds, for a timer such as `setInterval`. The job succeeds once in each period. It is
   * from 1,000 to the policy's `closeMsMax` (35 days in a new cluster). Otherwise a call is `invalid`, and the job
   * doesn't run. If the calls follow a calendar, set {@link cron} instead.
   */
  readonly everyMs?: number | undefined;
  /**
   * For a job without a calendar or a period: it stays done until this many milliseconds after the grant of a
   * successful run. It is from 1 to the policy's `closeMsMax`.
   */
  readonly atLeastMs?: number | undefined;
  /**
   * How many runs may begin for each scheduled time or period: 1 to 1,000. The default is 3. Choose 1 for work that must
   * not be repeated even after a crash.
   */
  readonly attempts?: number | undefined;
  /**
   * The pause after a failed run in milliseconds, which may be 0. By default it is 10 s after the first failure of a
   * period and a minute after each further one, or a tenth of the period if that is less.
   */
  readonly retryAfterMs?: number | undefined;
  /** Runs the job even if it is done or has used its attempts, and leaves its schedule alone. The default is `false`. */
  readonly again?: boolean | undefined;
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
  cron: true,
  tz: true,
  everyMs: true,
  atLeastMs: true,
  attempts: true,
  retryAfterMs: true,
  again: true,
  failIfBusy: true,
  ...LEASE_NAMES,
  client: true,
  signal: true,
};
/** Taken literally, a name such as `report/{customer}` would make one job of all customers. */
const PLACEHOLDER = /\{[\p{ID_Continue}$.[\] ]*\}/u;

/** The end of a standby's wait. Unlike the end of any other wait, it means that the job is busy. */
class StandbyError extends KunciError {
  override get isBusy(): boolean {
    return true;
  }
}

let sharedClient: Promise<Client> | undefined;

/**
 * Returns a function that runs `job` under the lock, or skips it if it is done, as `kunci exec --cron` does. While
 * another process runs the job, the function waits as a standby, and takes over if that run fails or dies. `job` gets
 * the lock, and then the function's own arguments.
 *
 * `resource` is the job's name. If the arguments make different jobs, pass a function that gets them and returns the
 * name. A string with a placeholder, such as `report/{customer}`, is refused.
 *
 * A job that returns is done, so one that stops early at `lock.signal` has to throw. A job that calls `process.exit(0)`
 * is done too, except with `renewOn: "loop"`. Any other exit during a run causes a warning, and the lease expires.
 *
 * The function rejects with:
 *
 * - the job's own error, whose type goes into the job's record; a standby takes over after
 *   {@link JobOptions.retryAfterMs};
 * - a {@link LockLostError}, if the lock was lost while the job ran;
 * - an error whose {@link KunciError.isBusy} is true, if an operator has closed the resource, all attempts of the period
 *   have failed, or the period has ended during the wait;
 * - an error of the kind `other_schedule`, if the job has just succeeded by another schedule;
 * - an error of the kind `unrecorded`, if the job has succeeded, but no server confirmed that before the lease ended;
 * - any other error of the acquire. An unreachable cluster is an error, never a skip.
 *
 * At a skip, {@link Hooks.onAcquire} gets an error of the kind `done`, whose `retryAfterMs` says when the job can run again.
 *
 * @example
 * ```ts
 * const report = lockedJob("nightly-report", { cron: "0 3 * * *" }, sendReport);
 * cron.schedule("0 3 * * *", report);
 * ```
 *
 * @throws {@link KunciError} of the kind `invalid` for a malformed argument.
 */
export function lockedJob<T, Arguments extends unknown[]>(
  resource: string | ((...values: Arguments) => string),
  options: JobOptions,
  job: (lock: HeldLock, ...values: Arguments) => T | PromiseLike<T>,
): (...values: Arguments) => Promise<JobResult<T>> {
  if (typeof job !== "function") throw invalid("the job isn't a function: expected lockedJob(resource, options, job)");
  refuseGenerator(job);
  if (["shared", "permits"].some((name) => name in Object(options))) {
    throw invalid("a job runs in one process at a time: leave out shared and permits");
  }
  if (typeof resource === "string" && PLACEHOLDER.test(resource)) {
    const example = "(customer) => 'report/' + customer";
    throw invalid(
      `the job's name ${resource} has a placeholder: pass a function that returns the name, such as ${example}`,
    );
  }
  checkObject("the job", options, JOB_NAMES);
  const { cron, tz, everyMs, atLeastMs, attempts, retryAfterMs, again, failIfBusy, client, signal, ...lease } = options;
  if (client !== undefined && !(client instanceof Client)) {
    throw invalid("client is no Client: expected the result of `await Client.connect()`");
  }
  const specFor = (name: string): LockSpec => ({
    ...specOf(name, lease, ""),
    job: scheduleOf({ cron, tz, everyMs, atLeastMs, attempts, retryAfterMs, again }),
    wait: checkFlag("failIfBusy", failIfBusy) ? "try" : Infinity,
  });
  // A malformed option is refused now, and not when the job is due.
  specFor(typeof resource === "function" ? "any" : resource);
  return async (...values) => {
    const spec = specFor(typeof resource === "function" ? resource(...values) : resource);
    const core = Client.coreOf(client ?? (await connectShared()));
    const holding = await start(core, { ...spec, owner: lease.owner ?? core.owner }, signal);
    if (!holding) return { ran: false };
    return { ran: true, value: await new JobRun(holding).run(signal, (lock) => job(lock, ...values)) };
  };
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
