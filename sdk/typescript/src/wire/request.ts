// Requests, and their lines. `docs/wire.txt` has the rules.

import { invalid } from "../errors.js";
import type { Permits } from "../options.js";
import { LINE_BYTES_MAX } from "./lines.js";

/** The version of the native protocol that this client speaks. */
const VERSION = 2;

/** How long to queue: not at all, or for so many milliseconds, which may be `Infinity`. */
export type Wait = "try" | number;

/** How a lock is held that isn't exclusive. */
export type Mode = "shared" | Permits;

export interface AcquireRequest {
  readonly op: "A";
  readonly resource: string;
  readonly owner: string;
  readonly requestId: string;
  readonly ttlMs: number;
  readonly wait: Wait;
  readonly lockDelayMs: number;
  readonly mode?: Mode | undefined;
  /** The other resources of a request for several. */
  readonly also?: readonly string[] | undefined;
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

/** Acquire, renew (`N`), release (`R`), transfer (`X`), cancel (`C`) or status (`Q`). Repeating any of them is safe. */
export type LockRequest =
  | AcquireRequest
  | (LeaseProof & { readonly op: "N"; readonly ttlMs?: number })
  | (LeaseProof & { readonly op: "R"; readonly closeMs: number })
  | (LeaseProof & Recipient & { readonly op: "X"; readonly requestId: string })
  | { readonly op: "C"; readonly resource: string; readonly owner: string; readonly requestId: string }
  | { readonly op: "Q"; readonly resource: string };

/** A request about a lock, a hello (`H`) or a ping (`P`). */
export type Request =
  | LockRequest
  | { readonly op: "H"; readonly accessToken: string | undefined }
  | { readonly op: "P" };

export function formatRequest(request: Request, tag: number): string {
  return `${request.op}${fieldsOf(request)} #${tag}\n`;
}

/** Throws unless a node would read the line. Only the names of several resources can make it too long. */
export function checkLength(request: AcquireRequest): void {
  const bytes = Buffer.byteLength(formatRequest(request, Number.MAX_SAFE_INTEGER).trimEnd());
  if (bytes <= LINE_BYTES_MAX) return;
  throw invalid(`the names make a request of ${bytes} bytes, and ${LINE_BYTES_MAX} fit: use fewer or shorter names`);
}

function fieldsOf(request: Request): string {
  switch (request.op) {
    case "A": {
      const { resource, ttlMs, wait, requestId, owner, lockDelayMs } = request;
      const waitField = wait === "try" ? wait : seconds(wait === Infinity ? 0 : wait);
      const delay = lockDelayMs > 0 ? ` delay=${seconds(lockDelayMs)}` : "";
      const named = `req=${encode(requestId)} owner=${encode(owner)}${delay}${kindOf(request)}`;
      return ` ${encode(resource)} ${seconds(ttlMs)} ${waitField} ${named}`;
    }
    case "N":
      return `${proofOf(request)}${ttlOf(request.ttlMs)}`;
    case "R":
      return request.closeMs > 0 ? `${proofOf(request)} close=${seconds(request.closeMs)}` : proofOf(request);
    case "X": {
      const caller = request.caller === undefined ? "" : ` caller=${encode(request.caller)}`;
      const named = `owner=${encode(request.owner)}${caller} req=${encode(request.requestId)}`;
      return `${proofOf(request)}${ttlOf(request.ttlMs)} ${named}`;
    }
    case "C":
      return ` ${encode(request.resource)} ${encode(request.requestId)} owner=${encode(request.owner)}`;
    case "Q":
      return ` ${encode(request.resource)}`;
    case "H":
      return request.accessToken === undefined ? ` ${VERSION}` : ` ${VERSION} token=${encode(request.accessToken)}`;
    case "P":
      return "";
  }
}

function kindOf({ mode, also }: AcquireRequest): string {
  if (also) return ` also=${also.map(encode).join(",")}`;
  if (!mode) return "";
  return mode === "shared" ? " mode=shared" : ` permits=${mode.count}/${mode.of}`;
}

function proofOf({ resource, leaseId }: LeaseProof): string {
  return ` ${encode(resource)} ${leaseId}`;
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
