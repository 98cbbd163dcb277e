// The facts of a lease or a session in shared memory. A thread whose event loop is blocked gets no messages, but it
// can read here what the worker thread has renewed or lost meanwhile.

import { ENDINGS, type LeaseFacts, type Loss } from "../lease/state.js";
import type { KeptLease } from "./engine.js";

const LOSSES: readonly (Loss | undefined)[] = [undefined, "deadline", "hold_limit", "client_gone", ...ENDINGS];
const CELL = {
  deadline: 0,
  doubtAt: 1,
  isFailing: 2,
  isFinal: 3,
  lost: 4,
  queueLength: 5,
  isWritten: 6,
  isAtLimit: 7,
} as const;
const BYTES = Object.keys(CELL).length * BigInt64Array.BYTES_PER_ELEMENT;

/**
 * One thread writes and one reads, without a lock. A read during a write mixes older and newer facts. That is
 * safe, because the times only grow, and each of them was true.
 */
export class SharedFacts {
  readonly memory: SharedArrayBuffer;
  readonly #cells: BigInt64Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(BYTES)) {
    this.memory = memory;
    this.#cells = new BigInt64Array(memory);
  }

  /** Nothing is written for a lease while it has the facts of its session. */
  write({ facts, queueLength, follows }: Pick<KeptLease, "facts" | "queueLength" | "follows">): void {
    if (follows) return;
    const store = (cell: number, value: number | boolean) => Atomics.store(this.#cells, cell, BigInt(value));
    store(CELL.lost, LOSSES.indexOf(facts.lost));
    store(CELL.deadline, Math.floor(facts.deadline));
    store(CELL.doubtAt, Math.floor(facts.doubtAt));
    store(CELL.isFailing, facts.isFailing);
    store(CELL.isFinal, facts.isFinal);
    store(CELL.isAtLimit, facts.isAtLimit ?? false);
    store(CELL.queueLength, queueLength);
    store(CELL.isWritten, true);
  }

  get queueLength(): number {
    return Number(Atomics.load(this.#cells, CELL.queueLength));
  }

  read(session?: SharedFacts): LeaseFacts {
    const load = (cell: number) => Number(Atomics.load(this.#cells, cell));
    // The session is read first, because the facts of a lease are written before a keep that doesn't extend it.
    const inherited = session?.read();
    if (inherited && load(CELL.isWritten) === 0) return inherited;
    return {
      // This is read before the times and written after them, so a lease that is no longer final has its new times.
      isFinal: load(CELL.isFinal) === 1,
      deadline: load(CELL.deadline),
      doubtAt: load(CELL.doubtAt),
      isFailing: load(CELL.isFailing) === 1,
      isAtLimit: load(CELL.isAtLimit) === 1,
      lost: LOSSES[load(CELL.lost)],
    };
  }
}
