// Runs a body under a lock, and decides which result or error leaves the scope.

import { onAbort } from "./cancellation.js";
import { LockLostError } from "./errors.js";
import { HeldLock } from "./held-lock.js";
import type { Holding } from "./holding.js";
import { keepAlive } from "./timers.js";
import { refuseGenerator, warnIfLazy } from "./unfinished.js";

/** JavaScript can't stop a function from outside, so the lock is kept until `body` has really ended. */
export async function runUnder<T>(
  holding: Holding,
  signal: AbortSignal | undefined,
  body: (lock: HeldLock) => T | PromiseLike<T>,
  closeMsAfterSuccess = 0,
): Promise<T> {
  const stopListening = onAbort(signal, (reason) => holding.interrupt(reason));
  let value: T;
  let closeMs = 0;
  let lostAtRelease: LockLostError | undefined;
  try {
    signal?.throwIfAborted();
    throwIfLost(holding);
    const result = body(new HeldLock(holding, "scope"));
    if (typeof result !== "function") refuseGenerator(result);
    value = await keepAlive(result);
    warnIfLazy(value, holding.names.resource);
    throwIfLost(holding);
    closeMs = closeMsAfterSuccess;
  } catch (error) {
    throw unwrap(error, holding.signal);
  } finally {
    stopListening();
    lostAtRelease = await holding.leave(closeMs);
  }
  if (lostAtRelease) throw new LockLostError(lostAtRelease.resource, lostAtRelease.reason, "unknown");
  return value;
}

function throwIfLost(holding: Holding): void {
  const lost = holding.isEndedInTime ? undefined : holding.error();
  if (lost) throw lost;
}

/** Many functions reject with an `AbortError` in place of their signal's reason. Node's have it as the cause. */
function unwrap(error: unknown, signal: AbortSignal): unknown {
  if (!signal.aborted || !(error instanceof Error) || error.name !== "AbortError") return error;
  return error.cause === undefined || error.cause === signal.reason ? signal.reason : error;
}
