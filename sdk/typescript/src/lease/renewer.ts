// Decides when to renew which lease of a client. It reads no clock and sends nothing: callers pass the time
// in, and get back the renewals to send and the facts that have changed. `tests/vectors/renewer.txt` has its rules.

import { IdMap } from "../id-map.js";
import { type Granted, Lease, type Renewal } from "./lease.js";
import { Schedule } from "./schedule.js";
import type { LeaseFacts, Loss } from "./state.js";

/** The most renewals under way at once. A connection carries 4,096 requests at most. */
export const RENEWALS_UNDER_WAY_MAX = 1_024;
/** Renewals that are due within this time are sent together. */
const TOGETHER_MS_MAX = 250;

type Change = readonly [key: number, facts: LeaseFacts];

interface Due {
  /** Send a renewal for each, in this order, and pass each result to {@link Renewer.told}. */
  readonly renew: number[];
  readonly changed: Change[];
}

export class Renewer {
  readonly #leases = new IdMap<Lease>();
  readonly #renewals = new Schedule<Lease>();
  /** The leases by the time at which they become uncertain or lost. */
  readonly #turns = new Schedule<Lease>();
  #room = RENEWALS_UNDER_WAY_MAX;

  /** When to call {@link due} again; `Infinity` while there is no lease. */
  get wakeAt(): number {
    return Math.min(this.#turns.firstAt, this.#room > 0 ? this.#renewals.firstAt : Infinity);
  }

  keep(key: number, granted: Granted): LeaseFacts {
    const lease = new Lease(key, granted);
    this.#leases.set(key, lease);
    this.#plan(lease);
    return lease.facts;
  }

  forget(key: number): void {
    const lease = this.#leases.get(key);
    if (!lease) return;
    this.#leases.delete(key);
    if (lease.isUnderWay) this.#room++;
    this.#renewals.delete(lease.renewal);
    this.#turns.delete(lease.turn);
  }

  /** Returns the renewals and changes that are due, each of them once. */
  due(now: number): Due {
    const changed = this.#changeEach(this.#turns.upTo(now), (lease) => lease.timePassed(now));
    const ready = this.#ready(now);
    for (const lease of ready) {
      lease.isUnderWay = true;
      this.#renewals.delete(lease.renewal);
    }
    this.#room -= ready.length;
    return { renew: ready.map((lease) => lease.key), changed };
  }

  /** Notes the result of a renewal. This and the next two methods return the facts if they have changed. */
  told(key: number, renewal: Renewal, now: number): LeaseFacts | undefined {
    return this.#change(key, (lease) => {
      if (!lease.isUnderWay) return;
      lease.isUnderWay = false;
      this.#room++;
      lease.told(renewal, now);
    });
  }

  /** Notes a late answer to a try that counted as failed. */
  toldLate(key: number, renewal: Renewal, now: number): LeaseFacts | undefined {
    return this.#change(key, (lease) => lease.answered(renewal, now));
  }

  /** Notes the end of a lease that no renewal has reported. */
  ended(key: number, how: Loss): LeaseFacts | undefined {
    return this.#change(key, (lease) => lease.lose(how));
  }

  /** Ends the pauses after failed renewals. */
  hurry(now: number): void {
    this.#changeEach(this.#leases.values(), (lease) => lease.hurry(now));
  }

  /** Counts every lease as lost, because none is renewed any more. */
  giveUp(): Change[] {
    return this.#changeEach(this.#leases.values(), (lease) => lease.lose("client_gone"));
  }

  /** Returns the leases that are due now or soon, so that one write carries them; nearest deadline first. */
  #ready(now: number): Lease[] {
    if (this.#room === 0 || this.#renewals.firstAt > now) return [];
    return this.#renewals
      .upTo(now + TOGETHER_MS_MAX)
      .filter((lease) => lease.renewAt - now <= lease.timing.renewEveryMs / 20)
      .sort((one, other) => one.facts.deadline - other.facts.deadline || one.key - other.key)
      .slice(0, this.#room);
  }

  #changeEach(leases: Lease[], change: (lease: Lease) => void): Change[] {
    return leases.flatMap(({ key }): Change[] => {
      const facts = this.#change(key, change);
      return facts ? [[key, facts]] : [];
    });
  }

  #change(key: number, change: (lease: Lease) => void): LeaseFacts | undefined {
    const lease = this.#leases.get(key);
    if (!lease) return undefined;
    const before = lease.facts;
    change(lease);
    if (lease.facts.lost) this.forget(key);
    else this.#plan(lease);
    return lease.facts === before ? undefined : lease.facts;
  }

  #plan(lease: Lease): void {
    this.#turns.set(lease.turn, lease.turnsAt);
    if (!lease.isUnderWay) this.#renewals.set(lease.renewal, lease.renewAt);
  }
}
