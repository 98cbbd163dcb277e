// The messages between the clients and their worker thread. They are tuples, because Node copies an object's field
// names along with its values, at several times the cost.

import { CLOCK_STEP_MS } from "../clock.js";
import { type ErrorFields, KunciError, LockLostError } from "../errors.js";
import type { Loss } from "../lease/state.js";
import { timingOf } from "../lease/timing.js";
import type { GrantNames } from "../wire/answer.js";
import type { Recipient } from "../wire/request.js";
import type { LeaseNames, LockSpec, Settings } from "./engine.js";
import type { Place } from "./shared-facts.js";

export interface WorkerData {
  readonly clockLead: BigInt64Array;
}

/** What the thread needs for a client's engine. */
export interface Opening {
  readonly settings: Settings;
  readonly testClock: SharedArrayBuffer | undefined;
}

/** The messages of one turn, each with the number of its client. */
export type Batch<Message> = readonly [sentAt: number, messages: readonly (readonly [client: number, Message])[]];

/** A call of the engine's method of that name, which gets one reply. */
export type Order =
  | readonly ["connected" | "nodes" | "settled" | "finish" | "wake" | "renewed"]
  | readonly ["acquire", PackedSpec]
  | readonly ["adopt", PackedSpec, GrantNames]
  | readonly ["status", resource: string]
  | readonly ["release", PackedNames, closeMs: number, cause: string | undefined]
  | readonly ["releaseAsDone", PackedNames, deadline: number, result: Int32Array]
  | readonly ["transfer", PackedNames, Recipient];

/** The values in the shared `result` of an order. A thread whose process is exiting gets no reply, but can read them. */
export const RESULT = { pending: 0, confirmed: 1, failed: 2 } as const;

export type ToWorker =
  | readonly ["open", Opening]
  | readonly ["order", id: number, Order]
  | readonly ["cancel", id: number]
  | readonly ["forget", key: number]
  | readonly ["seen" | "stop"];

export type FromWorker = ToClient | readonly ["warning", text: string];

export type ToClient =
  | Reply
  /** The memory that has the facts of the next leases. It is sent once, because that is slow. */
  | readonly ["block", BigInt64Array]
  /** The reply to an acquire or an adoption. */
  | readonly ["kept", id: number, PackedNames, firstCell: number, sessionPlace: Place | undefined]
  /** The leases with new facts. The worker sends the next such message only after this one was `seen`. */
  | readonly ["changed", keys: number[]];

export type Reply = readonly ["resolved", id: number, value: unknown] | readonly ["rejected", id: number, PackedError];

/** The values of some fields, in the order of their names. */
type Packed<T, Names extends (keyof T)[]> = { readonly [Index in keyof Names]: T[Names[Index]] };

type PackedSpec = readonly [
  ttlMs: number,
  renewEveryMs: number,
  ...Packed<
    LockSpec,
    ["resource", "owner", "requestId", "wait", "lockDelayMs", "metadata", "mode", "also", "any", "job"]
  >,
];

export function packSpec(spec: LockSpec): PackedSpec {
  const { resource, owner, requestId, timing, wait, lockDelayMs, metadata, mode, also, any, job } = spec;
  const { ttlMs, renewEveryMs } = timing;
  return [ttlMs, renewEveryMs, resource, owner, requestId, wait, lockDelayMs, metadata, mode, also, any, job];
}

/** The type of the result makes the compiler ask for each field. */
export function unpackSpec(packed: PackedSpec): Required<LockSpec> {
  const [ttlMs, renewEveryMs, resource, owner, requestId, wait, lockDelayMs, metadata, mode, also, any, job] = packed;
  const timing = timingOf({ ttlMs, renewEveryMs, clockStepMs: CLOCK_STEP_MS });
  return { resource, owner, requestId, timing, wait, lockDelayMs, metadata, mode, also, any, job };
}

type PackedNames = Packed<
  LeaseNames,
  ["key", "cell", "resource", "also", "owner", "leaseId", "token", "epoch", "ttlMs", "session", "scheduledAt"]
>;

export function packNames(names: LeaseNames): PackedNames {
  const { key, cell, resource, also, owner, leaseId, token, epoch, ttlMs, session, scheduledAt } = names;
  return [key, cell, resource, also, owner, leaseId, token, epoch, ttlMs, session, scheduledAt];
}

export function unpackNames(packed: PackedNames): LeaseNames {
  const [key, cell, resource, also, owner, leaseId, token, epoch, ttlMs, session, scheduledAt] = packed;
  return { key, cell, resource, also, owner, leaseId, token, epoch, ttlMs, session, scheduledAt };
}

/** A message keeps neither the class of an error nor its own fields. */
export interface PackedError extends ErrorFields {
  readonly message: string;
  readonly reason?: Loss;
}

export function packError(error: KunciError): PackedError {
  return { ...error, message: error.message };
}

export function unpackError(packed: PackedError): KunciError {
  const { message, resource, reason, certainty } = packed;
  return resource && reason ? new LockLostError(resource, reason, certainty) : new KunciError(message, packed);
}
