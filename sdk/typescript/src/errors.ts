// The library's errors. Each says whether the request took effect, and whether to try again.

import { inspect } from "node:util";
import type { Loss } from "./lease/state.js";

/**
 * What went wrong.
 *
 * - `invalid`: a name, a time, an address or a file can't be used, or the cluster's policy forbids a value.
 * - `held`, `lock_delay`, `resource_closed`, `waiters_ahead`: the resource isn't free. `tryAcquire` returns `null`
 *   in place of these.
 * - `done`: a job is done. Only {@link Hooks.onAcquire} gets this error, because {@link lockedJob} skips such a job.
 * - `attempts_used`: all attempts of a job's period have failed.
 * - `other_schedule`: a job has just succeeded by another schedule. Two jobs share a name, or the schedule is being
 *   changed.
 * - `unrecorded`: a job has succeeded, but the cluster may not know that, so the job may run again.
 * - `timed_out`: the wait was over before the resource was free.
 * - `cancelled`: the request, or an earlier one with its id, was cancelled.
 * - `lease_ended`: the lease ended before the caller got the lock.
 * - `uncertain`: the lock is still held, but its renewals are failing.
 * - `lost`: the lock isn't held any more. The error is a {@link LockLostError}.
 * - `unreachable`: every connection has failed.
 * - `unavailable`: servers were reached, but stayed unavailable until the retry timeout
 *   ({@link ClientOptions.retryTimeoutMs}) ended.
 * - `refused`: a server refused for another reason, which {@link KunciError.code} names. The code `best_effort` is
 *   the client's own: see {@link ClientOptions.bestEffort}.
 * - `closed`: the client is closed.
 */
export type ErrorKind =
  | "invalid"
  | "held"
  | "lock_delay"
  | "resource_closed"
  | "waiters_ahead"
  | "done"
  | "attempts_used"
  | "other_schedule"
  | "unrecorded"
  | "timed_out"
  | "cancelled"
  | "lease_ended"
  | "uncertain"
  | "lost"
  | "unreachable"
  | "unavailable"
  | "refused"
  | "closed";

/**
 * Whether a failed request took effect. `not_applied`: it didn't, and it won't. `unknown`: it may have, or
 * still may; the client undoes such an acquire in the background, and if that fails, the lease expires.
 */
export type Certainty = "not_applied" | "unknown";

/** Whether to try again: `never`, `anytime`, or `after` {@link KunciError.retryAfterMs}. */
export type Retry = "never" | "anytime" | "after";

/** The fields from which a {@link KunciError} is made. */
export type ErrorFields = Pick<KunciError, "kind" | "certainty" | "retry"> &
  Partial<Pick<KunciError, "retryAfterMs" | "code" | "resource">>;

/** An error of a request or of a lock. It never contains a lease id or an access token. */
export class KunciError extends Error {
  static {
    KunciError.prototype.name = "KunciError";
  }

  /** What went wrong. */
  readonly kind: ErrorKind;
  /** Whether the request may have taken effect despite the error. */
  readonly certainty: Certainty;
  /** Whether to try again. The client's own retries are already used up. */
  readonly retry: Retry;
  /** How long to pause before the next try, in milliseconds, when {@link retry} is `after`. */
  readonly retryAfterMs: number | undefined;
  /** The server's code, such as `forbidden`, when a server refused. `docs/errors.md` lists the codes. */
  readonly code: string | undefined;
  /** The resource of the lock, when {@link kind} is `uncertain`, `lost` or `unrecorded`. */
  readonly resource: string | undefined;

  /** Makes an error, as a test double of the client may need to. */
  constructor(message: string, fields: ErrorFields, options?: { cause: unknown }) {
    super(message, options);
    this.kind = fields.kind;
    this.certainty = fields.certainty;
    this.retry = fields.retry;
    this.retryAfterMs = fields.retryAfterMs;
    this.code = fields.code;
    this.resource = fields.resource;
  }

  /**
   * Whether a try found the resource held, in a lock-delay, closed by an operator, or waited for. For a
   * {@link lockedJob} it is also true when the wait as a standby is over, or the period has no attempt left. The work
   * may not be done, so try again later.
   */
  get isBusy(): boolean {
    return BUSY_KINDS.includes(this.kind);
  }
}

const BUSY_KINDS: readonly ErrorKind[] = ["held", "lock_delay", "resource_closed", "waiters_ahead", "attempts_used"];

