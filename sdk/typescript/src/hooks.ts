// The callbacks with which a program measures its locks.

import { invalid, messageOf, warn } from "./errors.js";
import type { Loss } from "./lease/state.js";

/**
 * Callbacks for metrics and logs. They run on the program's event loop, so they must be quick. Nothing waits for a
 * promise that one returns. An error in a hook becomes a process warning, and doesn't affect the lock.
 *
 * A lock on several resources is reported once, under the first name.
 */
export interface Hooks {
  /**
   * Called once at the end of each acquire, try, campaign or adoption with valid arguments. `error` is `undefined` after
   * a grant. A try that returns `null` has the {@link KunciError} that says why the resource wasn't free.
   */
  onAcquire?(resource: string, waitedMs: number, error: unknown): void;
  /** Called exactly once for each lock, when it is released, transferred or lost. */
  onRelease?(resource: string, heldMs: number): void;
  /** Called once when a lock ends other than by its own release or transfer, even if only that call finds out. */
  onLoss?(resource: string, reason: Loss): void;
}

/**
 * Returns hooks that are all present and never throw.
 *
 * @internal
 */
export function safeHooks(hooks: Hooks): Required<Hooks> {
  const safe = (name: keyof Hooks) => {
    const hook = hooks[name];
    if (hook === undefined) return () => {};
    if (typeof hook !== "function") throw invalid(`the hook ${name} is of type ${typeof hook}: expected a function`);
    return async (...values: unknown[]) => {
      try {
        await Reflect.apply(hook, hooks, values);
      } catch (error) {
        warn(`the hook ${name} has failed: ${messageOf(error)}`);
      }
    };
  };
  return { onAcquire: safe("onAcquire"), onRelease: safe("onRelease"), onLoss: safe("onLoss") };
}
