// One client's engine on the worker thread: it executes the orders of the main thread, and shares the leases' facts.

import { Cancellation } from "../cancellation.js";
import { type Clock, systemClock } from "../clock.js";
import { closed, KunciError } from "../errors.js";
import { type LeaseFacts, stateAt } from "../lease/state.js";
import { TestClock } from "../testing/test-clock.js";
import type { KeptLease, SessionFacts, Settings } from "./engine.js";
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
import { type Place, SharedFacts } from "./shared-facts.js";

const sessionPlaces = new WeakMap<SessionFacts, Place>();

export class ServedEngine {
  readonly #settings: Settings;
  readonly #clock: Clock;
  readonly #post: (message: ToClient) => void;
  readonly #running = new Map<number, Cancellation>();
  /** Changes gather here while the main thread hasn't seen the last ones, so a blocked one gets one message. */
  readonly #changedKeys = new Set<number>();
  #areChangesSeen = true;
  #engine: LoopEngine | undefined;

  constructor({ settings, testClock }: Opening, post: (message: ToClient) => void) {
    this.#settings = settings;
    this.#clock = testClock ? TestClock.over(testClock) : systemClock;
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
    // The first order makes the engine, so that a file which can't be read is the error of that order.
    this.#engine ??= new LoopEngine(this.#settings, this.#clock);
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
    let shown = lease.follows ? undefined : lease.facts;
    lease.onChange = () => {
      const before = shown;
      shared.write(lease);
      shown = lease.follows ? undefined : lease.facts;
      // The clock is read after the write, because the holder may have seen the old facts until then.
      if (before && shown && looksAlike(before, shown, this.#clock.now())) return;
      this.#changedKeys.add(lease.names.key);
      this.#postChanges();
    };
    return { names: lease.names, place: shared.place, sessionPlace: lease.follows && shareSession(lease.follows) };
  }

  #postChanges(): void {
    if (!this.#areChangesSeen || this.#changedKeys.size === 0) return;
    this.#post({ type: "changed", keys: [...this.#changedKeys] });
    this.#changedKeys.clear();
    this.#areChangesSeen = false;
  }
}

/** Returns whether nobody can be waiting for this change, as after a renewal in good time. */
function looksAlike(before: LeaseFacts, after: LeaseFacts, now: number): boolean {
  // The shared times are rounded down, so the holder sees a change up to 1 ms earlier.
  const isHeld = (facts: LeaseFacts) => stateAt(facts, now + 1) === "held";
  return before.isFinal === after.isFinal && isHeld(before) && isHeld(after);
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
function shareSession(session: SessionFacts): Place {
  const known = sessionPlaces.get(session);
  if (known) return known;
  const shared = new SharedFacts();
  session.onChange = () => shared.write({ facts: session.facts, queueLength: 0 });
  session.onChange();
  sessionPlaces.set(session, shared.place);
  return shared.place;
}
