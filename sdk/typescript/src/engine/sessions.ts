// The sessions in one cell, one for each TTL and renewal interval. The first acquire that needs one begins it.

import { Cancellation } from "../cancellation.js";
import { bestEffort, KunciError, leaseEnded, timedOut, wrongAnswer } from "../errors.js";
import type { Timing } from "../lease/timing.js";
import { type Decided, Round } from "../links/round.js";
import { BEST_EFFORT, errorOf } from "../wire/refusal.js";
import type { SessionProof } from "../wire/request.js";
import { answerWithinMs, decide } from "./decide.js";
import type { Settings } from "./engine.js";
import type { Keeper } from "./keeper.js";
import { randomRequestId } from "./request-id.js";
import { Retries } from "./retries.js";
import { Session } from "./session.js";

/** A session, or the error for the acquire. */
type Result = Session | KunciError;

/** A begin that is under way. It is cancelled when no acquire waits for it any more. */
interface Beginning {
  readonly result: Promise<Result>;
  readonly cancellation: Cancellation;
  acquireCount: number;
}

export class Sessions {
  readonly #settings: Settings;
  readonly #keeper: Keeper;
  readonly #current = new Map<string, Session>();
  readonly #beginnings = new Map<string, Beginning>();

  constructor(settings: Settings, keeper: Keeper) {
    this.#settings = settings;
    this.#keeper = keeper;
  }

  /** The sessions that have no lock and no acquire. */
  get unused(): Session[] {
    return [...this.#current.values()].filter((session) => session.isUnused);
  }

  /** Returns a session unless it is over. */
  find(proof: SessionProof | undefined): Session | undefined {
    return [...this.#current.values()].find((session) => session.proof.secret === proof?.secret && !session.loss);
  }

  /** Returns the session for a lock with this timing, and begins it if there is none. */
  async get(timing: Timing, cancellation: Cancellation): Promise<Result> {
    const key = keyOf(timing);
    const current = this.#current.get(key);
    if (current && !current.loss) return current;
    const beginning = this.#beginnings.get(key) ?? this.#newBeginning(timing);
    beginning.acquireCount++;
    try {
      return await cancellation.wait<Result>((resolve, reject) => void beginning.result.then(resolve, reject));
    } finally {
      if (--beginning.acquireCount === 0) {
        this.#beginnings.delete(key);
        beginning.cancellation.cancel(timedOut());
      }
    }
  }

  #newBeginning(timing: Timing): Beginning {
    const cancellation = new Cancellation();
    const beginning = { result: this.#begin(timing, cancellation), cancellation, acquireCount: 0 };
    this.#beginnings.set(keyOf(timing), beginning);
    return beginning;
  }

  async #begin(timing: Timing, cancellation: Cancellation): Promise<Result> {
    const { owner, guard, retryTimeoutMs } = this.#settings;
    const request = { op: "B", secret: randomRequestId(), ttlMs: timing.ttlMs, owner, guard } as const;
    const round = new Round(this.#keeper.links, request, answerWithinMs("try"));
    try {
      const retries = new Retries(retryTimeoutMs);
      const decided = await decide({ round, retries, wait: "try", cancellation }, this.#settings);
      cancellation.throwIfCancelled();
      return this.#begun(timing, request.secret, decided);
    } catch (error) {
      if (!(error instanceof KunciError)) throw error;
      // No lock was asked for yet, and a session that nobody keeps expires.
      return new KunciError(error.message, { ...error, certainty: "not_applied" });
    } finally {
      round.end();
    }
  }

  #begun(timing: Timing, secret: string, { outcome, sentAt }: Decided): Session {
    if (outcome === BEST_EFFORT) throw bestEffort("not_applied");
    if (outcome.type === "refused") throw errorOf(outcome);
    if (outcome.type !== "kept") throw wrongAnswer();
    const { sessionId, remainingMs, ageMs } = outcome;
    const begun = { proof: { id: sessionId, secret }, timing, term: { sentAt, remainingMs, ageMs, isFinal: false } };
    const key = keyOf(timing);
    const session: Session = new Session(this.#keeper, begun, () => {
      if (this.#current.get(key) === session) this.#current.delete(key);
    });
    // The answer may have taken longer than the TTL.
    const { loss } = session;
    if (loss) throw leaseEnded(loss);
    this.#current.set(key, session);
    return session;
  }
}

function keyOf({ ttlMs, renewEveryMs }: Timing): string {
  return `${ttlMs} ${renewEveryMs}`;
}
