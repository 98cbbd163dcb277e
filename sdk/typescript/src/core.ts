// Tracks a client's pending calls and held locks, and decides when its engine may stop.

import { Cancellation, onAbort } from "./cancellation.js";
import type { Clock } from "./clock.js";
import type { Engine, KeptLease, LockSpec } from "./engine/engine.js";
import { closed, isNotFree } from "./errors.js";
import { Holding, type HoldingContext } from "./holding.js";
import type { Hooks } from "./hooks.js";
import { IdMap } from "./id-map.js";
import type { Status } from "./status.js";
import { keepAlive } from "./timers.js";
import type { GrantNames } from "./wire/answer.js";

type Ask = (cancellation: Cancellation) => Promise<KeptLease>;
type IfCancelled = "release" | "leave";

export class Core implements HoldingContext {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly owner: string;
  readonly hooks: Required<Hooks>;
  readonly #closed = new AbortController();
  readonly #calls = new IdMap<{ readonly cancellation: Cancellation; readonly result: Promise<unknown> }>();
  #lastCall = 0;
  #heldCount = 0;
  #closing: Promise<void> | undefined;

  constructor(engine: Engine, clock: Clock, owner: string, hooks: Required<Hooks>) {
    this.engine = engine;
    this.clock = clock;
    this.owner = owner;
    this.hooks = hooks;
  }

  /** Runs a call that ends when `signal` aborts or the client is closed. */
  async call<T>(signal: AbortSignal | undefined, work: (cancellation: Cancellation) => Promise<T>): Promise<T> {
    signal?.throwIfAborted();
    if (this.#closing) throw closed("not_applied");
    const cancellation = new Cancellation();
    const stopListening = onAbort(signal, (reason) => cancellation.cancel(reason));
    const id = ++this.#lastCall;
    try {
      const result = keepAlive(work(cancellation));
      this.#calls.set(id, { cancellation, result });
      return await result;
    } finally {
      this.#calls.delete(id);
      stopListening();
    }
  }

  /** An election passes its own way to `ask` the engine. */
  acquire(
    spec: LockSpec,
    signal: AbortSignal | undefined,
    ask: Ask = (cancellation) => this.engine.acquire(spec, cancellation),
  ): Promise<Holding> {
    return this.#take(spec, signal, spec.requestId === undefined ? "release" : "leave", ask);
  }

  adopt(spec: LockSpec, grant: GrantNames, signal: AbortSignal | undefined): Promise<Holding> {
    return this.#take(spec, signal, "leave", (cancellation) => this.engine.adopt(spec, grant, cancellation));
  }

  /** Returns `null` if the resource isn't free. */
  tryAcquire(spec: LockSpec, signal: AbortSignal | undefined): Promise<Holding | null> {
    return this.acquire({ ...spec, wait: "try" }, signal).catch((error: unknown) => {
      if (isNotFree(error)) return null;
      throw error;
    });
  }

  /** Returns a controller that aborts with `signal`, or when the client is closed. Abort it when its work is done. */
  newController(signal: AbortSignal | undefined): AbortController {
    const controller = new AbortController();
    for (const source of [signal, this.#closed.signal]) {
      const stopListening = onAbort(source, (reason) => controller.abort(reason));
      onAbort(controller.signal, stopListening);
    }
    return controller;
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

  async #take(spec: LockSpec, signal: AbortSignal | undefined, ifCancelled: IfCancelled, ask: Ask): Promise<Holding> {
    const askedAt = this.clock.now();
    const report = (error?: unknown) => this.hooks.onAcquire(spec.resource, this.clock.now() - askedAt, error);
    try {
      return await this.call(signal, async (cancellation) => {
        const holding = this.#handOut(await ask(cancellation), cancellation, ifCancelled);
        report();
        return holding;
      });
    } catch (error) {
      report(error);
      throw error;
    }
  }

  /** A lease that a repeat of the call can get is left when its caller has gone: the repeat may hold it already. */
  #handOut(lease: KeptLease, cancellation: Cancellation, ifCancelled: IfCancelled): Holding {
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
    this.#closed.abort(closed("not_applied"));
    const calls = this.#calls.values();
    for (const { cancellation } of calls) cancellation.cancel(closed("unknown"));
    await Promise.allSettled(calls.map(({ result }) => result));
  }

  async #finish(): Promise<void> {
    // This is read first, because the wait doesn't include the release of a lock that ends during it.
    const isLast = this.#heldCount === 0;
    await this.engine.finish();
    if (isLast) await this.engine.stop();
  }
}
