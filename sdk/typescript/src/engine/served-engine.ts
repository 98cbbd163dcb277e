// One client's engine on the worker thread: it executes the orders of the main thread, and shares the leases' facts.

import { Cancellation } from "../cancellation.js";
import { systemClock } from "../clock.js";
import { closed, KunciError } from "../errors.js";
import { TestClock } from "../testing/test-clock.js";
import type { KeptLease, SessionFacts } from "./engine.js";
import { LoopEngine } from "./loop-engine.js";
import {
  type Opening,
  type Order,
  packError,
  RESULT,
  type SharedLease,
  type ToClient,
  type ToWorker,
} from "./messages.js";
import { SharedFacts } from "./shared-facts.js";

const sessionMemories = new WeakMap<SessionFacts, SharedArrayBuffer>();

export class ServedEngine {
  readonly #opening: Opening;
  readonly #post: (message: ToClient) => void;
  readonly #running = new Map<number, Cancellation>();
  /** Changes gather here while the main thread hasn't seen the last ones, so a blocked one gets one message. */
  readonly #changedKeys = new Set<number>();
  #areChangesSeen = true;
  #engine: LoopEngine | undefined;

  constructor(opening: Opening, post: (message: ToClient) => void) {
    this.#opening = opening;
    this.#post = post;
  }

  heard(message: ToWorker): void {
    switch (message.type) {
      case "order":
        void this.#reply(message.id, message.order);
        break;
      case "cancel":
        // The main thread has the real reason, and throws that.
        this.#running.get(message.id)?.cancel(closed("unknown"));
        break;
      case "forget":
        this.#engine?.forget(message.key);
        break;
      case "seen":
        this.#areChangesSeen = true;
        this.#postChanges();
        break;
      case "stop":
        void this.#engine?.stop();
    }
  }

  async #reply(id: number, order: Order): Promise<void> {
    const cancellation = new Cancellation();
    this.#running.set(id, cancellation);
    try {
      this.#post({ type: "resolved", id, value: await this.#carryOut(order, cancellation) });
    } catch (error) {
      // Any other error is a defect. It ends the thread, and the clients report their locks as lost.
      if (!(error instanceof KunciError)) throw error;
      this.#post({ type: "rejected", id, error: packError(error) });
    } finally {
      this.#running.delete(id);
    }
  }

  #carryOut(order: Order, cancellation: Cancellation): Promise<unknown> {
    const { settings, testClock } = this.#opening;
    // The first order makes the engine, so that a file which can't be read is the error of that order.
    this.#engine ??= new LoopEngine(settings, testClock ? TestClock.over(testClock) : systemClock);
    const engine = this.#engine;
    switch (order.type) {
      case "acquire":
        return engine.acquire(order.spec, cancellation).then((lease) => this.#share(lease));
      case "adopt":
        return engine.adopt(order.spec, order.grant, cancellation).then((lease) => this.#share(lease));
      case "status":
        return engine.status(order.resource, cancellation);
      case "release":
        return engine.release(order.names, order.closeMs);
      case "releaseAsDone":
        return shareResult(engine.releaseAsDone(order.names, order.deadline).confirmed, order.result);
      case "transfer":
        return engine.transfer(order.names, order.to);
      default:
        return engine[order.type]();
    }
  }

  #share(lease: KeptLease): SharedLease {
    const shared = new SharedFacts();
    shared.write(lease);
    lease.onChange = () => {
      shared.write(lease);
      this.#changedKeys.add(lease.names.key);
      this.#postChanges();
    };
    return { names: lease.names, memory: shared.memory, sessionMemory: lease.follows && shareSession(lease.follows) };
  }

  #postChanges(): void {
    if (!this.#areChangesSeen || this.#changedKeys.size === 0) return;
    this.#post({ type: "changed", keys: [...this.#changedKeys] });
    this.#changedKeys.clear();
    this.#areChangesSeen = false;
  }
}

async function shareResult(work: Promise<void>, result: Int32Array): Promise<void> {
  try {
    await work;
    Atomics.store(result, 0, RESULT.confirmed);
  } catch (error) {
    Atomics.store(result, 0, RESULT.failed);
    throw error;
  } finally {
    Atomics.notify(result, 0);
  }
}

/** All leases of a session read the same memory, so a keep is one write. */
function shareSession(session: SessionFacts): SharedArrayBuffer {
  const known = sessionMemories.get(session);
  if (known) return known;
  const shared = new SharedFacts();
  session.onChange = () => shared.write({ facts: session.facts, queueLength: 0 });
  session.onChange();
  sessionMemories.set(session, shared.memory);
  return shared.memory;
}
