// Time limits, and what keeps the process alive.
//
// No socket, thread or timer of a client holds the event loop open by itself: only `keepAlive` does. The
// timers are imported, so that a test which fakes the global ones doesn't stop the renewals.

import { performance } from "node:perf_hooks";
import { clearImmediate, clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from "node:timers";

/** Node runs a timer with a longer delay at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;
/** A timer that is this late shows that the event loop was blocked. */
const BLOCKED_MS = 250;

/** Returns milliseconds on the clock of the timers. It is for connections and pauses, never for leases. */
export const steadyNow: () => number = performance.now.bind(performance);

/** Starts a timer that doesn't keep the process alive. */
export function startTimer(ms: number, ring: () => void): NodeJS.Timeout {
  return setTimeout(ring, Math.min(Math.max(Math.ceil(ms), 1), DELAY_MS_MAX)).unref();
}

/**
 * A limit on how long a server may take. The event loop runs timers before it reads sockets, so after it was
 * blocked, a plain timer would blame the server for an answer that has long arrived. This one lets it read first.
 */
export class TimeLimit {
  readonly endsAt: number;
  #timer: NodeJS.Timeout;
  #immediate: NodeJS.Immediate | undefined;

  constructor(ms: number, onOver: () => void) {
    const afterReading = () => {
      this.#immediate = setImmediate(onOver);
    };
    this.endsAt = steadyNow() + ms;
    this.#timer = startTimer(ms, () => {
      if (steadyNow() - this.endsAt < BLOCKED_MS) afterReading();
      else this.#timer = startTimer(BLOCKED_MS, afterReading);
    });
  }

  clear(): void {
    clearTimeout(this.#timer);
    clearImmediate(this.#immediate);
  }
}

let awaitedCount = 0;
let aliveTimer: NodeJS.Timeout | undefined;

/** Keeps the process alive until `work` has settled. */
export async function keepAlive<T>(work: T | PromiseLike<T>): Promise<T> {
  if (awaitedCount++ === 0) aliveTimer = setInterval(() => {}, DELAY_MS_MAX);
  try {
    return await work;
  } finally {
    if (--awaitedCount === 0) clearInterval(aliveTimer);
  }
}
