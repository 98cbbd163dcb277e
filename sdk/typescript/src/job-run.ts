// One run of a job. It reports the run's end to the cluster. An exit of the job with the code 0 is a success.

import type { DoneRelease } from "./engine/engine.js";
import { type LockLostError, unrecorded } from "./errors.js";
import type { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { JobContext } from "./job-context.js";
import { runUnder } from "./scope.js";

const RELEASED_BY_JOB = "the job has released its lock itself, which counts as a failure; leave that to lockedJob";
const CAUSE_LENGTH_MAX = 256;

export class JobRun {
  /** The runs whose end isn't reported yet. */
  static readonly #running = new Set<JobRun>();
  static readonly #context = new JobContext<JobRun>();
  readonly #holding: Holding;
  #release: DoneRelease | undefined;

  constructor(holding: Holding) {
    this.#holding = holding;
  }

  async run<T>(signal: AbortSignal | undefined, job: (lock: HeldLock) => T | PromiseLike<T>): Promise<T> {
    if (JobRun.#running.size === 0) {
      process.on("exit", JobRun.#atExit);
      JobRun.#context.enable();
    }
    JobRun.#running.add(this);
    const body = (lock: HeldLock) => JobRun.#context.within(this, () => job(lock));
    try {
      return await runUnder(this.#holding, signal, body, (result) =>
        result.status === "fulfilled" ? this.#recordSuccess() : this.#holding.leave(typeOf(result.reason)),
      );
    } finally {
      JobRun.#running.delete(this);
      if (JobRun.#running.size === 0) {
        process.off("exit", JobRun.#atExit);
        JobRun.#context.disable();
      }
    }
  }

  async #recordSuccess(): Promise<LockLostError | undefined> {
    const holding = this.#holding;
    this.#release = holding.releaseAsDone();
    if (this.#release) {
      await this.#release.confirmed.catch((error: unknown) => {
        throw unrecorded(holding.names.resource, error);
      });
      return undefined;
    }
    const lost = await holding.leave();
    if (holding.isLeftOpen) throw unrecorded(holding.names.resource, RELEASED_BY_JOB);
    return lost;
  }

  /** The event loop runs no more, so everything here is synchronous. */
  static #atExit(code: number): void {
    // An earlier listener may have changed the code.
    const isZero = Number(process.exitCode ?? code) === 0;
    const exiting = isZero ? JobRun.#context.runs : [];
    for (const run of JobRun.#running) {
      if (run.#release || exiting.includes(run)) run.#recordAtExit();
      else run.#warnOfInterruption();
    }
  }

  #recordAtExit(): void {
    const holding = this.#holding;
    const fail = (why: string) => {
      warnAtExit(unrecorded(holding.names.resource, why).message);
      if (Number(process.exitCode ?? 0) === 0) process.exitCode = 1;
    };
    this.#release ??= holding.releaseAsDone();
    if (!this.#release) {
      if (holding.isLeftOpen) fail(RELEASED_BY_JOB);
      else if (!holding.isEndedInTime) fail(`${holding.error()?.message}`);
    } else if (!this.#release.block) {
      const why = 'with renewOn: "loop", nothing can be sent at an exit; return from the job, and exit after the call';
      warnAtExit(unrecorded(holding.names.resource, why).message);
    } else if (!this.#release.block()) {
      fail("no server has confirmed its release");
    }
  }

  /** A run whose lock has ended, as after the job's error, is no news to the cluster. */
  #warnOfInterruption(): void {
    if (this.#holding.isEndedInTime) return;
    const { resource } = this.#holding.names;
    warnAtExit(`the process exits during the job ${resource}, so the job isn't recorded as done, and may run again`);
  }
}

/** Names the type of what a job has thrown. The message may have secrets, and others can read the job's record. */
function typeOf(thrown: unknown): string {
  // Many classes of errors set no name, and a `DOMException` has its type only there.
  const hasName = thrown instanceof Error && thrown.name !== "Error";
  const name: unknown = hasName ? thrown.name : thrown?.constructor?.name;
  return name && typeof name === "string" ? name.slice(0, CAUSE_LENGTH_MAX) : typeof thrown;
}

/** `process.emitWarning` would wait for the next tick, which never comes. */
function warnAtExit(message: string): void {
  process.emit("warning", Object.assign(new Error(message), { name: "KunciWarning" }));
}
