// Cancels a call wherever it is waiting, and listens to the callers' abort signals.

import { addAbortListener } from "node:events";
import { Timer } from "./timers.js";

/**
 * The cancellation of one call, which waits for one thing at a time. Each acquire and release has one, so it
 * does without the event target that an `AbortSignal` is.
 */
export class Cancellation {
  #cancelled: { readonly reason: unknown } | undefined;
  #reject: ((reason: unknown) => void) | undefined;

  /** The first reason counts. */
  cancel(reason: unknown): void {
    this.#cancelled ??= { reason };
    this.#reject?.(this.#cancelled.reason);
  }

  throwIfCancelled(): void {
    if (this.#cancelled) throw this.#cancelled.reason;
  }

  /** Works like `new Promise`, but rejects at the cancellation, and doesn't call `start` after it. */
  wait<T>(start: (resolve: (value: T) => void, reject: (reason: unknown) => void) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      this.listen(reject);
      start(resolve, reject);
    });
  }

  /** Calls `listener` at the cancellation, unless the call has begun another wait by then. */
  listen(listener: (reason: unknown) => void): void {
    this.throwIfCancelled();
    this.#reject = listener;
  }

  /** Returns a cancellation for the next step of the call. This one cancels it, but not the other way round. */
  child(): Cancellation {
    const child = new Cancellation();
    this.listen((reason) => child.cancel(reason));
    return child;
  }

  /** During the sleep, `wakers` has a function that ends it early. */
  async sleep(ms: number, wakers?: Set<() => void>): Promise<void> {
    let timer: Timer | undefined;
    let wake: (() => void) | undefined;
    try {
      await this.wait<void>((resolve) => {
        timer = new Timer(ms, resolve);
        wake = resolve;
        wakers?.add(wake);
      });
    } finally {
      if (wake) wakers?.delete(wake);
      timer?.clear();
    }
  }
}

type Listener = (reason: unknown) => void;

interface Subscription {
  readonly listeners: Set<Listener>;
  readonly registration: Disposable;
}

const subscriptions = new WeakMap<AbortSignal, Subscription>();

/**
 * Calls `listener` when `signal` aborts, or at once if it has. Returns the function that stops listening.
 * All calls share one listener on a signal, because Node warns of a leak at the eleventh.
 */
export function onAbort(signal: AbortSignal | undefined, listener: Listener): () => void {
  if (signal?.aborted) listener(signal.reason);
  if (!signal || signal.aborted) return () => {};
  const { listeners, registration } = subscriptions.get(signal) ?? subscribe(signal);
  listeners.add(listener);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    subscriptions.delete(signal);
    registration[Symbol.dispose]();
  };
}

function subscribe(signal: AbortSignal): Subscription {
  const listeners = new Set<Listener>();
  const registration = addAbortListener(signal, () => {
    for (const listener of listeners) listener(signal.reason);
  });
  const subscription = { listeners, registration };
  subscriptions.set(signal, subscription);
  return subscription;
}

/** Waits without keeping the process alive, and rejects with the signal's reason. */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
  const cancellation = new Cancellation();
  const stopListening = onAbort(signal, (reason) => cancellation.cancel(reason));
  return cancellation.sleep(ms).finally(stopListening);
}
