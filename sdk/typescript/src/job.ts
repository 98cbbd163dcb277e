// Wraps a scheduled job, so that one of the processes that start it runs it.

import { Client } from "./client.js";
import { invalid } from "./errors.js";
import type { HeldLock } from "./held-lock.js";
import { parseCloseMsMax } from "./http/bodies.js";
import { type Abortable, checkObject, LEASE_NAMES, type LeaseOptions, specOf } from "./options.js";
import { refuseGenerator, runUnder } from "./scope.js";
import { keepAlive, TimeLimit } from "./timers.js";
import { checkMs } from "./validate.js";

/** How long a job's first call waits for the cluster's policy. */
const POLICY_WITHIN_MS = 2_000;

/** The options of {@link lockedJob}. */
export interface JobOptions extends LeaseOptions, Abortable {
  /**
   * After a success, the resource stays closed until this many milliseconds after the grant, so that a process which
   * starts late skips the job too. Choose more than the machines' clocks differ, and less than the job's period. Above
   * the policy's `closeMsMax` (24 h), a call is `invalid`. If the policy can't be read, the job runs, and the resource is
   * then free at once, with a process warning. The default is 0.
   */
  readonly atLeastMs?: number | undefined;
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
      /** The job was skipped, because the resource was held, closed or waited for. */
      readonly ran: false;
    };

let sharedClient: Promise<Client> | undefined;

/**
 * Returns a function that runs `job` under the lock if that is free, and skips it otherwise, as
 * `kunci exec --try --skip-ok --at-least` does. `job` gets the lock, and then the function's own arguments.
 *
 * The function rejects as {@link Client.with} does: with the job's error, after which the resource is free at once; with
 * a {@link LockLostError}; or with the error of the acquire. An unreachable cluster is an error, never a skip.
 *
 * @example
 * ```ts
 * cron.schedule("0 3 * * *", lockedJob("nightly-report", { atLeastMs: 600_000 }, sendReport));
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
  checkObject("the job", options, { ...LEASE_NAMES, atLeastMs: true, client: true, signal: true });
  const { atLeastMs = 0, client, signal, ...lease } = options;
  if (client !== undefined && !(client instanceof Client)) {
    throw invalid("client is no Client: expected the result of `await Client.connect()`");
  }
  const closeMs = checkMs("atLeastMs", atLeastMs);
  const spec = specOf(resource, lease, "");
  let isChecked = closeMs === 0;
  return async (...values) => {
    const connected = client ?? (await connectShared());
    if (!isChecked) await checkAtLeast(connected, closeMs, signal);
    isChecked = true;
    const core = Client.coreOf(connected);
    const holding = await core.tryAcquire({ ...spec, owner: lease.owner ?? core.owner }, signal);
    if (!holding) return { ran: false };
    return { ran: true, value: await runUnder(holding, signal, (lock) => job(lock, ...values), closeMs) };
  };
}

/**
 * Refuses a time beyond the policy, with which every process would run the job. A policy that can't be read is no error:
 * the client may lack the right, or the nodes may serve no HTTP.
 */
async function checkAtLeast(client: Client, closeMs: number, signal: AbortSignal | undefined): Promise<void> {
  const controller = Client.coreOf(client).newController(signal);
  const timeLimit = new TimeLimit(POLICY_WITHIN_MS, () => controller.abort());
  const reading = Client.apiOf(client).get({
    path: "/policy",
    query: {},
    cluster: undefined,
    signal: controller.signal,
    read: async (exchange) => parseCloseMsMax(await exchange.text()),
  });
  const max = await keepAlive(reading).catch(() => Infinity);
  timeLimit.clear();
  controller.abort();
  if (closeMs > max) {
    throw invalid(
      `atLeastMs is ${closeMs}, expected at most ${max}: use less, or raise closeMsMax with \`kunci policy\``,
    );
  }
}

function connectShared(): Promise<Client> {
  sharedClient ??= Client.connect().catch((error: unknown) => {
    sharedClient = undefined;
    throw error;
  });
  return sharedClient;
}
