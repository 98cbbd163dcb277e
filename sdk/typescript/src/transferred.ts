// A lease that was transferred and isn't adopted yet.

import { inspect } from "node:util";
import { invalid } from "./errors.js";
import { isLeaseId, isToken } from "./validate.js";
import type { GrantNames } from "./wire/answer.js";

/**
 * What {@link HeldLock.transfer} returns, and {@link Client.adopt} takes. Nobody renews the lease in between. It is
 * plain data, so it can be sent as JSON or in a message.
 */
export interface Transferred {
  /** The locked resources. */
  readonly resources: readonly string[];
  /** The new lease id, which is a secret. `console.log` of the original leaves it out; JSON and copies have it. */
  readonly leaseId: string;
  /** The token of the new lease, as in {@link HeldLock.grantToken}. */
  readonly grantToken: number;
  /** The fencing token. */
  readonly token: number;
  /** The lease's TTL in milliseconds. It has to be adopted within that time. */
  readonly ttlMs: number;
}

/** @internal */
export function hideLeaseId(transferred: Transferred): Transferred {
  const { leaseId: _, ...shown } = transferred;
  return Object.defineProperty(transferred, inspect.custom, { value: () => shown });
}

/**
 * The value has come from another process, and its lease id goes into a line as it is.
 *
 * @internal
 */
export function grantOf(transferred: Transferred): GrantNames {
  const { resources, leaseId, grantToken, token, ttlMs } = { ...transferred };
  if (Array.isArray(resources) && isLeaseId(leaseId) && isToken(grantToken) && isToken(token) && ttlMs > 0) {
    return { leaseId, token: grantToken, epoch: token };
  }
  throw invalid("the transferred lease is malformed: expected { resources, leaseId, grantToken, token, ttlMs }");
}
