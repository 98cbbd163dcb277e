// One client's engine on the worker thread: it executes the orders of the main thread, and shares the leases' facts.

import { Cancellation } from "../cancellation.js";
import { type Clock, systemClock } from "../clock.js";
import { closed, KunciError } from "../errors.js";
import { IdMap } from "../id-map.js";
import { type LeaseFacts, stateAt } from "../lease/state.js";
import { TestClock } from "../testing/test-clock.js";
import type { KeptLease, SessionFacts, Settings } from "./engine.js";
import { LoopEngine } from "./loop-engine.js";
import {
  type Opening,
  type Order,
  packError,
  packNames,
  RESULT,
  type ToClient,
  type ToWorker,
  unpackNames,
  unpackSpec,
} from "./messages.js";
import { type Place, SharedFacts } from "./shared-facts.js";

const sessionPlaces = new WeakMap<SessionFacts, Place>();

export class ServedEngine {
  readonly #settings: Settings;
  readonly #clock: Clock;
  readonly #post: (message: ToClient) => void;
  readonly #running = new IdMap<Cancellation>();
  /** Changes gather here while the main thread hasn't seen the last ones, so a blocked one gets one message. */
  readonly #changedKeys = new Set<number>();
  #areChangesSeen = true;
  #sentBlock: BigInt64Array | undefined;
  #engine: LoopEngine | undefined;

  constructor({ settings, testClock }: Opening, post: (message: ToClient) => void) {
    this.#settings = settings;
    this.#clock = testClock ? TestClock.over(testClock) : systemClock;
    this.#post = post;
  }

  heard(message: ToWorker): void {
    switch (message[0]) {
      case "order":
        void this.#reply(message[1], message[2]);
        break;
      case "cancel":
        // The main thread has the real reason, and throws that.
        this.#running.get(message[1])?.cancel(closed("unknown"));
        break;
      case "forget":
        this.#engine?.forget(message[1]);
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
      const value = await this.#carryOut(order, cancellation);
      if (order[0] === "acquire" || order[0] === "adopt") this.#share(id, value as KeptLease);
      else this.#post(["resolved", id, value]);
    } catch (error) {
      // Any other error is a defect. It ends the thread, and the clients report their locks as lost.
      if (!(error instanceof KunciError)) throw error;
      this.#post(["rejected", id, packError(error)]);
    } finally {
      this.#running.delete(id);
    }
  }

  #carryOut(order: Order, cancellation: Cancellation): Promise<unknown> {
    // The first order makes the engine, so that a file which can't be read is the error of that order.
    this.#engine ??= new LoopEngine(this.#settings, this.#clock);
    const engine = this.#engine;
    switch (order[0]) {
      case "acquire":
        return engine.acquire(unpackSpec(order[1]), cancellation);
      case "adopt":
        return engine.adopt(unpackSpec(order[1]), order[2], cancellation);
      case "status":
        return engine.status(order[1], cancellation);
      case "release":
        return engine.release(unpackNames(order[1]), order[2], order[3]);
      case "releaseAsDone":
        return shareResult(engine.releaseAsDone(unpackNames(order[1]), order[2]).confirmed, order[3]);
      case "transfer":
        return engine.transfer(unpackNames(order[1]), order[2]);
      default:
        return engine[order[0]]();
    }
  }

  #share(id: number, lease: KeptLease): void {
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
    const [block, firstCell] = shared.place;
    if (block !== this.#sentBlock) this.#post(["block", block]);
    this.#sentBlock = block;
    this.#post(["kept", id, packNames(lease.names), firstCell, lease.follows && shareSession(lease.follows)]);
  }

  #postChanges(): void {
    if (!this.#areChangesSeen || this.#changedKeys.size === 0) return;
    this.#post(["changed", [...this.#changedKeys]]);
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
