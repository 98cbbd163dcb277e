// Requests, and their lines. `tests/vectors/wire.txt` has the rules.

import { invalid } from "../errors.js";
import type { Permits } from "../status.js";
import { LINE_BYTES_MAX, POOL_LINE_BYTES_MAX } from "./lines.js";

/** The version of the native protocol that this client speaks. */
export const VERSION = 3;

/** How long to queue: not at all, or for so many milliseconds, which may be `Infinity`. */
export type Wait = "try" | number;

/** How a lock is held that isn't exclusive. */
export type Mode = "shared" | Permits;

/** What makes an acquire the start of a job. It has one of `cron`, `everyMs` and `atLeastMs`. */
export interface JobSchedule {
  readonly cron?: string;
  readonly tz?: string;
  readonly everyMs?: number;
  readonly atLeastMs?: number;
  readonly attempts?: number | undefined;
  readonly retryAfterMs?: number | undefined;
  readonly isAgain?: boolean;
  /** Whether a person may have started the process. */
  readonly hasTerminal?: boolean;
}

export interface SessionProof {
  readonly id: string;
  readonly secret: string;
}

/** No session adds more to a line than this one. */
const LONGEST_SESSION: SessionProof = { id: "f".repeat(16), secret: "s".repeat(22) };

export interface AcquireRequest {
  readonly op: "A";
  readonly resource: string;
  readonly owner: string;
  readonly requestId: string;
  readonly ttlMs: number;
  readonly wait: Wait;
  readonly lockDelayMs: number;
  readonly metadata?: string | undefined;
  readonly mode?: Mode | undefined;
  /** The other resources of a request for several. */
  readonly also?: readonly string[] | undefined;
  /** How many of the resources it needs, if they are a pool. */
  readonly any?: number | undefined;
  /** It makes the request the start of a job. */
  readonly job?: JobSchedule | undefined;
  /** In a session, the lease has the session's TTL. */
  readonly session?: SessionProof | undefined;
}

/** Who gets a transferred lease, and with which TTL. */
export interface Recipient {
  readonly owner: string;
  readonly caller: string | undefined;
  readonly ttlMs: number | undefined;
}

export interface LeaseProof {
  readonly resource: string;
  readonly leaseId: string;
}

export interface ReleaseRequest extends LeaseProof {
  readonly op: "R";
  readonly closeMs: number;
  /** Whether it reports the success of a job's run. */
  readonly isDone?: boolean;
  /** Why a job's run has failed. */
  readonly cause?: string | undefined;
  readonly session?: SessionProof | undefined;
}

export interface CancelRequest {
  readonly op: "C";
  readonly resource: string;
  readonly owner: string;
  readonly requestId: string;
}

/** Acquire, renew (`N`), release (`R`), transfer (`X`), cancel (`C`) or status (`Q`). Repeating any of them is safe. */
export type LockRequest =
  | AcquireRequest
  | (LeaseProof & { readonly op: "N"; readonly ttlMs?: number })
  | ReleaseRequest
  | (LeaseProof & Recipient & { readonly op: "X"; readonly requestId: string })
  | CancelRequest
  | { readonly op: "Q"; readonly resource: string };

interface BeginRequest {
  readonly op: "B";
  readonly secret: string;
  readonly ttlMs: number;
  readonly owner: string;
  readonly guard: string | undefined;
}

/** Begin, keep (`K`), end (`F`) or list (`I`). Repeating any of them is safe. */
type SessionRequest =
  | BeginRequest
  | { readonly op: "K" | "F"; readonly session: SessionProof }
  | { readonly op: "I"; readonly session: SessionProof; readonly after: number | undefined };

/** A request that the leader answers. */
export type LeaderRequest = LockRequest | (SessionRequest & { readonly resource?: undefined });

/** A request to the leader, a hello (`H`) or a ping (`P`). */
export type Request =
  | LeaderRequest
  | { readonly op: "H"; readonly accessToken: string | undefined }
  | { readonly op: "P" };

export function formatRequest(request: Request, tag: number): string {
  return `${request.op}${fieldsOf(request)} #${tag}\n`;
}

/** Throws unless a node would read the line. Only the names of several resources can make it too long. */
export function checkLength(request: AcquireRequest): void {
  const bytes = bytesOf(request);
  if (bytes <= bytesMaxOf(request)) return;
  const parts = request.metadata ? "the names and the metadata" : "the names";
  throw invalid(
    `${parts} make a request of ${bytes} bytes, and ${bytesMaxOf(request)} fit: use fewer or shorter names`,
  );
}

