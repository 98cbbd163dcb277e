// Parses and validates the server's answers. `docs/wire.txt` has the rules.

import { type Ending, isEnding } from "../lease/state.js";
import type { Status } from "../status.js";
import { isLeaseId } from "../validate.js";
import { decode, Fields, malformed, wholeNumber, wordAt } from "./fields.js";
import type { Refusal } from "./refusal.js";

export interface GrantNames {
  /** The lease's own token. */
  readonly token: number;
  /** What a fence is shown. */
  readonly epoch: number;
  readonly leaseId: string;
}

export interface Grant extends GrantNames {
  readonly type: "granted";
  readonly remainingMs: number;
  readonly isRepeated: boolean;
}

export interface Welcome {
  readonly type: "welcome";
  readonly version: number;
  readonly cluster: string | undefined;
  readonly leader: string | undefined;
  readonly isBestEffort: boolean;
}

/** A node says unasked that a lease is over. */
export interface LeaseEnded {
  readonly type: "ended";
  readonly resource: string;
  readonly token: number;
  readonly how: Ending;
}

export type Outcome =
  | Grant
  | Welcome
  | LeaseEnded
  | Refusal
  | { readonly type: "renewed"; readonly remainingMs: number; readonly isFinal: boolean; readonly queueLength: number }
  | { readonly type: "released"; readonly isRepeated: boolean }
  | { readonly type: "status"; readonly status: Status }
  | { readonly type: "moved"; readonly leader: string }
  | { readonly type: "cancelled" | "pong" };

export interface Answer {
  /** The operation that is answered, or `?`. */
  readonly op: string;
  readonly resource: string | undefined;
  readonly outcome: Outcome;
  readonly tag: number | undefined;
}

interface Result {
  /** The operations that may have this result. */
  readonly ops: string;
  read(fields: Fields, op: string): Outcome;
}

const LOCK_OPS = "ANRCQX";

const RESULTS: Record<string, Result> = {
  A: { ops: "ACX", read: grant },
  N: { ops: "N", read: renewed },
  R: { ops: "R", read: (fields) => ({ type: "released", isRepeated: fields.flag("already") }) },
  C: {
    ops: "AC",
    read: (_, op) => (op === "C" ? { type: "cancelled" } : noGrant("cancelled", "the request was cancelled")),
  },
  T: { ops: "A", read: () => noGrant("timed_out", "the wait is over; ask with a longer wait") },
  H: { ops: "A", read: (fields) => ({ ...noGrant("held", "the resource is held"), current: currentLease(fields) }) },
  Q: { ops: "Q", read: (fields) => ({ type: "status", status: status(fields) }) },
  M: { ops: LOCK_OPS, read: (fields) => ({ type: "moved", leader: fields.text("leader") }) },
  W: { ops: "H", read: welcome },
  P: { ops: "P", read: () => ({ type: "pong" }) },
  L: { ops: "?", read: leaseEnded },
  E: { ops: `${LOCK_OPS}HP?`, read: refusal },
};

/** Reads a line without its end. Returns nothing for a result of a later version, and throws `BadAnswer`. */
export function parseAnswer(line: string): Answer | undefined {
  if (!/^[A-Z] /.test(line)) return malformed("result");
  const result = RESULTS[line.charAt(0)];
  if (!result) return undefined;
  const op = wordAt(line, 2);
  if (op.length !== 1 || !result.ops.includes(op)) return malformed("operation");
  const last = line.slice(line.lastIndexOf(" ") + 1);
  return {
    op,
    resource: LOCK_OPS.includes(op) ? decode("key", line.length > 3 ? wordAt(line, 4) : malformed("key")) : undefined,
    outcome: result.read(new Fields(line), op),
    tag: last.startsWith("#") ? wholeNumber("tag", last.slice(1)) : undefined,
  };
}

function grant(fields: Fields): Grant {
  const leaseId = fields.text("lease");
  // The lease id goes into later requests as it is.
  if (!isLeaseId(leaseId)) return malformed("lease");
  const remainingMs = fields.number("ttl_ms");
  const token = fields.token();
  const epoch = fields.tokenIf("epoch") ?? token;
  return { type: "granted", token, epoch, leaseId, remainingMs, isRepeated: fields.flag("repeated") };
}

function renewed(fields: Fields): Outcome {
  const queueLength = fields.numberIf("queue") ?? 0;
  return { type: "renewed", remainingMs: fields.number("ttl_ms"), isFinal: fields.flag("final"), queueLength };
}

function status(fields: Fields): Status {
  const held = fields.text("held");
  const isClosed = fields.flag("closed");
  if (held === "false") {
    const lockDelayMs = fields.numberIf("delay_ms") ?? 0;
    return { held: false, lockDelayMs, queueLength: fields.number("queue"), isClosed };
  }
  if (held !== "true") return malformed("held");
  const of = fields.numberIf("permits_of");
  return {
    held: true,
    ...currentLease(fields),
    heldMs: fields.numberIf("held_ms") ?? 0,
    mode: fields.textIf("mode") ?? "exclusive",
    holderCount: fields.numberIf("holders") ?? 1,
    permits: of === undefined ? undefined : { count: fields.number("permits_used"), of },
    isClosed,
  };
}

function currentLease(fields: Fields): NonNullable<Refusal["current"]> {
  return {
    holder: fields.text("holder"),
    token: fields.token(),
    remainingMs: fields.number("ttl_ms"),
    queueLength: fields.number("queue"),
  };
}

function welcome(fields: Fields): Welcome {
  const version = fields.number("version");
  // A replication mode of a later version may guarantee as little as `priority` does.
  const isBestEffort = (fields.textIf("agreement") ?? "quorum") !== "quorum";
  return { type: "welcome", version, cluster: fields.textIf("cluster"), leader: fields.textIf("leader"), isBestEffort };
}

function leaseEnded(fields: Fields): LeaseEnded {
  const reason = fields.text("reason");
  const how = isEnding(reason) ? reason : "unknown";
  return { type: "ended", resource: fields.text("key"), token: fields.token(), how };
}

function noGrant(code: string, detail: string): Refusal {
  return { type: "refused", code, certainty: "not_applied", detail };
}

function refusal(fields: Fields): Refusal {
  return {
    type: "refused",
    code: fields.text("code"),
    // What isn't known to be undone may have happened.
    certainty: fields.textIf("applied") === "no" ? "not_applied" : "unknown",
    detail: fields.textIf("detail") ?? "",
    reason: fields.textIf("reason"),
    retryMs: fields.numberIf("delay_ms") ?? fields.numberIf("retry_ms"),
  };
}
