// The effect of each event on one lease. It reads no clock and knows no other lease.

import { Entry } from "./schedule.js";
import { type Ending, type LeaseFacts, type Loss, lossAt } from "./state.js";
import type { Timing } from "./timing.js";

/** What an answer says about the time of a lease. */
export interface Term {
  /** The time before the request was sent. */
  readonly sentAt: number;
  readonly remainingMs: number;
  readonly isFinal: boolean;
  /** Only the answer to a renewal has it. */
  readonly queueLength?: number;
}

export interface Granted extends Term {
  readonly timing: Timing;
  /** 0 to 1,000, so that leases that began together aren't renewed together. */
  readonly jitter: number;
  /** See {@link LeaseFacts.isAtLimit}. The first renewal is then due at once. */
  readonly isAtLimit?: boolean;
  /** While this returns true, the deadline is no loss and renewals go on. Only a session without locks may do that. */
  readonly outlivesDeadline?: (() => boolean) | undefined;
}

/** A try without a result: one of so many connections gave no answer, or a server can't decide now. */
interface Failure {
  readonly type: "no_answer" | "refused";
  readonly connections: number;
}

/** The result of one try to renew. */
export type Renewal =
  | ({ readonly type: "renewed" } & Term)
  | { readonly type: "ended"; readonly how: Ending }
  | Failure;

export class Lease {
  readonly key: number;
  readonly timing: Timing;
  /** Another object takes its place when, and only when, a fact changes. */
  facts: LeaseFacts;
  renewAt: number;
  isUnderWay = false;
  /** Its entries in the renewer's schedules. */
  readonly renewal: Entry<Lease> = new Entry<Lease>(this);
  readonly turn: Entry<Lease> = new Entry<Lease>(this);
  readonly #renewEveryMs: number;
  readonly #outlivesDeadline: Granted["outlivesDeadline"];
  #failuresInARow = 0;
  /** Whether the lease has become uncertain by time alone. */
  #isDoubted = false;
  /** Whether it has outlived its deadline. */
  #isOverdue = false;

  constructor(key: number, granted: Granted) {
    const { timing, sentAt, remainingMs, isFinal, jitter, isAtLimit = false } = granted;
    this.key = key;
    this.timing = timing;
    this.#outlivesDeadline = granted.outlivesDeadline;
    this.#renewEveryMs = timing.renewEveryMs - (timing.renewEveryMs * Math.min(jitter, 1_000)) / 10_000;
    const deadline = deadlineOf(granted, timing);
    const doubtAt = Math.min(sentAt + timing.doubtAfterMs, deadline);
    this.facts = { deadline, doubtAt, isFailing: false, isFinal, isAtLimit, lost: undefined };
    // A repeated grant has less than its TTL left, and is renewed sooner.
    this.renewAt = isAtLimit ? sentAt : sentAt + Math.min(this.#renewEveryMs, remainingMs / 3);
  }

  /** When the state changes by time alone. */
  get turnsAt(): number {
    if (this.#isOverdue) return Infinity;
    return this.#isDoubted || this.facts.isFinal ? this.facts.deadline : this.facts.doubtAt;
  }

  timePassed(now: number): void {
    this.#isDoubted = true;
    this.#isOverdue = now >= this.facts.deadline;
    const lost = this.#outlivesDeadline?.() ? undefined : lossAt(this.facts, now);
    this.#note(lost ? { lost } : { isFailing: !this.facts.isFinal });
  }

  /** Notes the result of the try that was under way. */
  told(renewal: Renewal, now: number): void {
    if (renewal.type === "no_answer" || renewal.type === "refused") this.#failed(renewal, now);
    else this.answered(renewal, now);
  }

  /** Notes the answer to any try. */
  answered(renewal: Renewal, now: number): void {
    if (renewal.type === "ended") this.lose(renewal.how);
    if (renewal.type !== "renewed") return;
    // A lost lease stays lost, even if a good answer comes late.
    if (now >= this.facts.deadline && !this.#outlivesDeadline?.()) this.timePassed(now);
    else this.#renewed(renewal);
  }

  /** Ends the pause after a failed renewal. */
  hurry(now: number): void {
    if (this.#failuresInARow > 0) this.renewAt = Math.min(this.renewAt, now);
  }

  lose(lost: Loss): void {
    this.#note({ lost });
  }

  #failed({ type, connections }: Failure, now: number): void {
    const haveAllFailed = ++this.#failuresInARow % Math.max(connections, 1) === 0;
    // After a refusal, asking the other servers at once would only add load.
    this.renewAt = haveAllFailed || type === "refused" ? now + this.timing.retryAfterMs : now;
    if (haveAllFailed) this.#note({ isFailing: !this.facts.isFinal });
  }

  #renewed(term: Term): void {
    // The server never shortens a lease, so the later of two deadlines is right.
    const deadline = Math.max(this.facts.deadline, deadlineOf(term, this.timing));
    const doubtAt = Math.max(this.facts.doubtAt, Math.min(term.sentAt + this.timing.doubtAfterMs, deadline));
    // An answer that doesn't move the deadline may be older than the final one, so it shows no raised limit.
    const isFinal = term.isFinal || (this.facts.isFinal && deadline === this.facts.deadline);
    const facts = { deadline, doubtAt, isFailing: false, isFinal, isAtLimit: false, lost: this.facts.lost };
    // Nearly every renewal moves the deadline, which spares it the comparison of all facts.
    if (deadline === this.facts.deadline) this.#note(facts);
    else this.facts = facts;
    // After a late answer, the next renewal may be due at once, but never earlier than planned.
    this.renewAt = Math.max(this.renewAt, term.sentAt + this.#renewEveryMs);
    this.#failuresInARow = 0;
    this.#isDoubted = this.#isOverdue = false;
  }

  #note(news: Partial<LeaseFacts>): void {
    const names = Object.keys(news) as (keyof LeaseFacts)[];
    if (names.some((name) => news[name] !== this.facts[name])) this.facts = { ...this.facts, ...news };
  }
}

/** Returns until when no other client can get the resource, exclusive. */
export function deadlineOf({ sentAt, remainingMs }: Term, { ttlMs, marginMs }: Timing): number {
  // No lease has more time than its TTL, so a larger number is wrong, and relying on it would be dangerous.
  return sentAt + Math.max(Math.min(remainingMs, ttlMs) - marginMs, 0);
}
