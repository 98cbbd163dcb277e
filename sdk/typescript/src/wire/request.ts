// Requests, and their lines. `docs/wire.txt` has the rules.

/** The version of the native protocol that this client speaks. */
const VERSION = 2;

/** How long to queue: not at all, or for so many milliseconds, which may be `Infinity`. */
export type Wait = "try" | number;

export interface AcquireRequest {
  readonly op: "A";
  readonly resource: string;
  readonly owner: string;
  readonly requestId: string;
  readonly ttlMs: number;
  readonly wait: Wait;
  readonly lockDelayMs: number;
}

/** Acquire, renew (`N`), release (`R`), cancel (`C`) or status (`Q`). Repeating any of them is safe. */
export type LockRequest =
  | AcquireRequest
  | { readonly op: "N" | "R"; readonly resource: string; readonly leaseId: string }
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

function fieldsOf(request: Request): string {
  switch (request.op) {
    case "A": {
      const { resource, ttlMs, wait, requestId, owner, lockDelayMs } = request;
      const waitField = wait === "try" ? wait : seconds(wait === Infinity ? 0 : wait);
      const delay = lockDelayMs > 0 ? ` delay=${seconds(lockDelayMs)}` : "";
      const named = `req=${encode(requestId)} owner=${encode(owner)}${delay}`;
      return ` ${encode(resource)} ${seconds(ttlMs)} ${waitField} ${named}`;
    }
    case "N":
    case "R":
      return ` ${encode(request.resource)} ${request.leaseId}`;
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

/** A number prints with the fewest digits that identify it, so whole milliseconds give three decimals at most. */
function seconds(ms: number): string {
  return String(ms / 1_000);
}

function encode(text: string): string {
  return text.replace(/[\p{Cc} %=#,]/gu, encodeURIComponent);
}
