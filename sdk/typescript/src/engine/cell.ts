// A client's connections, leases and sessions in one cluster, and its calls with a fixed timeout, such as a release.

import { Cancellation } from "../cancellation.js";
import { closed, KunciError, LockLostError, messageOf, warn, wrongAnswer } from "../errors.js";
import { Links, type SharedByCells } from "../links/links.js";
import { Round } from "../links/round.js";
import { Tasks } from "../tasks.js";
import { keepAlive, steadyNow, TimeLimit, Timer } from "../timers.js";
import type { Transferred } from "../transferred.js";
import type { LeaseEnded, Outcome } from "../wire/answer.js";
import { endingOf, errorOf, isMoving, PAUSE_MS, type Refusal } from "../wire/refusal.js";
import type { AcquireRequest, LockRequest, Recipient, ReleaseRequest, SessionProof } from "../wire/request.js";
import { type CleanUp, cleanUp, releaseOf, repeatAfter } from "./clean-up.js";
import { type LeaseNames, type LockSpec, resourcesOf, type Settings } from "./engine.js";
import { Keeper } from "./keeper.js";
import { Leases } from "./leases.js";
import { randomRequestId } from "./request-id.js";
import { Retries } from "./retries.js";
import { Sessions } from "./sessions.js";

/** How long a release, a transfer, an adoption, a cancel or a status is repeated. */
const BUDGET_MS = 5_000;
/** How long the answer to one of them may take. */
const ANSWER_WITHIN_MS = 1_000;
/** How long closing a client may take: a cancel, and the release of the grant that it returns. */
const CLOSE_WITHIN_MS = 2 * BUDGET_MS;

interface RetryLimits {
  readonly caller?: Cancellation;
  /** A reading of the client's clock, which takes the place of the usual budget. */
  readonly deadline?: number | undefined;
}

export class Cell {
  /** Its place among the cells of this client, which isn't its number in the federation. */
  readonly index: number;
  readonly settings: Settings;
  readonly links: Links;
  readonly leases: Leases;
  readonly sessions: Sessions;
  readonly keeper: Keeper;
  /** Its name in the federation, once a redirect has named it. */
  name: string | undefined;
  /** Whether another cluster has taken its place. It then connects only for a call, such as a renewal. */
  isReplaced = false;
  readonly #background = new Tasks();
  readonly #reports: LeaseEnded[] = [];
  #isStopped = false;

  constructor(index: number, settings: Settings, shared: SharedByCells) {
    this.index = index;
    this.settings = settings;
    this.links = new Links(settings, shared, (report) => this.#leaseEnded(report));
    this.keeper = new Keeper(this.links);
    this.leases = new Leases(this.keeper, index);
    this.sessions = new Sessions(settings, this.keeper);
  }

  release(names: LeaseNames, closeMs = 0, cause?: string): Promise<void> {
    this.leases.remove(names.key);
    return this.#background.add(keepAlive(this.#release(releaseOf(names, closeMs, cause))));
  }

  /** Without this release the job would run again, so it is repeated for as long as the lease certainly exists. */
  releaseAsDone(names: LeaseNames, deadline: number): Promise<void> {
    this.leases.remove(names.key);
    return this.#background.add(keepAlive(this.#release({ ...releaseOf(names), isDone: true }, deadline)));
  }

  transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    this.leases.remove(names.key);
    return this.#background.add(keepAlive(this.#transfer(names, to)));
  }

  /** Cancels a request in the background, and releases its grant unless the caller chose the id. */
  takeBack(spec: LockSpec, request: AcquireRequest): void {
    void this.#background.add(keepAlive(this.#takeBack(spec, request)));
  }

  /** Waits for the releases and cancellations that are under way. */
  settled(): Promise<void> {
    return this.#background.settled();
  }

  async finish(): Promise<void> {
    const giveUpAt = steadyNow() + CLOSE_WITHIN_MS;
    // These are chosen first, because the wait doesn't include the release of a lock that ends during it.
    const { unused } = this.sessions;
    await this.settled();
    await Promise.all(unused.map((session) => session.end(giveUpAt - steadyNow())));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.keeper.stop();
    this.links.close();
    await this.settled();
  }

  /** One read may bring a grant and the end of its lease. So reports wait until the engine has the lease. */
  #leaseEnded(report: LeaseEnded): void {
    if (this.#reports.push(report) === 1) new Timer(1, () => this.leases.ended(this.#reports.splice(0)));
  }

