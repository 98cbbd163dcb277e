// Timers, time limits, and what keeps the process alive.
//
// No socket, thread or timer of a client holds the event loop open by itself: only `keepAlive` does.
//
// The fake timers of jest, vitest and node:test replace the global timers, those of `node:timers`, `process.hrtime`,
// `process.nextTick` and `queueMicrotask`, and may do so before this library is loaded. So the library uses none of them.

import { Socket } from "node:net";
import { MessageChannel, type MessagePort } from "node:worker_threads";

/** The longest delay of one of Node's timers. */
const DELAY_MS_MAX = 2 ** 31 - 1;
/** A timer that is this late shows that the event loop was blocked. */
const BLOCKED_MS = 250;
/** The most unused alarms that are kept for later timers. */
const SPARE_ALARMS_MAX = 256;

const { uptime } = process;

/** Returns milliseconds on the monotonic clock, which all threads share. Leases need a clock that counts a suspend. */
export function steadyNow(): number {
  return uptime() * 1e3;
}

/** Calls `work` in a microtask. */
export function soon(work: () => void): void {
  void Promise.resolve().then(work);
}

/** The idle timeout of a socket that never connects. A socket costs far more than its timeout, so timers reuse it. */
class Alarm {
  static readonly #spare: Alarm[] = [];
  readonly #socket = new Socket().on("timeout", () => this.#ring?.());
  #ring: (() => void) | undefined;

  static set(ms: number, ring: () => void): Alarm {
    const alarm = Alarm.#spare.pop() ?? new Alarm();
    alarm.#ring = ring;
    alarm.#socket.setTimeout(Math.min(Math.max(Math.ceil(ms), 1), DELAY_MS_MAX));
    return alarm;
  }

  /** Nobody may use the alarm after this. */
  free(): void {
    this.#ring = undefined;
    this.#socket.setTimeout(0);
    if (Alarm.#spare.length < SPARE_ALARMS_MAX) Alarm.#spare.push(this);
  }
}

/** A timer of any length that doesn't keep the process alive. */
export class Timer {
  #alarm: Alarm | undefined;

  constructor(ms: number, ring: () => void) {
    this.#start(ms, ring);
  }

  clear(): void {
    this.#alarm?.free();
    this.#alarm = undefined;
  }

  #start(ms: number, ring: () => void): void {
    const endsAt = steadyNow() + ms;
    this.#alarm = Alarm.set(ms, () => {
      this.clear();
      // Node's timers count whole milliseconds, so one may ring a little early.
      const leftMs = endsAt - steadyNow();
      if (leftMs > 0) this.#start(leftMs, ring);
      else ring();
    });
  }
}

/**
 * A limit on how long a server may take. The event loop runs timers before it reads sockets, so after it was
 * blocked, a plain timer would blame the server for an answer that has long arrived. This one lets it read first.
 */
export class TimeLimit {
  readonly endsAt: number;
  #timer: Timer;

  constructor(ms: number, onOver: () => void) {
    // A timer that another one starts rings in a later turn of the loop.
    const afterReading = () => {
      this.#timer = new Timer(1, onOver);
    };
    this.endsAt = steadyNow() + ms;
    this.#timer = new Timer(ms, () => {
      if (steadyNow() - this.endsAt < BLOCKED_MS) afterReading();
      else this.#timer = new Timer(BLOCKED_MS, afterReading);
    });
  }

  clear(): void {
    this.#timer.clear();
  }
}

let awaitedCount = 0;
/** It carries no message, and only holds the event loop open. */
let alivePort: MessagePort | undefined;

/** Keeps the process alive until `work` has settled. */
export async function keepAlive<T>(work: T | PromiseLike<T>): Promise<T> {
  alivePort ??= new MessageChannel().port1;
  if (awaitedCount++ === 0) alivePort.ref();
  try {
    return await work;
  } finally {
    if (--awaitedCount === 0) alivePort.unref();
  }
}
