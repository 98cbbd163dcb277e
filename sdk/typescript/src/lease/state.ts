// Computes the state of a lock, and the reason for a loss, from the facts of its lease and the time.

/**
 * Whether a lock is held.
 *
 * - `held`: no other client can have been granted a conflicting lock.
 * - `uncertain`: it is still held, but renewals are failing. Start no new work.
 * - `lost`: it isn't held any more, and never will be again. A released lock has this state too.
 */
export type LockState = "held" | "uncertain" | "lost";

/**
 * How a lease ended on the server: its holder `released` it, it `expired`, an operator `forced` its end, it was
 * `abandoned` because its grant reached no client in time, it was `transferred`, or it is `unknown` to the server.
 */
export type Ending = "released" | "expired" | "forced" | "abandoned" | "transferred" | "unknown";

/**
 * Why a lock was lost: an {@link Ending}, or one of the client's own reasons.
 *
 * - `deadline`: no renewal was answered in time.
 * - `hold_limit`: the policy's maximum hold time is reached, as the last renewal had said.
 * - `client_gone`: the client's worker thread has died, or its test server was closed.
 * - `fenced`: a database has admitted a newer token. Only the error of {@link fence} has this reason.
 */
export type Loss = Ending | "deadline" | "hold_limit" | "client_gone" | "fenced";

export const ENDINGS: readonly Ending[] = ["released", "expired", "forced", "abandoned", "transferred", "unknown"];

/** All facts about one lease. Times are readings of the client's clock. */
export interface LeaseFacts {
  /** When it counts as lost. */
  readonly deadline: number;
  /** When it becomes uncertain by time alone, unless it is final. */
  readonly doubtAt: number;
  readonly isFailing: boolean;
  /** Whether no renewal extends it any more, unless the hold limit is raised. */
  readonly isFinal: boolean;
  /** Whether the deadline is the hold limit of a grant in a session, which a renewal may still raise. */
  readonly isAtLimit?: boolean;
  readonly lost: Loss | undefined;
}

export function isEnding(word: string | undefined): word is Ending {
  return ENDINGS.some((ending) => ending === word);
}

export function lossAt(facts: LeaseFacts, now: number): Loss | undefined {
  if (facts.lost || now < facts.deadline) return facts.lost;
  return facts.isFinal || facts.isAtLimit ? "hold_limit" : "deadline";
}

export function stateAt(facts: LeaseFacts, now: number): LockState {
  if (lossAt(facts, now)) return "lost";
  return facts.isFailing || (!facts.isFinal && now >= facts.doubtAt) ? "uncertain" : "held";
}

export function remainingAt(facts: LeaseFacts, now: number): number {
  return lossAt(facts, now) ? 0 : facts.deadline - now;
}
