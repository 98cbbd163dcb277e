// The state behind a held lock. It records once how the lock ended, and notifies the listeners.
//
// The engine refers to this and never to the `HeldLock`, so that the garbage collector can detect a lock that the
// program has forgotten.

import type { Clock } from "./clock.js";
import type { DoneRelease, Engine, KeptLease, LeaseNames } from "./engine/engine.js";
import { LockLostError, messageOf, warn } from "./errors.js";
import type { Hooks } from "./hooks.js";
import { isEnding, type LockState, type Loss, lossAt, remainingAt, stateAt } from "./lease/state.js";
import { keepAlive, soon } from "./timers.js";
import type { Transferred } from "./transferred.js";
import type { Recipient } from "./wire/request.js";

interface Reading {
  readonly state: LockState;
  readonly loss: Loss | undefined;
  readonly remainingMs: number;
  readonly isFinal: boolean;
}

/** What all locks of one client share. */
export interface HoldingContext {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly hooks: Required<Hooks>;
  /** A lock was released or lost. */
  lockEnded(): void;
}

export class Holding {
  readonly names: LeaseNames;
  readonly #context: HoldingContext;
  readonly #lease: KeptLease;
  readonly #heldSince: number;
  #loss: Loss | undefined;
  #isEndedInTime = false;
  #release: Promise<void> | undefined;
  #isLeftOpen = false;
  // Most locks are released before anybody asks for these, so they are made on demand.
  #error: LockLostError | undefined;
  #controller: AbortController | undefined;
  #waiters: (() => void)[] | undefined;

  constructor(context: HoldingContext, lease: KeptLease) {
    this.names = lease.names;
    this.#context = context;
    this.#lease = lease;
    this.#heldSince = context.clock.now();
    // The program's listeners run after the engine has done its step.
    lease.onChange = () => soon(() => this.#changed());
    if (lease.facts.lost) lease.onChange();
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    const error = this.error();
    if (error) this.#controller.abort(error);
    return this.#controller.signal;
  }

  /** Whether the program released or transferred the lock while it was still held. */
  get isEndedInTime(): boolean {
    return this.#isEndedInTime;
  }

  /** Whether it was released in time, and with neither a closing time nor the success of a job. */
  get isLeftOpen(): boolean {
    return this.#isLeftOpen;
  }

  get queueLength(): number {
    return this.#lease.queueLength;
  }

  /** Reads the clock. A loss that shows here is final, whatever the engine learns a moment later. */
  read(): Reading {
    const { facts } = this.#lease;
    const { isFinal } = facts;
    const now = this.#context.clock.now();
    const loss = this.#loss ?? lossAt(facts, now);
    if (!loss) return { state: stateAt(facts, now), loss, remainingMs: Math.floor(remainingAt(facts, now)), isFinal };
    if (!this.#loss) {
      this.#context.engine.forget(this.names.key);
      this.#end(loss);
    }
    return { state: "lost", loss, remainingMs: 0, isFinal };
  }

  /** Returns the error of a lost lock, which is the same object each time. */
  error(): LockLostError | undefined {
    const { loss } = this.read();
    // The work under the lock may have taken effect in part.
    if (loss) this.#error ??= new LockLostError(this.names.resource, loss, "unknown");
    return this.#error;
  }

  /** Waits until `pick` finds a value in a reading. It has to find one in that of a lost lock. */
  async until<T>(pick: (reading: Reading) => T | undefined): Promise<T> {
    for (;;) {
      const found = pick(this.read());
      if (found !== undefined) return found;
      this.#waiters ??= [];
      await keepAlive(new Promise<void>((resolve) => this.#waiters?.push(resolve)));
    }
  }

  /** Aborts the signal, while the lock stays held. */
  interrupt(reason: unknown): void {
    if (!this.signal.aborted) this.#controller?.abort(reason);
  }

  release(closeMs = 0, cause?: string): Promise<void> {
    const { loss } = this.read();
    if (this.#release) return this.#release;
    if (!loss) {
      this.#isEndedInTime = true;
      this.#isLeftOpen = closeMs === 0;
      this.#release = this.#reportingLoss(this.#context.engine.release(this.names, closeMs, cause));
      this.#end("released");
      return this.#release;
    }
    // After the client's own deadline the server may still count the lease, and after a forced end it waits for the
    // holder. A release spares others the wait. A keep reveals a forced lease only as unknown.
    if (!isEnding(loss) || loss === "forced" || loss === "unknown") {
      void this.#context.engine.release(this.names, closeMs, cause);
    }
    const certainty = isEnding(loss) ? "not_applied" : "unknown";
    this.#release = Promise.reject(new LockLostError(this.names.resource, loss, certainty));
    return this.#release;
  }

  /** Releases with the report that a job has succeeded. For a lock that has ended, it does and returns nothing. */
  releaseAsDone(): DoneRelease | undefined {
    if (this.read().loss) return undefined;
    const release = this.#context.engine.releaseAsDone(this.names, this.#lease.facts.deadline);
    this.#isEndedInTime = true;
    this.#release = this.#reportingLoss(release.confirmed);
    this.#end("released");
    return release;
  }

  async transfer(to: Recipient): Promise<Transferred> {
    const { loss } = this.read();
    if (loss) {
      // After a loss this rejects, and gives back what the server may still count.
      await this.release();
      throw new LockLostError(this.names.resource, loss, "not_applied");
    }
    this.#isEndedInTime = true;
    // The listeners hear of the end first: a worker thread would send the line while they still run.
    this.#end("transferred");
    return this.#reportingLoss(this.#context.engine.transfer(this.names, to));
  }

  /**
   * Releases at the end of a scope, where an error would hide the program's own. Returns a loss that the
   * release has met, unless the program has ended the lock itself and so has that result. `cause` says why a
   * job's run has failed.
   */
  async leave(cause?: string): Promise<LockLostError | undefined> {
    const isFirst = this.#release === undefined && !this.#isEndedInTime;
    try {
      await this.release(0, cause);
    } catch (error) {
      if (!isFirst) return undefined;
      if (error instanceof LockLostError) return error;
      const next = this.names.session ? "the client goes on trying" : "has to expire";
      warn(`the lock on ${this.names.resource} wasn't released, and ${next}: ${messageOf(error)}`);
    }
    return undefined;
  }

  #end(loss: Loss): void {
    this.#loss = loss;
    this.#context.lockEnded();
    this.#wakeWaiters();
    this.#controller?.abort(this.error());
    const { hooks, clock } = this.#context;
    if (!this.#isEndedInTime) hooks.onLoss(this.names.resource, loss);
    hooks.onRelease(this.names.resource, clock.now() - this.#heldSince);
  }

  /** The answer to a release or a transfer may be the first news that the lease had ended. */
  #reportingLoss<T>(ending: Promise<T>): Promise<T> {
    ending.catch((error: unknown) => {
      if (error instanceof LockLostError) this.#context.hooks.onLoss(this.names.resource, error.reason);
    });
    return ending;
  }

  #changed(): void {
    this.read();
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    for (const wake of this.#waiters?.splice(0) ?? []) wake();
  }
}