export function isNotFree(error: unknown): boolean {
  return hasKind(error, ...BUSY_KINDS);
}

/** The error of a lock that isn't held any more. Another client may hold the resource. */
export class LockLostError extends KunciError {
  static {
    LockLostError.prototype.name = "LockLostError";
  }

  /** The resource of the lock. */
  declare readonly resource: string;
  /** Why the lock was lost. It is `fenced` when a {@link fence} refused the token, and `cause` is then that error. */
  readonly reason: Loss;

  /** Makes the error, as a test double of a lock may need to. */
  constructor(resource: string, reason: Loss, certainty: Certainty, options?: { cause: unknown }) {
    const why = options ? messageOf(options.cause) : LOSS_IN_WORDS[reason];
    super(`the lock on ${resource} is lost: ${why}`, { kind: "lost", certainty, retry: "never", resource }, options);
    this.reason = reason;
  }
}

const LOSS_IN_WORDS: Record<Loss, string> = {
  deadline: "no renewal was answered before its deadline",
  hold_limit: "the policy's limit on holding it is reached",
  client_gone: "the client that renewed it is gone",
  fenced: "a fence has admitted a newer token",
  released: "it was released",
  expired: "it has expired",
  forced: "an operator ended it",
  abandoned: "it was ended because its grant reached no client in time",
  transferred: "it was transferred",
  unknown: "the server doesn't know it",
};

export function invalid(message: string): KunciError {
  return new KunciError(message, { kind: "invalid", certainty: "not_applied", retry: "never" });
}

export function closed(certainty: Certainty, why = "the client is closed"): KunciError {
  return new KunciError(`${why}: connect again`, { kind: "closed", certainty, retry: "never" });
}

export function timedOut(certainty: Certainty = "not_applied"): KunciError {
  const message = "the wait is over; ask with a longer wait";
  return new KunciError(message, { kind: "timed_out", certainty, retry: "anytime" });
}

export function leaseEnded(how: Loss): KunciError {
  const message = `the lease ended before it could be handed out: ${LOSS_IN_WORDS[how]}`;
  return new KunciError(message, { kind: "lease_ended", certainty: "not_applied", retry: "anytime" });
}

export function uncertain(resource: string, remainingMs: number): KunciError {
  const message = `no renewal of the lock on ${resource} gets through, with ${remainingMs} ms left: start no new work`;
  return new KunciError(message, { kind: "uncertain", certainty: "not_applied", retry: "anytime", resource });
}

/** The call isn't to be repeated, because that would run the job again. */
export function unrecorded(resource: string, cause: unknown): KunciError {
  const message = `the job ${resource} has succeeded, but that isn't recorded, so it may run again: ${messageOf(cause)}`;
  const code = cause instanceof KunciError ? cause.code : undefined;
  const fields = { kind: "unrecorded", certainty: "unknown", retry: "never", code, resource } as const;
  return new KunciError(message, fields, cause instanceof Error ? { cause } : undefined);
}

export function unreachable(why: string, certainty: Certainty): KunciError {
  const message = `no server can be reached: ${why}`;
  return new KunciError(message, { kind: "unreachable", certainty, retry: "after", retryAfterMs: 1_000 });
}

export function bestEffort(certainty: Certainty): KunciError {
  const message =
    "this cluster serves without a quorum, so a lock may get two holders when a node dies or the network splits; " +
    "if the lock only saves work, or a fence protects the data, set bestEffort: true";
  return new KunciError(message, { kind: "refused", code: "best_effort", certainty, retry: "never" });
}

/** The error for an answer that doesn't fit its request, whose outcome is then unknown. */
export function wrongAnswer(): KunciError {
  const message = "the server's answer doesn't match the request; check that the versions are compatible";
  return new KunciError(message, { kind: "refused", code: "outcome_unknown", certainty: "unknown", retry: "anytime" });
}

export function hasKind(error: unknown, ...kinds: ErrorKind[]): error is KunciError {
  return error instanceof KunciError && kinds.includes(error.kind);
}

export function messageOf(error: unknown): string {
  if (error instanceof Error) return error.message;
  // `String` throws for an object without a prototype, and shows nothing of a plain one.
  return typeof error === "object" ? inspect(error) : String(error);
}

/** Reports a fault that no caller waits for. */
export function warn(message: string): void {
  process.emitWarning(message, "KunciWarning");
}
