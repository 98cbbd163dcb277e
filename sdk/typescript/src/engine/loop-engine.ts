// Runs the engine on the current thread's event loop, including the calls with a fixed timeout, such as a release.

import { setImmediate } from "node:timers";
import { Cancellation } from "../cancellation.js";
import type { Clock } from "../clock.js";
import { closed, KunciError, LockLostError, messageOf, warn, wrongAnswer } from "../errors.js";
import { Links } from "../links/links.js";
import { Round } from "../links/round.js";
import type { Status } from "../status.js";
import { Tasks } from "../tasks.js";
import { keepAlive, steadyNow, TimeLimit } from "../timers.js";
import type { Transferred } from "../transferred.js";
import type { GrantNames, LeaseEnded, Outcome } from "../wire/answer.js";
import { endingOf, errorOf, PAUSE_MS } from "../wire/refusal.js";
import type { LeaseProof, LockRequest, Recipient } from "../wire/request.js";
import { type AcquireContext, Acquisition } from "./acquisition.js";
import { type Engine, type KeptLease, type LeaseNames, type LockSpec, resourcesOf, type Settings } from "./engine.js";
import { Keeper } from "./keeper.js";
import { Patience } from "./patience.js";
import { randomRequestId } from "./request-id.js";

/** How long a release, a transfer, an adoption, a cancel or a status is repeated. */
const BUDGET_MS = 5_000;
/** How long the answer to one of them may take. */
const ANSWER_WITHIN_MS = 1_000;

export class LoopEngine implements Engine, AcquireContext {
  readonly settings: Settings;
  readonly links: Links;
  readonly keeper: Keeper;
  readonly #background = new Tasks();
  readonly #reports: LeaseEnded[] = [];
  #isStopped = false;

  constructor(settings: Settings, clock: Clock) {
    this.settings = settings;
    this.links = new Links(settings, clock, (report) => this.#leaseEnded(report));
    this.keeper = new Keeper(this.links);
  }

  connected(): Promise<void> {
    return this.links.anyUp();
  }

  acquire(spec: LockSpec, cancellation: Cancellation): Promise<KeptLease> {
    return new Acquisition(this, spec, cancellation).run();
  }

  async adopt(spec: LockSpec, grant: GrantNames, cancellation: Cancellation): Promise<KeptLease> {
    const request = { op: "N", resource: spec.resource, leaseId: grant.leaseId, ttlMs: spec.timing.ttlMs } as const;
    const sentAt = this.links.clock.now();
    // Unlike an acquirer, this caller may lack the right to renew, and must get that error.
    const outcome = await this.#insist(request, cancellation);
    if (outcome.type !== "renewed") throw outcome.type === "refused" ? errorOf(outcome) : wrongAnswer();
    return new Acquisition(this, spec, cancellation).adopt(grant, { ...outcome, sentAt });
  }

  async status(resource: string, cancellation: Cancellation): Promise<Status> {
    const outcome = await this.#insist({ op: "Q", resource }, cancellation);
    if (outcome.type === "status") return outcome.status;
    throw outcome.type === "refused" ? errorOf(outcome) : wrongAnswer();
  }

  release(names: LeaseNames, closeMs = 0): Promise<void> {
    this.forget(names.key);
    return this.#background.add(keepAlive(this.#release(names, closeMs)));
  }

  transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    this.forget(names.key);
    return this.#background.add(keepAlive(this.#transfer(names, to)));
  }

  takeBack(spec: LockSpec, requestId: string): void {
    void this.#background.add(keepAlive(this.#takeBack(spec, requestId)));
  }

  forget(key: number): void {
    this.keeper.forget(key);
  }

  settled(): Promise<void> {
    return this.#background.settled();
  }

  async wake(): Promise<void> {
    this.keeper.look();
  }

  renewed(): Promise<void> {
    return this.keeper.renewals.settled();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.keeper.stop();
    this.links.close();
    await this.settled();
  }

