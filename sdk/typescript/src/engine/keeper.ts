// Gives the renewer a clock and a network: one timer and the renewals for all leases of a client.

import { clearTimeout } from "node:timers";
import type { Renewal, Term } from "../lease/lease.js";
import { Renewer } from "../lease/renewer.js";
import type { LeaseFacts } from "../lease/state.js";
import type { Timing } from "../lease/timing.js";
import type { Links } from "../links/links.js";
import { type Attempt, Round } from "../links/round.js";
import { Tasks } from "../tasks.js";
import { startTimer } from "../timers.js";
import type { GrantNames, LeaseEnded } from "../wire/answer.js";
import { endingOf } from "../wire/refusal.js";
import { type KeptLease, type LockSpec, resourcesOf } from "./engine.js";

/** Timers stand still during a suspend, so the clock is read this often while a lock is held. */
const TICK_MS = 250;

interface Kept extends KeptLease {
  facts: LeaseFacts;
  queueLength: number;
  readonly timing: Timing;
  /** All renewals of the lease, from the first one on. */
  round?: Round;
}

export class Keeper {
  readonly renewals = new Tasks();
  readonly #links: Links;
  readonly #renewer = new Renewer();
  readonly #kept = new Map<number, Kept>();
  #lastKey = 0;
  #timer: NodeJS.Timeout | undefined;
  #ringsAt = Infinity;

  constructor(links: Links) {
    this.#links = links;
  }

  keep({ resource, also, owner, timing }: LockSpec, { leaseId, token, epoch }: GrantNames, term: Term): KeptLease {
    const key = ++this.#lastKey;
    const { sentAt, remainingMs, isFinal, queueLength = 0 } = term;
    const facts = this.#renewer.keep(key, { sentAt, remainingMs, isFinal, timing, jitter: Math.random() * 1_000 });
    const names = { key, resource, also, owner, leaseId, token, epoch, ttlMs: timing.ttlMs };
    const kept = { names, facts, queueLength, timing };
    this.#kept.set(key, kept);
    this.#setTimer();
    return kept;
  }

  /** No renewal of the lease is sent after this. */
  forget(key: number): void {
    this.#renewer.forget(key);
    this.#kept.get(key)?.round?.end();
    this.#kept.delete(key);
  }

  /** Notes the leases that servers have reported as ended. */
  ended(reports: readonly LeaseEnded[]): void {
    const byToken = new Map(reports.map((report) => [report.token, report]));
    for (const [key, { names }] of this.#kept) {
      const report = byToken.get(names.token);
      if (!report || !resourcesOf(names).includes(report.resource)) continue;
      this.#publish(key, this.#renewer.ended(key, report.how));
    }
  }

  /** Sends the renewals that are due, and publishes what time has changed. */
  look(): void {
    clearTimeout(this.#timer);
    this.#ringsAt = Infinity;
    const { renew, changed } = this.#renewer.due(this.#links.clock.now());
    for (const key of renew) void this.renewals.add(this.#renew(key));
    for (const [key, facts] of changed) this.#publish(key, facts);
    this.#setTimer();
  }

  stop(): void {
    for (const [key, facts] of this.#renewer.giveUp()) this.#publish(key, facts);
    clearTimeout(this.#timer);
  }

  async #renew(key: number): Promise<void> {
    const kept = this.#kept.get(key);
    if (!kept) return;
    kept.round ??= this.#roundOf(kept);
    kept.round.beginAnew();
    const renewal = renewalOf(await kept.round.attempt(), this.#links.count);
    this.#noteQueue(key, renewal);
    this.#publish(key, this.#renewer.told(key, renewal, this.#links.clock.now()));
  }

  #roundOf({ names: { key, resource, leaseId }, timing }: Kept): Round {
    const round = new Round(this.#links, { op: "N", resource, leaseId }, timing.answerWithinMs);
    round.onLate = (decided) => {
      const renewal = renewalOf(decided, this.#links.count);
      this.#noteQueue(key, renewal);
      this.#publish(key, this.#renewer.toldLate(key, renewal, this.#links.clock.now()));
    };
    return round;
  }

  #noteQueue(key: number, renewal: Renewal): void {
    const kept = this.#kept.get(key);
    if (!kept || renewal.type !== "renewed" || renewal.queueLength === kept.queueLength) return;
    kept.queueLength = renewal.queueLength ?? 0;
    kept.onChange?.();
  }

  #publish(key: number, facts: LeaseFacts | undefined): void {
    const kept = this.#kept.get(key);
    if (kept && facts) {
      kept.facts = facts;
      if (facts.lost) this.forget(key);
      kept.onChange?.();
    }
    this.#setTimer();
  }

  /** The timer is only ever moved to an earlier time, so a lock that is held briefly doesn't touch it. */
  #setTimer(): void {
    const { wakeAt } = this.#renewer;
    if (wakeAt >= this.#ringsAt) return;
    const now = this.#links.clock.now();
    clearTimeout(this.#timer);
    this.#ringsAt = Math.min(wakeAt, now + TICK_MS);
    this.#timer = startTimer(this.#ringsAt - now, () => this.look());
  }
}

/** Returns what a try to renew means for its lease. */
export function renewalOf(attempt: Attempt, connections: number): Renewal {
  if (attempt.type !== "decided") return { type: attempt.type === "passing" ? "refused" : "no_answer", connections };
  const { outcome, sentAt } = attempt;
  if (outcome.type === "renewed") return { ...outcome, sentAt };
  const how = outcome.type === "refused" ? endingOf(outcome) : undefined;
  return how ? { type: "ended", how } : { type: "refused", connections };
}
