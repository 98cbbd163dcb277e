// The messages between the clients and their worker thread.

import { type ErrorFields, KunciError, LockLostError } from "../errors.js";
import type { Loss } from "../lease/state.js";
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
export interface Batch<Message> {
  readonly sentAt: number;
  readonly messages: readonly (readonly [client: number, message: Message])[];
}

/** A call of the engine's method of that name, which gets one reply. */
export type Order =
  | { readonly type: "connected" | "nodes" | "settled" | "finish" | "wake" | "renewed" }
  | { readonly type: "acquire"; readonly spec: LockSpec }
  | { readonly type: "adopt"; readonly spec: LockSpec; readonly grant: GrantNames }
  | { readonly type: "status"; readonly resource: string }
  | { readonly type: "release"; readonly names: LeaseNames; readonly closeMs: number }
  | {
      readonly type: "releaseAsDone";
      readonly names: LeaseNames;
      readonly deadline: number;
      readonly result: Int32Array;
    }
  | { readonly type: "transfer"; readonly names: LeaseNames; readonly to: Recipient };

/** The values in the shared `result` of an order. A thread whose process is exiting gets no reply, but can read them. */
export const RESULT = { pending: 0, confirmed: 1, failed: 2 } as const;

export type ToWorker =
  | ({ readonly type: "open" } & Opening)
  | { readonly type: "order"; readonly id: number; readonly order: Order }
  | { readonly type: "cancel"; readonly id: number }
  | { readonly type: "forget"; readonly key: number }
  | { readonly type: "seen" | "stop" };

export type FromWorker = ToClient | { readonly type: "warning"; readonly text: string };

export type ToClient =
  | { readonly type: "resolved"; readonly id: number; readonly value: unknown }
  | { readonly type: "rejected"; readonly id: number; readonly error: PackedError }
  /** The leases with new facts. The worker sends the next such message only after this one was `seen`. */
  | { readonly type: "changed"; readonly keys: number[] };

/** The value of the reply to an acquire or an adoption. */
export interface SharedLease {
  readonly names: LeaseNames;
  readonly place: Place;
  readonly sessionPlace: Place | undefined;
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