  async #release(request: ReleaseRequest, deadline?: number): Promise<void> {
    const outcome = await this.#retryOrCleanUp(request, request, request.session, deadline);
    if (outcome.type === "released") return;
    const error = failureOf(request.resource, outcome);
    // A cause is only a note, which an older node doesn't know.
    if (request.cause && error.kind === "invalid") return this.#release(releaseOf(request));
    // The policy allows no such time. The lease goes on, and nobody renews it.
    if (request.closeMs > 0 && error.kind === "invalid") await this.#release({ ...request, closeMs: 0 });
    else this.#cleanUp(repeatAfter(request, outcome), request.session);
    throw error;
  }

  async #transfer(names: LeaseNames, to: Recipient): Promise<Transferred> {
    const { resource, leaseId } = names;
    const request = { op: "X", resource, leaseId, ...to, requestId: randomRequestId() } as const;
    const outcome = await this.#retryOrCleanUp(request, releaseOf(names), names.session);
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
      await this.#release(releaseOf(names));
    } catch (failure) {
      // Only a release that succeeds shows that no earlier try without an answer has taken effect.
      const message = `${error.message}; the release after that has failed too: ${messageOf(failure)}`;
      throw new KunciError(message, { ...error, certainty: "unknown" });
    }
    throw error;
  }

  async #takeBack({ requestId: chosenId }: LockSpec, acquire: AcquireRequest): Promise<void> {
    const { resource, owner, requestId, session } = acquire;
    const cancel = { op: "C", resource, owner, requestId } as const;
    try {
      const outcome = await this.#retryOrCleanUp(cancel, cancel, session);
      if (outcome.type === "refused" && !endingOf(outcome)) {
        this.#cleanUp(cancel, session);
        // A cell has no waiter for a name that another cell owns.
        if (!outcome.redirect) throw errorOf(outcome);
      }
      // A repeat of a chosen id, even by another process, may hold this grant already.
      if (outcome.type !== "granted" || chosenId !== undefined) return;
      await this.#release(releaseOf({ resource: outcome.members?.[0] ?? resource, leaseId: outcome.leaseId, session }));
    } catch (error) {
      if (this.#isStopped || error instanceof LockLostError || this.sessions.find(session)) return;
      warn(`a request for ${resource} wasn't cancelled, and its grant would have to expire: ${messageOf(error)}`);
    }
  }

  /** A lease in a session doesn't expire, so `last` goes on in the background if no server decides `request`. */
  async #retryOrCleanUp(
    request: LockRequest,
    last: CleanUp,
    session: SessionProof | undefined,
    deadline?: number,
  ): Promise<Outcome> {
    try {
      return await this.retry(request, { deadline });
    } catch (error) {
      this.#cleanUp(last, session);
      throw error;
    }
  }

  #cleanUp(request: CleanUp | undefined, proof: SessionProof | undefined): void {
    const session = this.sessions.find(proof);
    if (request && session) void cleanUp(request, session, this.links);
  }

  /** Repeats a request until a server decides it, or its time is over. */
  async retry(request: LockRequest, { caller, deadline }: RetryLimits): Promise<Outcome> {
    // The end of the budget mustn't cancel the caller, who may ask another cell next.
    const cancellation = caller?.child() ?? new Cancellation();
    const round = new Round(this.links, request, ANSWER_WITHIN_MS);
    const { clock } = this.links;
    const budgetMs = deadline === undefined ? BUDGET_MS : Math.ceil(deadline - clock.now());
    const retries = new Retries(budgetMs);
    const giveUpAt = steadyNow() + budgetMs;
    let limit: TimeLimit | undefined;
    try {
      while (!this.#isStopped) {
        let attempt = await round.attempt(cancellation);
        if (round.wasResent) retries.certainty = "unknown";
        if (attempt.type === "decided") {
          const { outcome } = attempt;
          if (outcome.type !== "refused" || !isRepeatedHere(request, outcome)) return outcome;
          attempt = { type: "passing", refusal: outcome, afterMs: PAUSE_MS };
        }
        // The first try and its redirects end within the budget, so most requests need no timer for it.
        limit ??= new TimeLimit(giveUpAt - steadyNow(), () => {
          if (round.isUnderWay) retries.certainty = "unknown";
          cancellation.cancel(retries.error(request.op === "Q" ? "not_applied" : retries.certainty));
        });
        if (attempt.type !== "none_left") retries.note(attempt);
        // Timers stand still during a suspend, and the clock doesn't.
        if (deadline !== undefined && clock.now() >= deadline) throw retries.error();
        if (attempt.type === "failed") continue;
        round.beginAnew();
        await round.pause(PAUSE_MS, cancellation);
      }
      throw closed(retries.certainty);
    } finally {
      limit?.clear();
      round.end();
    }
  }
}

/** A lease never leaves its cell, whatever a node that lags says. A status and an adoption are routed. */
function isRepeatedHere({ op }: LockRequest, refusal: Refusal): boolean {
  if (op === "R" || op === "X") return isMoving(refusal) || refusal.redirect !== undefined;
  return op === "C" && isMoving(refusal);
}

/** Returns the error for a release or a transfer that a server didn't carry out. */
function failureOf(resource: string, outcome: Outcome): KunciError {
  if (outcome.type !== "refused") return wrongAnswer();
  const how = endingOf(outcome);
  return how ? new LockLostError(resource, how, "not_applied") : errorOf(outcome);
}
