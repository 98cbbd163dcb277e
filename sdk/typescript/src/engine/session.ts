// One session: what its keeps mean for its leases, and when it ends. The keeper schedules the keeps.

import { Cancellation } from "../cancellation.js";
import { timedOut } from "../errors.js";
import { deadlineOf, type Renewal, type Term } from "../lease/lease.js";
import { type LeaseFacts, type Loss, lossAt, stateAt } from "../lease/state.js";
import type { Timing } from "../lease/timing.js";
import type { Links } from "../links/links.js";
import { type Attempt, Round } from "../links/round.js";
import { TimeLimit, Timer } from "../timers.js";
import type { SessionGrant } from "../wire/answer.js";
import type { LeaderRequest, SessionProof } from "../wire/request.js";
import { cleanUp, releaseOf } from "./clean-up.js";
import type { SessionFacts } from "./engine.js";
import type { HeldLease } from "./held-lease.js";
import { type Keeper, type Renewable, renewalOf } from "./keeper.js";
import { listTokens } from "./list-tokens.js";

/** How long the end of a session is waited for. Without it the session expires. */
const END_WITHIN_MS = 1_000;

/** What a begin or a keep says about the time of a session. */
export interface SessionTerm extends Term {
  readonly ageMs: number;
}

interface Begun {
  readonly proof: SessionProof;
  readonly timing: Timing;
  readonly term: SessionTerm;
}

interface Member {
  readonly lease: HeldLease;
  readonly endAgeMs: number;
  /** The session's count of lost leases at which this one was last known to be current. */
  lostCount: number;
}

export class Session implements Renewable, SessionFacts {
  readonly key: number;
  readonly proof: SessionProof;
  readonly timing: Timing;
  readonly renewal: LeaderRequest;
  facts: LeaseFacts;
  onChange?: () => void;
  readonly #keeper: Keeper;
  readonly #links: Links;
  readonly #onOver: () => void;
  readonly #members = new Map<HeldLease, Member>();
  /** The begin or keep from which the deadline is counted. */
  #term: SessionTerm;
  /** The acquires that may have a request in it, or whose grant is being confirmed. */
  readonly #acquires = new Set<object>();
  /** How many locks are lost, although the server may still have their leases. */
  #unreleasedCount = 0;
  #mustExpire = false;
  #usedAt: number;

  constructor(keeper: Keeper, { proof, timing, term }: Begun, onOver: () => void) {
    this.key = keeper.newKey();
    this.proof = proof;
    this.timing = timing;
    this.renewal = { op: "K", session: proof };
    this.#keeper = keeper;
    this.#links = keeper.links;
    this.#onOver = onOver;
    this.#term = term;
    this.#usedAt = this.#now;
    this.facts = keeper.keep(this, term);
  }

  /** Cluster time stands still in an outage, so waiters keep their places. But a lost lock has to expire. */
  readonly outlivesDeadline = (): boolean =>
    this.#acquires.size > 0 && this.#members.size === 0 && this.#unreleasedCount === 0;

