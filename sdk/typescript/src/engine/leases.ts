// The leases that a client holds in one cell, by their keys and by their tokens.

import { IdMap } from "../id-map.js";
import type { Term } from "../lease/lease.js";
import type { GrantNames, LeaseEnded, SessionGrant } from "../wire/answer.js";
import { type KeptLease, type LockSpec, resourcesOf } from "./engine.js";
import { HeldLease, type LeaseContext } from "./held-lease.js";
import type { Keeper } from "./keeper.js";
import type { Session } from "./session.js";

export class Leases implements LeaseContext {
  readonly keeper: Keeper;
  readonly #cell: number;
  readonly #byKey = new IdMap<HeldLease>();
  /** A program that repeats a request id has the same lease twice. */
  readonly #byToken = new IdMap<readonly HeldLease[]>();

  constructor(keeper: Keeper, cell: number) {
    this.#cell = cell;
    this.keeper = keeper;
  }

  /** Adds a lease that is renewed by itself. */
  keep(spec: LockSpec, grant: GrantNames, term: Term): KeptLease {
    return this.#add(spec, grant, term);
  }

  /** Adds a lease that its session keeps. */
  join(spec: LockSpec, grant: GrantNames & SessionGrant, session: Session): KeptLease {
    const lease = this.#add(spec, grant, session);
    session.add(lease, grant);
    return lease;
  }

  /** No renewal of the lease is sent after this. In a session, the caller has to release it. */
  remove(key: number): void {
    const lease = this.#byKey.get(key);
    if (!lease) return;
    const { token } = lease.names;
    const others = this.#byToken.get(token)?.filter((other) => other !== lease) ?? [];
    if (others.length > 0) this.#byToken.set(token, others);
    else this.#byToken.delete(token);
    this.#byKey.delete(key);
    this.keeper.forget(key);
    lease.session?.remove(lease);
  }

  /**
   * Lets a lease expire. The program's thread may see a session's deadline pass just before a keep extends it.
   * The whole session is lost then, because further keeps would hold this lease for nobody.
   */
  forget(key: number): void {
    const lease = this.#byKey.get(key);
    if (lease?.follows) lease.follows.lose("deadline");
    else lease?.session?.releaseLater(lease);
    this.remove(key);
  }

  /** Notes the leases that servers have reported as ended. */
  ended(reports: readonly LeaseEnded[]): void {
    for (const { token, resource, how } of reports) {
      for (const lease of this.#byToken.get(token) ?? []) {
        if (resourcesOf(lease.names).includes(resource)) lease.lose(how);
      }
    }
  }

  #add(spec: LockSpec, grant: GrantNames, start: Term | Session): HeldLease {
    const { owner, timing } = spec;
    const { ttlMs } = timing;
    const resource = grant.members?.[0] ?? spec.resource;
    const also = grant.members?.slice(1) ?? spec.also;
    const key = this.keeper.newKey();
    const { leaseId, token, epoch, scheduledAt } = grant;
    const session = "proof" in start ? start.proof : undefined;
    const names = { key, cell: this.#cell, resource, also, owner, leaseId, token, epoch, ttlMs, session, scheduledAt };
    const lease = new HeldLease(this, names, spec, start);
    this.#byKey.set(key, lease);
    this.#byToken.set(token, [...(this.#byToken.get(token) ?? []), lease]);
    return lease;
  }
}
