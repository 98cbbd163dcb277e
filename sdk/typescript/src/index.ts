/**
 * The client of the kunci lock service. {@link Client} is where to begin.
 *
 * @module kunci-client
 */

export { Client } from "./client.js";
export { Election, type Leader } from "./election.js";
export { type Certainty, type ErrorFields, type ErrorKind, KunciError, LockLostError, type Retry } from "./errors.js";
export { HeldLock } from "./held-lock.js";
export type { Ending, LockState, Loss } from "./lease/state.js";
export type {
  Abortable,
  AcquireOptions,
  ClientOptions,
  LeaseOptions,
  ModeOptions,
  Permits,
  ReleaseOptions,
  TransferOptions,
  TryOptions,
} from "./options.js";
export type { FreeStatus, HeldStatus, Status } from "./status.js";
export type { Transferred } from "./transferred.js";