export function hasRoomForSession(request: AcquireRequest): boolean {
  return bytesOf({ ...request, session: LONGEST_SESSION }) <= bytesMaxOf(request);
}

function bytesMaxOf({ any }: AcquireRequest): number {
  return any ? POOL_LINE_BYTES_MAX : LINE_BYTES_MAX;
}

function bytesOf(request: AcquireRequest): number {
  return Buffer.byteLength(formatRequest(request, Number.MAX_SAFE_INTEGER).trimEnd());
}

function fieldsOf(request: Request): string {
  switch (request.op) {
    case "A": {
      const { resource, ttlMs, wait, requestId, owner, lockDelayMs, session } = request;
      const waitField = wait === "try" ? wait : seconds(wait === Infinity ? 0 : wait);
      const delay = lockDelayMs > 0 ? ` delay=${seconds(lockDelayMs)}` : "";
      const meta = request.metadata ? ` meta=${Buffer.from(request.metadata).toString("base64url")}` : "";
      const optional = `${delay}${meta}${kindOf(request)}${scheduleOf(request.job)}${sessionOf(session)}`;
      const named = `req=${encode(requestId)} owner=${encode(owner)}${optional}`;
      return ` ${encode(resource)} ${session ? "-" : seconds(ttlMs)} ${waitField} ${named}`;
    }
    case "N":
      return `${proofOf(request)}${ttlOf(request.ttlMs)}`;
    case "R": {
      const close = request.closeMs > 0 ? ` close=${seconds(request.closeMs)}` : "";
      const cause = request.cause ? ` cause=${encode(request.cause)}` : "";
      return `${proofOf(request)}${close}${request.isDone ? " done=true" : ""}${cause}${sessionOf(request.session)}`;
    }
    case "X": {
      const caller = request.caller === undefined ? "" : ` caller=${encode(request.caller)}`;
      const named = `owner=${encode(request.owner)}${caller} req=${encode(request.requestId)}`;
      return `${proofOf(request)}${ttlOf(request.ttlMs)} ${named}`;
    }
    case "C":
      return ` ${encode(request.resource)} ${encode(request.requestId)} owner=${encode(request.owner)}`;
    case "Q":
      return ` ${encode(request.resource)}`;
    case "B": {
      const guard = request.guard === undefined ? "" : ` guard=${request.guard}`;
      return ` ${request.secret} ${seconds(request.ttlMs)} owner=${encode(request.owner)}${guard}`;
    }
    case "K":
    case "F":
      return ` ${request.session.id} ${request.session.secret}`;
    case "I": {
      const after = request.after === undefined ? "" : ` after=${request.after}`;
      return ` ${request.session.id} ${request.session.secret}${after}`;
    }
    case "H":
      return request.accessToken === undefined ? ` ${VERSION}` : ` ${VERSION} token=${encode(request.accessToken)}`;
    case "P":
      return "";
  }
}

function kindOf({ mode, also, any }: AcquireRequest): string {
  const count = any ? ` any=${any}` : "";
  if (also) return `${count} also=${also.map(encode).join(",")}`;
  if (!mode) return count;
  return mode === "shared" ? " mode=shared" : ` permits=${mode.count}/${mode.of}`;
}

function scheduleOf(job: JobSchedule | undefined): string {
  if (!job) return "";
  return [
    job.cron && ` cron=${encode(job.cron)}`,
    job.tz && ` tz=${encode(job.tz)}`,
    job.everyMs && ` every=${seconds(job.everyMs)}`,
    job.atLeastMs && ` at_least=${seconds(job.atLeastMs)}`,
    job.attempts && ` attempts=${job.attempts}`,
    job.retryAfterMs !== undefined && ` retry_after=${seconds(job.retryAfterMs)}`,
    job.isAgain && " again=true",
    job.hasTerminal && " terminal=true",
  ]
    .filter(Boolean)
    .join("");
}

function proofOf({ resource, leaseId }: LeaseProof): string {
  return ` ${encode(resource)} ${leaseId}`;
}

function sessionOf(session: SessionProof | undefined): string {
  return session ? ` session=${session.id} secret=${session.secret}` : "";
}

function ttlOf(ttlMs: number | undefined): string {
  return ttlMs === undefined ? "" : ` ${seconds(ttlMs)}`;
}

/** A number prints with the fewest digits that identify it, so whole milliseconds give three decimals at most. */
function seconds(ms: number): string {
  return String(ms / 1_000);
}

function encode(text: string): string {
  // A replacement with a function is slow even without a match, and most texts have none.
  return /^[\w./:-]*$/.test(text) ? text : text.replace(/[\p{Cc} %=#,]/gu, encodeURIComponent);
}
