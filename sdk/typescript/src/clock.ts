// The clock by which leases end. It goes on while the machine is suspended, and all threads agree on it.

import { uptime } from "node:os";
import { hrtime } from "node:process";
import { messageOf, warn } from "./errors.js";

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

/** The machine's clocks, in milliseconds. */
export interface Sources {
  monotonic(): number;
  uptime(): number;
  wall(): number;
}

/**
 * The clock for Linux, whose monotonic clock stands still during a suspend. The uptime goes on, but it is
 * coarse and each reading opens a file. So this clock adds the uptime's lead to the monotonic clock. A step
 * of the wall clock is only the hint to measure that lead at once: it never moves this clock.
 */
export class BootClock implements Clock {
  readonly #sources: Sources;
  #lead: number | undefined;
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
    return monotonic + (this.#lead ?? 0);
  }

  #compare(): void {
    try {
      for (let tries = 0; tries < COMPARISONS_MAX; tries++) {
        const before = this.#sources.monotonic();
        const sinceBoot = this.#sources.uptime();
        const after = this.#sources.monotonic();
        // No reading overstates the lead, so the largest one is the best.
        this.#lead = Math.max(this.#lead ?? -Infinity, sinceBoot - after);
        if (after - before <= SIMULTANEOUS_MS) return;
      }
    } catch (error) {
      this.#lead ??= 0;
      if (!this.#hasWarned) warn(`the uptime can't be read, so locks don't notice a suspend: ${messageOf(error)}`);
      this.#hasWarned = true;
    }
  }
}

function monotonic(): number {
  const [seconds, nanoseconds] = hrtime();
  return seconds * 1e3 + nanoseconds / 1e6;
}

/** On macOS and Windows the monotonic clock itself goes on during a suspend. */
export const systemClock: Clock =
  process.platform === "linux"
    ? new BootClock({ monotonic, uptime: () => uptime() * 1e3, wall: Date.now })
    : { now: monotonic };
