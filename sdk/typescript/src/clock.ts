// The clock by which leases end. It goes on while the machine is suspended, and all threads agree on it.

import { openSync, readSync } from "node:fs";
import { uptime } from "node:os";
import { messageOf, warn } from "./errors.js";
import { steadyNow } from "./timers.js";

/** Milliseconds since some moment. They never go back. */
export interface Clock {
  now(): number;
}

/** The step of `/proc/uptime`. A reading may be behind by this much, which the safety margin adds. */
export const CLOCK_STEP_MS = 10;
/** The uptime is read at least this often while the clock is in use, whatever the wall clock does. */
const COMPARE_EVERY_MS = 250;
/** Two readings that are further apart than this don't count as simultaneous. */
const SIMULTANEOUS_MS = 2;
/** How often a comparison is tried when the thread is interrupted between its readings. */
const COMPARISONS_MAX = 3;
/** The lead before its first measurement. Every real one is larger. */
const NO_LEAD = -(2n ** 63n);

/** The machine's clocks, in milliseconds. */
export interface Sources {
  monotonic(): number;
  uptime(): number;
  wall(): number;
}

/**
 * The clock for Linux, whose monotonic clock stands still during a suspend. The uptime goes on, but it is
 * coarse and slow to read. So this clock adds the uptime's lead to the monotonic clock. A step
 * of the wall clock is only the hint to measure that lead at once: it never moves this clock.
 */
export class BootClock implements Clock {
  /** The lead in microseconds. Threads that exchange instants share this memory, so that they have one clock. */
  lead: BigInt64Array = new BigInt64Array(new SharedArrayBuffer(BigInt64Array.BYTES_PER_ELEMENT)).fill(NO_LEAD);
  readonly #sources: Sources;
  #wallLead = 0;
  #comparedAt = -Infinity;
  #hasWarned = false;

  constructor(sources: Sources) {
    this.#sources = sources;
  }

  now(): number {
    const monotonic = this.#sources.monotonic();
    const wallLead = this.#sources.wall() - monotonic;
    const hasStepped = Math.abs(wallLead - this.#wallLead) > SIMULTANEOUS_MS;
    if (hasStepped || monotonic - this.#comparedAt >= COMPARE_EVERY_MS) {
      this.#wallLead = wallLead;
      this.#comparedAt = monotonic;
      this.#compare();
    }
    return monotonic + Number(Atomics.load(this.lead, 0)) / 1e3;
  }

  #compare(): void {
    try {
      for (let tries = 0; tries < COMPARISONS_MAX; tries++) {
        const before = this.#sources.monotonic();
        const sinceBoot = this.#sources.uptime();
        const after = this.#sources.monotonic();
        this.#raiseLead(BigInt(Math.floor((sinceBoot - after) * 1e3)));
        if (after - before <= SIMULTANEOUS_MS) return;
      }
    } catch (error) {
      Atomics.compareExchange(this.lead, 0, NO_LEAD, 0n);
      if (!this.#hasWarned) warn(`the uptime can't be read, so locks don't notice a suspend: ${messageOf(error)}`);
      this.#hasWarned = true;
    }
  }

  /** No reading overstates the lead, so the largest one is the best. */
  #raiseLead(measured: bigint): void {
    let known = Atomics.load(this.lead, 0);
    while (known < measured) known = Atomics.compareExchange(this.lead, 0, known, measured);
  }
}

let readUptime: (() => number) | undefined;

/** The first reading comes before the first lock, and chooses the source for all later ones. */
function uptimeMs(): number {
  readUptime ??= openUptime();
  return readUptime() * 1e3;
}

/**
 * Keeps `/proc/uptime` open. Node's `uptime` opens it for each reading, and reads the kernel's clock when no descriptor
 * is left. In a container with its own `/proc/uptime` the two differ by days.
 */
function openUptime(): () => number {
  try {
    const file = openSync("/proc/uptime", "r");
    const text = Buffer.alloc(64);
    const read = () => Number.parseFloat(text.toString("latin1", 0, readSync(file, text, 0, text.length, 0)));
    return Number.isNaN(read()) ? uptime : read;
  } catch {
    return uptime;
  }
}

export const bootClock: BootClock = new BootClock({ monotonic: steadyNow, uptime: uptimeMs, wall: Date.now });

/** On macOS and Windows the monotonic clock itself goes on during a suspend. */
export const systemClock: Clock = process.platform === "linux" ? bootClock : { now: steadyNow };
