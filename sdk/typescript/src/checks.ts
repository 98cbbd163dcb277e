// Remembers which locks have failed their last check. An election then campaigns again.

/** A lock is in here after `check` has thrown or a fence has refused its token, until a `check` returns. */
export const failedChecks: WeakSet<object> = new WeakSet();
