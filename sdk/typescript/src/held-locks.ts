// Several locks at once: one order for all clients, one deadline, and all or none.

import { type Cancellation, onAbort } from "./cancellation.js";
import type { Core } from "./core.js";
import { restOf } from "./engine/acquisition.js";
import type { LockSpec } from "./engine/engine.js";
import { LockLostError } from "./errors.js";
import { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";

/** Several held locks, in the order of their names. */
export class HeldLocks implements AsyncDisposable, Iterable<HeldLock> {
  readonly #holdings: readonly Holding[];
  readonly #signal: AbortSignal;
  readonly #locks: readonly HeldLock[];

  /** @internal */
  constructor(holdings: readonly Holding[]) {
    this.#locks = holdings.map((holding) => new HeldLock(holding, "program"));
    this.#holdings = holdings;
    this.#signal = firstEndOf(holdings);
  }

  /** Aborts with a {@link LockLostError} when the first of the locks is lost or released. */
  get signal(): AbortSignal {
    // After a pause, the program may run before the timer that would push the loss.
    for (const holding of this.#holdings) holding.read();
    return this.#signal;
  }

  /** Yields each lock. */
  [Symbol.iterator](): Iterator<HeldLock> {
    return this.#locks.values();
  }

  /** Returns the lock on `resource`, if it is one of these. */
  get(resource: string): HeldLock | undefined {
    return this.#locks.find((lock) => lock.resource === resource);
  }

  /**
   * Returns if new work may start under all of the locks.
   *
   * @throws The first error of {@link HeldLock.check}.
   */
  check(): void {
    for (const lock of this.#locks) lock.check();
  }

  /**
   * Releases all of the locks, the last first, within 5 s.
   *
   * @throws The first error of {@link HeldLock.release}. The other locks are released all the same.
   */
  async release(): Promise<void> {
    const results = await Promise.allSettled(this.#locks.toReversed().map((lock) => lock.release()));
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  /** Releases all of the locks at the end of `await using`. As with one lock, it never rejects. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#locks.toReversed().map((lock) => lock[Symbol.asyncDispose]()));
  }
}

/** @internal */
export async function acquireInOrder(core: Core, specs: LockSpec[], cancellation: Cancellation): Promise<HeldLocks> {
  const held: Holding[] = [];
  const beganAt = core.clock.now();
  try {
    for (const spec of specs.toSorted(byName)) {
      const wait = restOf(spec.wait, held.length === 0 ? 0 : core.clock.now() - beganAt);
      const holding = await core.acquire({ ...spec, wait }, cancellation);
      held.push(holding);
      onAbort(holding.signal, () => {
        const { loss = "unknown" } = holding.read();
        cancellation.cancel(new LockLostError(spec.resource, loss, "not_applied"));
      });
    }
    // A reading finds a loss that no timer has noticed yet.
    for (const holding of held) holding.read();
    cancellation.throwIfCancelled();
    return new HeldLocks(held);
  } catch (error) {
    await Promise.all(held.toReversed().map((holding) => holding.leave()));
    throw error;
  }
}

/** Compares UTF-8, as the clients in all languages do. The order of UTF-16 could deadlock with them. */
function byName(one: LockSpec, other: LockSpec): number {
  return Buffer.compare(Buffer.from(one.resource), Buffer.from(other.resource));
}

/** The signal of `AbortSignal.any` can be garbage-collected with its listeners on Node 20. */
function firstEndOf(holdings: readonly Holding[]): AbortSignal {
  const controller = new AbortController();
  for (const { signal } of holdings) onAbort(signal, (reason) => controller.abort(reason));
  return controller.signal;
}
