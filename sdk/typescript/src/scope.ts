// Runs a body under a lock, and decides which result or error leaves the scope.

import { onAbort } from "./cancellation.js";
import { failedChecks } from "./checks.js";
import { LockLostError } from "./errors.js";
import { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { keepAlive } from "./timers.js";
import { refuseGenerator, warnIfLazy } from "./unfinished.js";

type Body<T> = (lock: HeldLock) => T | PromiseLike<T>;

/** Takes the place of {@link Holding.leave} after a body that has thrown, or has returned while its lock wasn't lost. */
type Leave = (result: PromiseSettledResult<unknown>) => Promise<LockLostError | undefined>;

/** How a scope has ended. Its lock is released by then. */
interface ScopeEnd<T> {
  /** It is missing if the lock was lost before the body began. */
  readonly result: PromiseSettledResult<T> | undefined;
  /** The loss of the lock, unless the program had ended the lock itself. */
  readonly lost: LockLostError | undefined;
  readonly hasFailedCheck: boolean;
}

/** Returns the body's result. It throws the body's own error, or else the loss of the lock. */
export async function runUnder<T>(
  holding: Holding,
  signal: AbortSignal | undefined,
  body: Body<T>,
  leave?: Leave,
): Promise<T> {
  const { result, lost } = await runScope(holding, signal, body, leave);
  if (result?.status === "rejected") throw result.reason;
  if (lost || !result) throw lost;
  return result.value;
}

/** JavaScript can't stop a function from outside, so the lock is kept until `body` has really ended. */
export async function runScope<T>(
  holding: Holding,
  signal: AbortSignal | undefined,
  body: Body<T>,
  leave?: Leave,
): Promise<ScopeEnd<T>> {
  const stopListening = onAbort(signal, (reason) => holding.interrupt(reason));
  const lock = new HeldLock(holding, "scope");
  let result: ScopeEnd<T>["result"];
  try {
    signal?.throwIfAborted();
    if (!lossOf(holding)) result = { status: "fulfilled", value: await runBody(body, lock) };
  } catch (error) {
    result = { status: "rejected", reason: unwrap(error, holding.signal) };
  }
  stopListening();
  const hasFailedCheck = failedChecks.has(lock);
  const lost = lossOf(holding);
  const late = await (leave && result && (result.status === "rejected" || !lost) ? leave(result) : holding.leave());
  return { result, lost: lost ?? (late && new LockLostError(late.resource, late.reason, "unknown")), hasFailedCheck };
}

async function runBody<T>(body: Body<T>, lock: HeldLock): Promise<T> {
  const result = body(lock);
  if (typeof result !== "function") refuseGenerator(result);
  const value = await keepAlive(result);
  warnIfLazy(value, lock.resource);
  return value;
}

function lossOf(holding: Holding): LockLostError | undefined {
  return holding.isEndedInTime ? undefined : holding.error();
}

/** Many functions reject with an `AbortError` in place of their signal's reason. Node's have it as the cause. */
function unwrap(error: unknown, signal: AbortSignal): unknown {
  if (!signal.aborted || !(error instanceof Error) || error.name !== "AbortError") return error;
  return error.cause === undefined || error.cause === signal.reason ? signal.reason : error;
}
