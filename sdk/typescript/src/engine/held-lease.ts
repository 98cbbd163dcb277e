// One lease of a client. It is renewed by itself, or it has the facts of its session.

import { warn } from "../errors.js";
import type { Renewal, Term } from "../lease/lease.js";
import type { LeaseFacts, Loss } from "../lease/state.js";
import type { Timing } from "../lease/timing.js";
import type { Attempt } from "../links/round.js";
import type { LeaderRequest } from "../wire/request.js";
import type { KeptLease, LeaseNames, LockSpec } from "./engine.js";
import { type Keeper, type Renewable, renewalOf } from "./keeper.js";
import type { Session } from "./session.js";

export interface LeaseContext {
  readonly keeper: Keeper;
  /** Stops renewing a lease. */
  remove(key: number): void;
  /** Lets a lease expire whose deadline has passed. */
  forget(key: number): void;
}

export class HeldLease implements KeptLease, Renewable {
  readonly names: LeaseNames;
  readonly timing: Timing;
  readonly session: Session | undefined;
  readonly lockDelayMs: number;
  follows: Session | undefined;
  queueLength = 0;
  onChange?: () => void;
  readonly #context: LeaseContext;
  #facts: LeaseFacts;

  constructor(context: LeaseContext, names: LeaseNames, { timing, lockDelayMs }: LockSpec, start: Term | Session) {
    this.#context = context;
    this.names = names;
    this.timing = timing;
    this.lockDelayMs = lockDelayMs;
    if ("facts" in start) {
      this.session = this.follows = start;
      this.#facts = start.facts;
    } else {
      this.queueLength = start.queueLength ?? 0;
      this.#facts = context.keeper.keep(this, start);
      if (start.isFinal) this.#warnOfLimit();
    }
  }

  get key(): number {
    return this.names.key;
  }

  get facts(): LeaseFacts {
    return this.follows?.facts ?? this.#facts;
  }

  get renewal(): LeaderRequest {
    return { op: "N", resource: this.names.resource, leaseId: this.names.leaseId };
  }

  read(attempt: Attempt): Renewal {
    const renewal = renewalOf(attempt, this.#context.keeper.links.count);
    if (renewal.type === "renewed" && renewal.queueLength !== this.queueLength) {
      this.queueLength = renewal.queueLength ?? 0;
      this.onChange?.();
    }
    return renewal;
  }

  note(facts: LeaseFacts): void {
    if (facts.isFinal && !this.#facts.isFinal) this.#warnOfLimit();
    this.#facts = facts;
    this.follows = undefined;
    if (facts.lost === "deadline" || facts.lost === "hold_limit") this.#context.forget(this.key);
    else if (facts.lost) this.#context.remove(this.key);
    this.onChange?.();
  }

  lose(how: Loss): void {
    this.note({ ...this.facts, lost: how });
  }

  /** Gives a lease in a session its own deadline and renewals. Only their answers tell of a raised hold limit. */
  renewSingly(term: Term): void {
    this.note(this.#context.keeper.keep(this, { ...term, isAtLimit: true }));
  }

  #warnOfLimit(): void {
    warn(`the lock on ${this.names.resource} is near the policy's limit on holding it`);
  }
}
