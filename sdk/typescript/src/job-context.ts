// Knows of which jobs the current code is a part. That tells a job's own exit from one that interrupts the job.

import { AsyncLocalStorage } from "node:async_hooks";
import type { EventEmitter } from "node:events";

export class JobContext<Run> {
  readonly #storage = new AsyncLocalStorage<readonly Run[]>();
  readonly #suspended: (readonly Run[])[] = [];

  /** The runs that enclose the current code, which may be nested. */
  get runs(): readonly Run[] {
    return this.#storage.getStore() ?? [];
  }

  /** Makes `work`, and all that it starts, a part of `run`. */
  within<T>(run: Run, work: () => T): T {
    return this.#storage.run([...this.runs, run], work);
  }

  /**
   * A signal interrupts a job, even if the job has installed the handler. But the handlers of a signal get the context
   * in which Node's own listener for `newListener` sees the first of them. So that listener runs outside of all jobs.
   */
  enable(): void {
    (process as EventEmitter).prependListener("newListener", this.#suspend).on("newListener", this.#resume);
  }

  /** Before Node 24, a storage that is enabled slows down every promise of the process. */
  disable(): void {
    process.off("newListener", this.#suspend).off("newListener", this.#resume);
    this.#storage.disable();
  }

  readonly #suspend = (event: unknown): void => {
    if (!isSignal(event)) return;
    this.#suspended.push(this.runs);
    this.#storage.enterWith([]);
  };

  readonly #resume = (event: unknown): void => {
    if (isSignal(event)) this.#storage.enterWith(this.#suspended.pop() ?? []);
  };
}

function isSignal(event: unknown): boolean {
  return typeof event === "string" && event.startsWith("SIG");
}
