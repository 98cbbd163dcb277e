// A clock that a test moves. Its state is in shared memory, so that a client's worker thread reads it too.

import { systemClock } from "../clock.js";
import { checkMs } from "../validate.js";

/** The cell with the microseconds by which the clock is ahead of the system's. */
const AHEAD = 0;
/** The cell with the reading of a frozen clock in microseconds, or with {@link RUNNING}. */
const FROZEN_AT = 1;
const RUNNING = 0n;

/**
 * A clock for a client's option `clock`. It runs like the system's until a test moves it.
 * {@link TestServer} has one for its clients; use your own to move a client's clock without the server's.
 */
export class TestClock {
  #cells = new BigInt64Array(new SharedArrayBuffer(2 * BigInt64Array.BYTES_PER_ELEMENT));

  /** @internal */
  static over(memory: SharedArrayBuffer): TestClock {
    const clock = new TestClock();
    clock.#cells = new BigInt64Array(memory);
    return clock;
  }

  /** @internal */
  get memory(): SharedArrayBuffer {
    return this.#cells.buffer;
  }

  /** Returns the milliseconds since some moment. */
  now(): number {
    return this.#frozenAt() ?? systemClock.now() + Number(Atomics.load(this.#cells, AHEAD)) / 1e3;
  }

  /** Moves the clock ahead by `ms` milliseconds, as a suspend of the machine does: it wakes no timer. */
  leap(ms: number): void {
    const cell = this.#frozenAt() === undefined ? AHEAD : FROZEN_AT;
    Atomics.add(this.#cells, cell, microseconds(checkMs("the leap", ms)));
  }

  /** Stops the clock, so that only {@link leap} moves it. */
  freeze(): void {
    Atomics.compareExchange(this.#cells, FROZEN_AT, RUNNING, microseconds(this.now()));
  }

  /** Lets the clock run on from where it stands. */
  unfreeze(): void {
    const frozenAt = this.#frozenAt();
    if (frozenAt === undefined) return;
    Atomics.store(this.#cells, AHEAD, microseconds(frozenAt - systemClock.now()));
    Atomics.store(this.#cells, FROZEN_AT, RUNNING);
  }

  #frozenAt(): number | undefined {
    const cell = Atomics.load(this.#cells, FROZEN_AT);
    return cell === RUNNING ? undefined : Number(cell) / 1e3;
  }
}

function microseconds(ms: number): bigint {
  return BigInt(Math.ceil(ms * 1e3));
}