  /** Why the session is over, if it is. It is computed from the clock. */
  get loss(): Loss | undefined {
    return this.outlivesDeadline() ? this.facts.lost : lossAt(this.facts, this.#now);
  }

  /** Whether it is kept beyond its deadline. It takes no lease until a keep has set a new one. */
  get isOverdue(): boolean {
    return this.#now >= this.facts.deadline && !this.loss;
  }

  get isUnused(): boolean {
    return this.#members.size === 0 && this.#acquires.size === 0;
  }

  /** Keeps the session until the acquire leaves it. */
  enter(acquire: object): void {
    this.#recordLoss();
    this.#acquires.add(acquire);
  }

  leave(acquire: object): void {
    if (this.#acquires.delete(acquire)) this.#usedAt = this.#now;
    this.#recordLoss();
  }

  add(lease: HeldLease, { lostCount, endAgeMs }: SessionGrant): void {
    this.#members.set(lease, { lease, lostCount, endAgeMs });
    const leftMs = endAgeMs - this.#term.ageMs;
    if (leftMs < this.#term.remainingMs && !this.loss) lease.renewSingly({ ...this.#term, remainingMs: leftMs });
  }

  remove(lease: HeldLease): void {
    const { loss } = this;
    this.#members.delete(lease);
    // A session that has reached its deadline with a lock stays lost, even if waiters remain.
    if (loss) this.lose(loss);
    if (this.#members.size === 0) this.#usedAt = this.#now;
  }

  /**
   * A lease that was renewed singly is lost. A renewal without an answer may have raised its limit, and the keeps would
   * then hold it for nobody. So it is released once an expiry would have passed the lock on.
   */
  releaseLater({ names, lockDelayMs }: HeldLease): void {
    // The lock's work may still run. An end would release its lease and skip the lock-delay.
    this.forbidEnd();
    if (this.loss) return;
    this.#unreleasedCount++;
    new Timer(this.timing.ttlMs + lockDelayMs, async () => {
      await cleanUp(releaseOf(names), this, this.#links);
      if (!this.loss) this.#unreleasedCount--;
    });
  }

  /** Stops the keeps, and loses all leases. No end is sent, because work under them may still run. */
  lose(how: Loss): void {
    this.#keeper.lose(this.key, how);
  }

  /** Lets the session expire when it isn't needed any more. */
  forbidEnd(): void {
    this.#mustExpire = true;
  }

  /** Ends a session that is unused. It tries once, and never rejects. */
  async end(withinMs: number = END_WITHIN_MS): Promise<void> {
    if (this.loss) return;
    this.lose("released");
    if (this.#mustExpire) return;
    const round = new Round(this.#links, { op: "F", session: this.proof }, Infinity);
    const cancellation = new Cancellation();
    const limit = new TimeLimit(Math.min(withinMs, END_WITHIN_MS), () => cancellation.cancel(timedOut()));
    await Promise.allSettled([round.attempt(cancellation)]);
    limit.clear();
    round.end();
  }

  endIfIdle(): boolean {
    const isIdle = this.isUnused && this.#now - this.#usedAt >= this.timing.ttlMs;
    if (isIdle) void this.#keeper.renewals.add(this.end());
    return isIdle;
  }

  /** A keep extends only the leases that still exist, so the others are found before it counts. */
  async read(attempt: Attempt): Promise<Renewal> {
    if (attempt.type !== "decided" || attempt.outcome.type !== "kept") return renewalOf(attempt, this.#links.count);
    const { remainingMs, ageMs, lostCount } = attempt.outcome;
    const doubted: Member[] = [];
    for (const member of this.#members.values()) if (member.lostCount !== lostCount) doubted.push(member);
    if (doubted.length > 0) {
      const tokens = await listTokens(this, this.#links);
      if (!(tokens instanceof Set)) return renewalOf(tokens, this.#links.count);
      for (const member of doubted) {
        if (tokens.has(member.lease.names.token)) member.lostCount = lostCount;
        else if (this.#members.has(member.lease)) this.#loseLease(member.lease, "unknown", this.#now);
      }
    }
    const term = { sentAt: attempt.sentAt, remainingMs, ageMs, isFinal: false };
    if (!this.loss && this.#isLater(term, this.#term)) this.#advanceTo(term);
    return { type: "renewed", ...term };
  }

  note(facts: LeaseFacts): void {
    const before = this.facts;
    this.facts = facts;
    this.onChange?.();
    const now = this.#now;
    if (facts.lost) {
      this.#onOver();
      for (const lease of this.#members.keys()) this.#loseLease(lease, facts.lost, now);
    } else if (stateAt(before, now) !== "held" || stateAt(facts, now) !== "held") {
      // The usual keep changes no state, and so costs no call for each lease.
      for (const lease of this.#members.keys()) lease.onChange?.();
    }
  }

  get #now(): number {
    return this.#links.clock.now();
  }

  /** Makes a loss by the clock permanent, so that no later acquire undoes it. */
  #recordLoss(): void {
    const { loss } = this;
    if (loss) this.lose(loss);
  }

  /** The leases whose hold limit comes before the end of the new term are renewed singly from now on. */
  #advanceTo(term: SessionTerm): void {
    for (const { lease, endAgeMs } of this.#members.values()) {
      if (endAgeMs - term.ageMs >= term.remainingMs || !lease.follows) continue;
      const last = { ...term, remainingMs: endAgeMs - term.ageMs };
      // As after any renewal, the later of two deadlines is right.
      lease.renewSingly(this.#isLater(last, this.#term) ? last : this.#term);
    }
    this.#term = term;
  }

  #isLater(one: Term, other: Term): boolean {
    return deadlineOf(one, this.timing) >= deadlineOf(other, this.timing);
  }

  /** A final lease may have reached its hold limit first. */
  #loseLease(lease: HeldLease, how: Loss, now: number): void {
    lease.lose(lossAt(lease.facts, now) ?? how);
  }
}
