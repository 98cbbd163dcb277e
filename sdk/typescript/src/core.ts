// Tracks a client's pending calls and held locks, and decides when its engine may stop.

import { Cancellation, onAbort } from "./cancellation.js";
import type { Clock } from "./clock.js";
import type { Engine, KeptLease, LockSpec } from "./engine/engine.js";
import { closed } from "./errors.js";
import { Holding } from "./holding.js";
import type { Status } from "./status.js";
import { keepAlive } from "./timers.js";
import type { GrantNames } from "./wire/answer.js";

export class Core {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly owner: string;
  readonly #calls = new Map<Cancellation, Promise<unknown>>();
  #heldCount = 0;
  #closing: Promise<void> | undefined;

  constructor(engine: Engine, clock: Clock, owner: string) {
    this.engine = engine;
    this.clock = clock;
    this.owner = owner;
  }

  /** Runs a call that ends when `signal` aborts or the client is closed. */
  async call<T>(signal: AbortSignal | undefined, work: (cancellation: Cancellation) => Promise<T>): Promise<T> {
    signal?.throwIfAborted();
    if (this.#closing) throw closed("not_applied");
    const cancellation = new Cancellation();
    const stopListening = onAbort(signal, (reason) => cancellation.cancel(reason));
    try {
      const call = keepAlive(work(cancellation));
      this.#calls.set(cancellation, call);
      return await call;
    } finally {
      this.#calls.delete(cancellation);
      stopListening();
    }
  }

  /** Acquires one lock within a {@link call}. */
  async acquire(spec: LockSpec, cancellation: Cancellation): Promise<Holding> {
    const lease = await this.engine.acquire(spec, cancellation);
    return this.#handOut(lease, cancellation, spec.requestId === undefined ? "release" : "leave");
  }

  /** Adopts a transferred lease within a {@link call}. */
  async adopt(spec: LockSpec, grant: GrantNames, cancellation: Cancellation): Promise<Holding> {
    return this.#handOut(await this.engine.adopt(spec, grant, cancellation), cancellation, "leave");
  }

  status(resource: string, signal: AbortSignal | undefined): Promise<Status> {
    return this.call(signal, (cancellation) => this.engine.status(resource, cancellation));
  }

  /** A lock was released or lost. A closed client keeps its connections until that of its last lock. */
  lockEnded(): void {
    if (--this.#heldCount === 0 && this.#closing) this.#closing = this.#closing.then(() => this.#finish());
  }

  close(): Promise<void> {
    this.#closing ??= this.#endCalls().then(() => this.#finish());
    return keepAlive(this.#closing);
  }

  /** Closes without waiting for a server. Locks that are still held are lost. */
  async destroy(): Promise<void> {
    const closing = this.close();
    await this.#endCalls();
    await this.engine.stop();
    await closing;
  }

  /** A lease that a repeat of the call can get is left when its caller has gone: the repeat may hold it already. */
  #handOut(lease: KeptLease, cancellation: Cancellation, ifCancelled: "release" | "leave"): Holding {
    try {
      cancellation.throwIfCancelled();
    } catch (reason) {
      if (ifCancelled === "release") void this.engine.release(lease.names);
      else this.engine.forget(lease.names.key);
      throw reason;
    }
    this.#heldCount++;
    return new Holding(this, lease);
  }

  async #endCalls(): Promise<void> {
    for (const cancellation of this.#calls.keys()) cancellation.cancel(closed("unknown"));
    await Promise.allSettled(this.#calls.values());
  }

  async #finish(): Promise<void> {
    // This is read first, because the wait doesn't include the release of a lock that ends during it.
    const isLast = this.#heldCount === 0;
    await this.engine.finish();
    if (isLast) await this.engine.stop();
  }
}
