// The facts of a lease or a session in shared memory. A thread whose event loop is blocked gets no messages, but it
// can read here what the worker thread has renewed or lost meanwhile.

import { ENDINGS, type LeaseFacts, type Loss } from "../lease/state.js";
import type { KeptLease } from "./engine.js";

const LOSSES: readonly (Loss | undefined)[] = [undefined, "deadline", "hold_limit", "client_gone", ...ENDINGS];
const CELL = { flags: 0, deadline: 1, doubtAt: 2, queueLength: 3 } as const;
/** The bits of the flags. Those from `lost` on are an index of {@link LOSSES}. */
const FLAG = { isWritten: 1, isFailing: 2, isFinal: 4, isAtLimit: 8, lost: 16 } as const;
const CELL_COUNT = Object.keys(CELL).length;
/** Shared memory is slow to allocate, so this many leases have one block. No place is used twice. */
const PLACES_PER_BLOCK = 64;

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
    this.#store(CELL.deadline, Math.floor(facts.deadline));
    this.#store(CELL.doubtAt, Math.floor(facts.doubtAt));
    this.#store(CELL.queueLength, queueLength);
    const flags =
      (facts.isFailing ? FLAG.isFailing : 0) |
      (facts.isFinal ? FLAG.isFinal : 0) |
      (facts.isAtLimit ? FLAG.isAtLimit : 0);
    this.#store(CELL.flags, FLAG.isWritten | flags | (LOSSES.indexOf(facts.lost) * FLAG.lost));
  }

  get queueLength(): number {
    return this.#load(CELL.queueLength);
  }

  read(session?: SharedFacts): LeaseFacts {
    // The session is read first, because the facts of a lease are written before a keep that doesn't extend it.
    const inherited = session?.read();
    // These are read before the times and written after them, so a lease that is no longer final has its new times.
    const flags = this.#load(CELL.flags);
    if (inherited && (flags & FLAG.isWritten) === 0) return inherited;
    return {
      deadline: this.#load(CELL.deadline),
      doubtAt: this.#load(CELL.doubtAt),
      isFailing: (flags & FLAG.isFailing) !== 0,
      isFinal: (flags & FLAG.isFinal) !== 0,
      isAtLimit: (flags & FLAG.isAtLimit) !== 0,
      lost: LOSSES[Math.floor(flags / FLAG.lost)],
    };
  }

  #store(cell: number, value: number): void {
    Atomics.store(this.place[0], this.place[1] + cell, BigInt(value));
  }

  #load(cell: number): number {
    return Number(Atomics.load(this.place[0], this.place[1] + cell));
  }
}
