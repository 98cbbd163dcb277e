// Gives the renewer a clock and a network: one timer and the renewals for all leases and sessions in one cell.

import { IdMap } from "../id-map.js";
import type { Granted, Renewal } from "../lease/lease.js";
import { Renewer } from "../lease/renewer.js";
import type { LeaseFacts, Loss } from "../lease/state.js";
import type { Timing } from "../lease/timing.js";
import type { Links } from "../links/links.js";
import { type Attempt, type Decided, Round } from "../links/round.js";
import { Tasks } from "../tasks.js";
import { soon, Timer } from "../timers.js";
import { endingOf } from "../wire/refusal.js";
import type { LeaderRequest } from "../wire/request.js";

/** Timers stand still during a suspend, so the clock is read this often while a lock is held. */
const TICK_MS = 250;

/** The keepers of all cells count together, so that a key names one lease of a client. */
let lastKey = 0;

/** What one request renews: a lease or a session. */
export interface Renewable {
  /** From {@link Keeper.newKey}. */
  readonly key: number;
  readonly timing: Timing;
  readonly renewal: LeaderRequest;
  readonly outlivesDeadline?: Granted["outlivesDeadline"];
  /** The keeper calls this before each renewal, and sends none after `true`. */
  endIfIdle?(): boolean;
  /** Returns what a try to renew means. */
  read(attempt: Attempt): Renewal | Promise<Renewal>;
  /** The keeper calls this when the facts have changed. */
  note(facts: LeaseFacts): void;
}

export class Keeper {
  readonly renewals: Tasks = new Tasks();
  readonly links: Links;
  readonly #renewer = new Renewer();
  readonly #kept = new IdMap<Renewable>();
  /** A round lasts while an answer may come. One that stayed for the next renewal would burden the garbage collector. */
  readonly #rounds = new IdMap<Round>();
  #timer: Timer | undefined;
  #ringsAt = Infinity;

  constructor(links: Links) {
    this.links = links;
    links.onNewLeader.add(() => {
      this.#renewer.hurry(links.clock.now());
      this.#setTimer();
    });
  }

  newKey(): number {
    return ++lastKey;
  }

  /** Returns the first facts. */
  keep(
    kept: Renewable,
    { sentAt, remainingMs, isFinal, isAtLimit = false }: Omit<Granted, "timing" | "jitter">,
  ): LeaseFacts {
    const { key, timing, outlivesDeadline } = kept;
    const jitter = Math.random() * 1_000;
    const facts = this.#renewer.keep(key, {
      sentAt,
      remainingMs,
      isFinal,
      timing,
      jitter,
      isAtLimit,
      outlivesDeadline,
    });
    this.#kept.set(key, kept);
    this.#setTimer();
    return facts;
  }

  /** No renewal is sent for the key after this. */
  forget(key: number): void {
    this.#renewer.forget(key);
    this.#rounds.get(key)?.end();
    this.#rounds.delete(key);
    this.#kept.delete(key);
  }

  lose(key: number, how: Loss): void {
    this.#publish(key, this.#renewer.ended(key, how));
  }

  /** Sends the renewals that are due, and publishes what time has changed. */
  look(): void {
    this.#timer?.clear();
    this.#ringsAt = Infinity;
    const { renew, changed } = this.#renewer.due(this.links.clock.now());
    if (renew.length > 0) void this.renewals.add(this.#renewAll(renew));
    for (const [key, facts] of changed) this.#publish(key, facts);
    this.#setTimer();
  }

  stop(): void {
    for (const [key, facts] of this.#renewer.giveUp()) this.#publish(key, facts);
    this.#timer?.clear();
  }

  /** The renewals share one promise, because one for each would be a large part of their cost. */
  #renewAll(keys: number[]): Promise<void> {
    return new Promise((resolve) => {
      let leftCount = keys.length;
      const done = () => {
        if (--leftCount === 0) resolve();
      };
      for (const key of keys) {
        const kept = this.#kept.get(key);
        if (!kept || kept.endIfIdle?.()) done();
        else this.#renew(kept, done);
      }
    });
  }

  #renew(kept: Renewable, done: () => void): void {
    const round = this.#rounds.get(kept.key) ?? this.#newRound(kept);
    round.beginAnew();
    round.start((attempt) => {
      // A failure may come in the middle of another step, such as `look` or `forget`.
      if (attempt.type === "decided") this.#tried(kept, round, attempt, done);
      else soon(() => this.#tried(kept, round, attempt, done));
    });
  }

  #tried(kept: Renewable, round: Round, attempt: Attempt, done: () => void): void {
    const { key } = kept;
    if (!round.hasLateCalls && this.#rounds.get(key) === round) this.#rounds.delete(key);
    const reading = kept.read(attempt);
    if ("type" in reading) {
      this.#told(key, reading);
      done();
    } else {
      reading.then((renewal) => this.#told(key, renewal)).then(done, done);
    }
  }

  #told(key: number, renewal: Renewal): void {
    this.#publish(key, this.#renewer.told(key, renewal, this.links.clock.now()));
  }

  #newRound(kept: Renewable): Round {
    const round = new Round(this.links, kept.renewal, kept.timing.answerWithinMs);
    round.onLate = (decided) => void this.renewals.add(this.#answeredLate(kept, decided));
    this.#rounds.set(kept.key, round);
    return round;
  }

  async #answeredLate(kept: Renewable, decided: Decided): Promise<void> {
    const renewal = await kept.read(decided);
    this.#publish(kept.key, this.#renewer.toldLate(kept.key, renewal, this.links.clock.now()));
  }

  #publish(key: number, facts: LeaseFacts | undefined): void {
    const kept = this.#kept.get(key);
    if (kept && facts) {
      if (facts.lost) this.forget(key);
      kept.note(facts);
    }
    this.#setTimer();
  }

  /** The timer is only ever moved to an earlier time, so a lock that is held briefly doesn't touch it. */
  #setTimer(): void {
    const { wakeAt } = this.#renewer;
    if (wakeAt >= this.#ringsAt) return;
    const now = this.links.clock.now();
    this.#timer?.clear();
    this.#ringsAt = Math.min(wakeAt, now + TICK_MS);
    this.#timer = new Timer(this.#ringsAt - now, () => this.look());
  }
}

/** Returns what a try to renew means for its lease. */
export function renewalOf(attempt: Attempt, connections: number): Renewal {
  if (attempt.type !== "decided") return { type: attempt.type === "passing" ? "refused" : "no_answer", connections };
  const { outcome, sentAt } = attempt;
  if (outcome.type === "renewed") {
    const { type, remainingMs, isFinal, queueLength } = outcome;
    return { type, sentAt, remainingMs, isFinal, queueLength };
  }
  const how = outcome.type === "refused" ? endingOf(outcome) : undefined;
  return how ? { type: "ended", how } : { type: "refused", connections };
}
