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
const CELL_COUNT = Object.keys(CELL).length;
/** Shared memory is slow to allocate, so this many leases have one block. No place is used twice. */
const PLACES_PER_BLOCK = 32;

/** Where the facts are. A message can carry this. */
export type Place = readonly [block: BigInt64Array, firstCell: number];

let block: BigInt64Array = new BigInt64Array();
let usedCells = 0;

function newPlace(): Place {
  if (usedCells === block.length) {
    block = new BigInt64Array(new SharedArrayBuffer(PLACES_PER_BLOCK * CELL_COUNT * BigInt64Array.BYTES_PER_ELEMENT));
    usedCells = 0;
  }
  usedCells += CELL_COUNT;
  return [block, usedCells - CELL_COUNT];
}

/**
 * One thread writes and one reads, without a lock. A read during a write mixes older and newer facts. That is
 * safe, because the times only grow, and each of them was true.
 */
export class SharedFacts {
  readonly place: Place;

  constructor(place: Place = newPlace()) {
    this.place = place;
  }

  /** Nothing is written for a lease while it has the facts of its session. */
  write({ facts, queueLength, follows }: Pick<KeptLease, "facts" | "queueLength" | "follows">): void {
    if (follows) return;
    const [cells, first] = this.place;
    const store = (cell: number, value: number | boolean) => Atomics.store(cells, first + cell, BigInt(value));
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
    return this.#load(CELL.queueLength);
  }

  read(session?: SharedFacts): LeaseFacts {
    // The session is read first, because the facts of a lease are written before a keep that doesn't extend it.
    const inherited = session?.read();
    if (inherited && this.#load(CELL.isWritten) === 0) return inherited;
    return {
      // This is read before the times and written after them, so a lease that is no longer final has its new times.
      isFinal: this.#load(CELL.isFinal) === 1,
      deadline: this.#load(CELL.deadline),
      doubtAt: this.#load(CELL.doubtAt),
      isFailing: this.#load(CELL.isFailing) === 1,
      isAtLimit: this.#load(CELL.isAtLimit) === 1,
      lost: LOSSES[this.#load(CELL.lost)],
    };
  }

  #load(cell: number): number {
    return Number(Atomics.load(this.place[0], this.place[1] + cell));
  }
}