  /** One read may bring a grant and the end of its lease. So reports wait until the keeper has the lease. */
  #leaseEnded(report: LeaseEnded): void {
    if (this.#reports.push(report) === 1) setImmediate(() => this.keeper.ended(this.#reports.splice(0)));
  }

  async #release({ resource, leaseId }: LeaseProof, closeMs = 0): Promise<void> {
    const outcome = await this.#insist({ op: "R", resource, leaseId, closeMs });
    if (outcome.type === "released") return;
    const error = failureOf(resource, outcome);
    // The policy allows no such time. The lease goes on, and nobody renews it.
    if (closeMs > 0 && error.kind === "invalid") await this.#release({ resource, leaseId });
    throw error;
  }

  async #transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    const { resource, leaseId } = names;
    const outcome = await this.#insist({ op: "X", resource, leaseId, ...to, requestId: randomRequestId() });
    if (outcome.type === "granted") {
      return {
        resources: resourcesOf(names),
        leaseId: outcome.leaseId,
        grantToken: outcome.token,
        token: outcome.epoch,
        // The answer has what is left of the TTL, which is less after a repeat.
        ttlMs: to.ttlMs ?? names.ttlMs,
      };
    }
    const error = failureOf(resource, outcome);
    if (error instanceof LockLostError) throw error;
    try {
      await this.#release(names);
    } catch (failure) {
      // Only a release that succeeds shows that no earlier try without an answer has taken effect.
      const message = `${error.message}; the release after that has failed too: ${messageOf(failure)}`;
      throw new KunciError(message, { ...error, certainty: "unknown" });
    }
    throw error;
  }

  async #takeBack({ resource, owner, requestId: chosenId }: LockSpec, requestId: string): Promise<void> {
    try {
      const outcome = await this.#insist({ op: "C", resource, owner, requestId });
      if (outcome.type === "refused" && !endingOf(outcome)) throw errorOf(outcome);
      // A repeat of a chosen id, even by another process, may hold this grant already.
      if (outcome.type !== "granted" || chosenId !== undefined) return;
      await this.#release({ resource, leaseId: outcome.leaseId });
    } catch (error) {
      if (this.#isStopped || error instanceof LockLostError) return;
      warn(`a request for ${resource} wasn't cancelled, and its grant would have to expire: ${messageOf(error)}`);
    }
  }

  /** Repeats a request until a server decides it, or the budget is spent. */
  async #insist(request: LockRequest, cancellation = new Cancellation()): Promise<Outcome> {
    const round = new Round(this.links, request, ANSWER_WITHIN_MS);
    const patience = new Patience(BUDGET_MS);
    const giveUpAt = steadyNow() + BUDGET_MS;
    let limit: TimeLimit | undefined;
    try {
      while (!this.#isStopped) {
        const attempt = await round.attempt(cancellation);
        if (attempt.type === "decided") return attempt.outcome;
        // The first try and its redirects end within the budget, so most requests need no timer for it.
        limit ??= new TimeLimit(giveUpAt - steadyNow(), () => {
          if (round.isUnderWay) patience.certainty = "unknown";
          cancellation.cancel(patience.error(request.op === "Q" ? "not_applied" : patience.certainty));
        });
        if (attempt.type !== "none_left") patience.note(attempt);
        if (attempt.type === "failed") continue;
        round.beginAnew();
        await cancellation.sleep(PAUSE_MS);
      }
      throw closed(patience.certainty);
    } finally {
      limit?.clear();
      round.end();
    }
  }
}

/** Returns the error for a release or a transfer that a server didn't carry out. */
function failureOf(resource: string, outcome: Outcome): KunciError {
  if (outcome.type !== "refused") return wrongAnswer();
  const how = endingOf(outcome);
  return how ? new LockLostError(resource, how, "not_applied") : errorOf(outcome);
}
