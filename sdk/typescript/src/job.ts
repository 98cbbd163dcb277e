// Wraps a scheduled job, so that one of the processes that start it runs it.

import { Client } from "./client.js";
import type { Core } from "./core.js";
import type { LockSpec } from "./engine/engine.js";
import { DoneError, invalid, isNotFree, KunciError } from "./errors.js";
import type { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { type Abortable, checkFlag, checkObject, LEASE_NAMES, type LeaseOptions, specOf } from "./options.js";
import { runUnder } from "./scope.js";
import { refuseGenerator } from "./unfinished.js";
import { checkMs } from "./validate.js";

/** The options of {@link lockedJob}. */
export interface JobOptions extends LeaseOptions, Abortable {
  /**
   * After a success, the resource stays closed until this many milliseconds after the grant, so that a process which
   * starts late skips the job too. Choose more than the machines' clocks differ, and at most half the job's period,
   * because this time stands still while the cluster has no leader. With `setInterval`, choose the whole period, and
   * call several times in each. The default is 0.
   *
   * Above the policy's `closeMsMax` (35 days in a new cluster), a call is `invalid`, and the job doesn't run. If the
   * limit is lowered while the job runs, the resource is free at once after it, with a process warning.
   */
  readonly atLeastMs?: number | undefined;
  /**
   * Skips only a job that is done, which is one that succeeded within its {@link atLeastMs}. If the resource isn't free
   * for another reason, the call rejects with an error whose {@link KunciError.isBusy} is true: the holder may still
   * fail, or be dead. Use it where a queue retries failed jobs. The default is `false`.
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
      /** The job was skipped, because the resource was held, closed or waited for. With `failIfBusy`, it is done. */
      readonly ran: false;
    };

let sharedClient: Promise<Client> | undefined;

/**
 * Returns a function that runs `job` under the lock if that is free, and skips it otherwise, as
 * `kunci exec --try --skip-ok --at-least` does. `job` gets the lock, and then the function's own arguments.
 * A job that returns is done, so one that stops early at `lock.signal` has to throw.
 *
 * The function rejects as {@link Client.with} does: with the job's error, after which the resource is free at once; with
 * a {@link LockLostError}; or with the error of the acquire. An unreachable cluster is an error, never a skip.
 * At a skip, {@link Hooks.onAcquire} gets an error whose `retryAfterMs` says how long a closed resource stays closed.
 *
 * @example
 * ```ts
 * const report = lockedJob("nightly-report", { atLeastMs: 600_000 }, sendReport);
 * cron.schedule("0 3 * * *", report, { timezone: "UTC" });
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
  checkObject("the job", options, { ...LEASE_NAMES, atLeastMs: true, failIfBusy: true, client: true, signal: true });
  const { atLeastMs = 0, failIfBusy, client, signal, ...lease } = options;
  if (client !== undefined && !(client instanceof Client)) {
    throw invalid("client is no Client: expected the result of `await Client.connect()`");
  }
  const closeMs = checkMs("atLeastMs", atLeastMs);
  const spec = specOf(resource, lease, "");
  checkFlag("failIfBusy", failIfBusy);
  return async (...values) => {
    const core = Client.coreOf(client ?? (await connectShared()));
    const trySpec = { ...spec, owner: lease.owner ?? core.owner, wait: "try" } as const;
    const holding = await acquire(core, trySpec, closeMs, signal).catch((error: unknown) => {
      if (failIfBusy ? error instanceof DoneError : isNotFree(error)) return null;
      throw error;
    });
    if (!holding) return { ran: false };
    return { ran: true, value: await runUnder(holding, signal, (lock) => job(lock, ...values), closeMs) };
  };
}

/** First refuses a time beyond the policy, with which every process would run the job. */
function acquire(core: Core, spec: LockSpec, closeMs: number, signal: AbortSignal | undefined): Promise<Holding> {
  return core.acquire(spec, signal, async (cancellation) => {
    try {
      if (closeMs > 0) await core.engine.probeClose(spec.resource, closeMs, cancellation);
    } catch (error) {
      signal?.throwIfAborted();
      throw error instanceof KunciError ? probeFailure(error, closeMs) : error;
    }
    return core.engine.acquire(spec, cancellation);
  });
}

function probeFailure(error: KunciError, closeMs: number): KunciError {
  const message =
    error.code === "out_of_policy"
      ? `atLeastMs is ${closeMs} (${error.message}): use less, or raise closeMsMax with \`kunci policy\``
      : error.message;
  return new KunciError(message, { ...error, certainty: "not_applied" });
}

function connectShared(): Promise<Client> {
  sharedClient ??= Client.connect().catch((error: unknown) => {
    sharedClient = undefined;
    throw error;
  });
  return sharedClient;
}
