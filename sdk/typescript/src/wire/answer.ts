// Parses and validates the server's answers. `tests/vectors/wire.txt` has the rules.

import type { Ending } from "../lease/state.js";
import type { Status } from "../status.js";
import { isLeaseId, isToken } from "../validate.js";
import { decode, Fields, malformed, wholeNumber, wordAt } from "./fields.js";
import { endingNamed, type Redirect, type Refusal, SLOT_COUNT } from "./refusal.js";

export interface GrantNames {
  /** The lease's own token. */
  readonly token: number;
  /** What a fence is shown. */
  readonly epoch: number;
  readonly leaseId: string;
  /** What the lease has got of a pool. */
  readonly members?: readonly string[];
  /** The time of a calendar that a job's run stands for. */
  readonly scheduledAt?: string | undefined;
}

export interface Grant extends GrantNames {
  readonly type: "granted";
  readonly remainingMs: number;
  readonly isRepeated: boolean;
  /** Only a grant in a session has this. */
  readonly inSession: SessionGrant | undefined;
}

export interface SessionGrant {
  /** The session's {@link SessionKept.lostCount} at the grant. */
  readonly lostCount: number;
  /** The age of the session at which the lease reaches its hold limit. */
  readonly endAgeMs: number;
}

/** The answer to a begin or a keep. */
export interface SessionKept {
  readonly type: "kept";
  readonly sessionId: string;
  readonly remainingMs: number;
  readonly ageMs: number;
  /** It changes whenever a lease of the session ends other than by its holder's release. */
  readonly lostCount: number;
}

export interface Welcome {
  readonly type: "welcome";
  readonly version: number;
  readonly cluster: string | undefined;
  readonly federation: string | undefined;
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
  | SessionKept
  | Refusal
  | { readonly type: "renewed"; readonly remainingMs: number; readonly isFinal: boolean; readonly queueLength: number }
  | { readonly type: "released"; readonly isRepeated: boolean }
  | { readonly type: "status"; readonly status: Status }
  | { readonly type: "moved"; readonly leader: string }
  | { readonly type: "listed"; readonly tokens: readonly number[]; readonly hasMore: boolean }
  | { readonly type: "members"; readonly addresses: readonly string[]; readonly announcement: Announcement | undefined }
  | { readonly type: "cancelled" | "session_ended" | "pong" };

/** The leader that a node knows, and the term in which it leads. */
export interface Announcement {
  readonly leader: string;
  readonly term: number;
  /** Whether the node itself leads and serves. The client may know it under another address. */
  readonly isHere: boolean;
}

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
const SESSION_OPS = "BKIF";

const RESULTS: Record<string, Result> = {
  A: { ops: "ACX", read: grant },
  N: { ops: "N", read: renewed },
  R: { ops: "R", read: (fields) => ({ type: "released", isRepeated: fields.flag("already") }) },
  C: {
    ops: "AC",
    read: (fields, op) =>
      op === "C"
        ? { type: "cancelled" }
        : { ...noGrant("cancelled", "the request was cancelled"), isRepeated: fields.flag("repeated") },
  },
  T: { ops: "A", read: () => noGrant("timed_out", "the wait is over; ask with a longer wait") },
  H: { ops: "A", read: (fields) => ({ ...noGrant("held", "the resource is held"), current: currentLease(fields) }) },
  Q: { ops: "Q", read: (fields) => ({ type: "status", status: status(fields) }) },
  B: { ops: "B", read: sessionKept },
  K: { ops: "K", read: sessionKept },
  I: { ops: "I", read: listed },
  F: { ops: "F", read: () => ({ type: "session_ended" }) },
  M: { ops: LOCK_OPS + SESSION_OPS, read: (fields) => ({ type: "moved", leader: fields.text("leader") }) },
  W: { ops: "H", read: welcome },
  P: { ops: "P", read: () => ({ type: "pong" }) },
  L: { ops: "?", read: leaseEnded },
  U: { ops: "?", read: members },
  E: { ops: `${LOCK_OPS}${SESSION_OPS}HP?`, read: refusal },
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
  const endAgeMs = fields.numberIf("end_age_ms");
  const inSession = endAgeMs === undefined ? undefined : { lostCount: fields.number("lost"), endAgeMs };
  const isRepeated = fields.flag("repeated");
  const scheduledAt = fields.textIf("scheduled_at");
  if (scheduledAt !== undefined && Number.isNaN(Date.parse(scheduledAt))) return malformed("scheduled_at");
  const granted = { type: "granted", token, epoch, leaseId, remainingMs, isRepeated, inSession, scheduledAt } as const;
  const members = fields.list("resources");
  return members.length > 0 ? { ...granted, members } : granted;
}

function sessionKept(fields: Fields): SessionKept {
  const sessionId = fields.text("session");
  // The session id goes into later requests as it is.
  if (!/^[0-9a-f]{1,16}$/.test(sessionId)) return malformed("session");
  const remainingMs = fields.number("ttl_ms");
  return { type: "kept", sessionId, remainingMs, ageMs: fields.number("age_ms"), lostCount: fields.number("lost") };
}

function listed(fields: Fields): Outcome {
  const tokens = fields.list("tokens").map((raw) => wholeNumber("tokens", raw));
  return tokens.every(isToken) ? { type: "listed", tokens, hasMore: fields.flag("more") } : malformed("tokens");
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
  const metadata = fields.base64If("meta");
  return {
    held: true,
    ...currentLease(fields),
    heldMs: fields.numberIf("held_ms") ?? 0,
    mode: fields.textIf("mode") ?? "exclusive",
    holderCount: fields.numberIf("holders") ?? 1,
    permits: of === undefined ? undefined : { count: fields.number("permits_used"), of },
    isClosed,
    ...(metadata && { metadata }),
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
  return {
    type: "welcome",
    version,
    cluster: fields.textIf("cluster"),
    federation: fields.textIf("federation"),
    leader: fields.textIf("leader"),
    isBestEffort,
  };
}

function members(fields: Fields): Outcome {
  return { type: "members", addresses: fields.list("members"), announcement: announcement(fields) };
}

/** The members count even if these fields are malformed. */
function announcement(fields: Fields): Announcement | undefined {
  try {
    const [leader, term] = [fields.textIf("leader"), fields.numberIf("term")];
    return leader && term ? { leader, term, isHere: fields.flag("here") } : undefined;
  } catch {
    return undefined;
  }
}

function leaseEnded(fields: Fields): LeaseEnded {
  const how = endingNamed(fields.text("reason"));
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
    redirect: redirect(fields),
  };
}

function redirect(fields: Fields): Redirect | undefined {
  const cluster = fields.textIf("reason") === "wrong_cell" ? fields.textIf("cluster") : undefined;
  if (cluster === undefined) return undefined;
  const [, from, to = from] = /^(\d+)(?:-(\d+))?$/.exec(fields.text("slots")) ?? [];
  const slots = { first: Number(from), last: Number(to) };
  if (!(slots.first <= slots.last && slots.last < SLOT_COUNT)) return malformed("slots");
  return { name: fields.textIf("cell"), cluster, slots, members: fields.list("members") };
}
