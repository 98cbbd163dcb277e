// Classifies a server's error: whether it is temporary, whether the lease ended, and its kind. See `docs/errors.md`.

import { type Certainty, type ErrorKind, KunciError } from "../errors.js";
import { type Ending, isEnding } from "../lease/state.js";
import type { HeldStatus } from "../status.js";

/** The pause between two tries when the server names no shorter one. */
export const PAUSE_MS = 200;

/** The names of a namespace are spread over this many slots. */
export const SLOT_COUNT = 1_024;

export interface Slots {
  readonly first: number;
  readonly last: number;
}

/** The cell that owns a name, and with it these slots of its namespace. */
export interface Redirect {
  /** A restored cell has its old name and a new cluster id. */
  readonly name: string | undefined;
  readonly cluster: string;
  readonly slots: Slots;
  readonly members: readonly string[];
}

export interface Refusal {
  readonly type: "refused";
  readonly code: string;
  readonly certainty: Certainty;
  readonly detail: string;
  readonly reason?: string | undefined;
  /** When to ask again. */
  readonly retryMs?: number | undefined;
  /** Whether a request was cancelled before this try of it arrived. */
  readonly isRepeated?: boolean;
  readonly redirect?: Redirect | undefined;
  /** The lease for which a try was refused. */
  readonly current?: Pick<HeldStatus, "holder" | "token" | "remainingMs" | "queueLength">;
}

/** What a link answers by itself, in place of sending an acquire to a cluster without a quorum. */
export const BEST_EFFORT: Refusal = { type: "refused", code: "best_effort", certainty: "not_applied", detail: "" };

const CODES: readonly (readonly [ErrorKind, string])[] = [
  ["invalid", "invalid out_of_policy"],
  ["held", "held"],
  ["lock_delay", "lock_delay"],
  ["resource_closed", "closed"],
  ["waiters_ahead", "waiters_ahead"],
  ["done", "done"],
  ["attempts_used", "attempts_used"],
  ["other_schedule", "other_schedule"],
  ["timed_out", "timed_out"],
  ["cancelled", "cancelled"],
  // A refused renewal or release has its reason in place of the code.
  [
    "lease_ended",
    "lease_ended released expired forced abandoned transferred not_holder unknown_lease proof_not_allowed",
  ],
  ["unavailable", "no_leader no_quorum overloaded storage_low peer_unreachable not_enabled superseded"],
  ["refused", "tls_required unauthenticated forbidden other_mode request_id_reused over_limit rate_limited"],
];

const KINDS = new Map(CODES.flatMap(([kind, codes]) => codes.split(" ").map((code) => [code, kind])));

/** The reasons which say that a session is over, and what that means for its leases. */
const SESSION_ENDINGS = new Map<string | undefined, Ending>([
  ["session_expired", "expired"],
  ["session_exited", "expired"],
  ["session_forced", "forced"],
  ["session_released", "released"],
  ["unknown_session", "unknown"],
  ["wrong_secret", "unknown"],
]);

/** Any other code decides if nothing was applied. Otherwise the request is repeated to find out. */
function kindOf({ code, certainty }: Refusal): ErrorKind {
  return KINDS.get(code) ?? (certainty === "unknown" ? "unavailable" : "refused");
}

/** Returns the pause after a refusal that passes, or nothing for one that decides. */
export function pauseOf(refusal: Refusal): number | undefined {
  return kindOf(refusal) === "unavailable" ? Math.min(refusal.retryMs ?? PAUSE_MS, PAUSE_MS) : undefined;
}

/** Returns whether the name is on its way to another cell. */
export function isMoving({ code, reason }: Refusal): boolean {
  return code === "not_ready" && reason === "moving";
}

/** Returns how a lease ended, when the refusal says that it has. */
export function endingOf(refusal: Refusal): Ending | undefined {
  if (kindOf(refusal) !== "lease_ended") return undefined;
  return endingNamed(refusal.code === "lease_ended" ? refusal.reason : refusal.code);
}

export function endingNamed(word: string | undefined): Ending {
  return isEnding(word) ? word : (SESSION_ENDINGS.get(word) ?? "unknown");
}

/** Returns how the leases of a session ended, when the refusal says that the session is over. */
export function sessionEndingOf({ reason }: Refusal): Ending | undefined {
  return SESSION_ENDINGS.get(reason);
}

export function detailOf({ code, detail }: Refusal): string {
  if (code === "tls_required") return "the node speaks TLS; name its cluster's authority with the option ca";
  return detail || code;
}

export function errorOf(refusal: Refusal): KunciError {
  const { code, certainty, retryMs } = refusal;
  const kind = kindOf(refusal);
  if (kind === "held" || kind === "timed_out" || kind === "cancelled" || kind === "lease_ended") {
    return new KunciError(detailOf(refusal), { kind, code, certainty, retry: "anytime" });
  }
  const withoutTime = kind === "resource_closed" || kind === "waiters_ahead" ? "anytime" : "never";
  const retry = retryMs === undefined ? withoutTime : "after";
  return new KunciError(`${code}: ${detailOf(refusal)}`, { kind, code, certainty, retry, retryAfterMs: retryMs });
}
