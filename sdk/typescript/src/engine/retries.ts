// Decides how long a request is retried, and builds the final error. It neither sleeps nor sends.

import { type Certainty, KunciError, unreachable } from "../errors.js";
import type { Failed, Passing } from "../links/round.js";
import { detailOf, PAUSE_MS } from "../wire/refusal.js";

const PAUSE_MS_MAX = 1_000;

export class Retries {
  /** Whether the request may have taken effect so far. It never goes back to `not_applied`. */
  certainty: Certainty = "not_applied";
  /** Whether a try may have reached the queue: it was sent, and wasn't refused with `applied=no`. */
  mayBeQueued = false;
  readonly #limitMs: number;
  #refusedSince: number | undefined;
  #aloneSince: number | undefined;
  #lastPassing: Passing | undefined;
  #lastFailure: Failed | undefined;

  constructor(limitMs: number) {
    this.#limitMs = limitMs;
  }

  note(attempt: Failed | Passing): void {
    if (attempt.type === "failed") {
      if (attempt.mayBeSent) this.unanswered();
      // The program can act on the failure of an address that it gave, so a learned one doesn't replace that.
      if (!attempt.isLearned || this.#lastFailure?.isLearned !== false) this.#lastFailure = attempt;
    } else {
      if (attempt.refusal.certainty === "unknown") this.unanswered();
      this.#aloneSince = undefined;
      this.#lastPassing = attempt;
    }
  }

  /** A try was sent, and its outcome isn't known. */
  unanswered(): void {
    this.certainty = "unknown";
    this.mayBeQueued = true;
  }

  /** A try took so long that the request may have waited in the queue. Earlier failures no longer count. */
  waited(): void {
    this.#refusedSince = this.#aloneSince = undefined;
    this.certainty = "unknown";
  }

  /** Returns the pause after a temporary error, or throws when the retry timeout is over. */
  pauseAfter({ afterMs }: Passing, now: number): number {
    this.#refusedSince ??= now;
    const refusedMs = now - this.#refusedSince;
    // The pause grows with the outage, so that a thousand clients don't disturb an election.
    const pauseMs = Math.max(afterMs, Math.min(refusedMs / 4, PAUSE_MS_MAX));
    if (refusedMs + pauseMs >= this.#limitMs) throw this.error();
    return pauseMs;
  }

  /** Every connection has failed. Throws unless another pause fits into `outageMs`. */
  outlast(outageMs: number, now: number): void {
    this.#aloneSince ??= now;
    if (now - this.#aloneSince + PAUSE_MS >= outageMs) throw this.#unreachable(this.certainty);
  }

  /** Returns the error for when the time is up. */
  error(certainty: Certainty = this.certainty): KunciError {
    if (!this.#lastPassing) return this.#unreachable(certainty);
    return unavailable(this.#lastPassing, this.#limitMs, certainty);
  }

  #unreachable(certainty: Certainty): KunciError {
    return unreachable(this.#lastFailure?.why ?? "no answer has come", certainty);
  }
}

export function unavailable({ refusal, afterMs }: Passing, limitMs: number, certainty: Certainty): KunciError {
  const message = `no decision within ${limitMs} ms: ${detailOf(refusal)}`;
  return new KunciError(message, {
    kind: "unavailable",
    code: refusal.code,
    certainty,
    retry: "after",
    retryAfterMs: afterMs,
  });
}
