// One acquire, from the first try to a lease that the caller can rely on. It leaves no request behind.

import type { Cancellation } from "../cancellation.js";
import { bestEffort, KunciError, leaseEnded, timedOut, wrongAnswer } from "../errors.js";
import { deadlineOf, type Term } from "../lease/lease.js";
import { lossAt } from "../lease/state.js";
import type { Links } from "../links/links.js";
import { Round } from "../links/round.js";
import { steadyNow } from "../timers.js";
import type { Grant, GrantNames } from "../wire/answer.js";
import { BEST_EFFORT, errorOf, PAUSE_MS, sessionEndingOf } from "../wire/refusal.js";
import { type AcquireRequest, checkLength, hasRoomForSession, type Wait } from "../wire/request.js";
import { answerWithinMs, decide } from "./decide.js";
import type { KeptLease, LeaseNames, LockSpec, Settings } from "./engine.js";
import { renewalOf } from "./keeper.js";
import type { Leases } from "./leases.js";
import { Patience } from "./patience.js";
import { randomRequestId } from "./request-id.js";
import type { Session } from "./session.js";
import type { Sessions } from "./sessions.js";

export interface AcquireContext {
  readonly settings: Settings;
  readonly links: Links;
  readonly leases: Leases;
  readonly sessions: Sessions;
  release(names: LeaseNames): Promise<void>;
  /** Cancels a request in the background, and releases its grant unless the caller chose the id. */
  takeBack(spec: LockSpec, request: AcquireRequest): void;
}

export class Acquisition {
  readonly #context: AcquireContext;
  readonly #spec: LockSpec;
  readonly #cancellation: Cancellation;
  #hasLostSession = false;

  constructor(context: AcquireContext, spec: LockSpec, cancellation: Cancellation) {
    this.#context = context;
    this.#spec = spec;
    this.#cancellation = cancellation;
  }

  /** Sends one request after another, each with its own id, until there is a lease or the wait is over. */
  async run(): Promise<KeptLease> {
    const { clock } = this.#context.links;
    const beganAt = clock.now();
    for (let askedAt = beganAt, requests = 1; ; askedAt = clock.now(), requests++) {
      const result = await this.#askAnew(restOf(this.#spec.wait, askedAt - beganAt));
      if (!(result instanceof KunciError)) return result;
      if (!this.#mayBeginAnew(result, requests)) throw result;
      if (clock.now() - askedAt < PAUSE_MS) await this.#cancellation.sleep(PAUSE_MS);
    }
  }

  /** Keeps a transferred lease, whose first renewal was answered with `renewed`. */
  async adopt(grant: GrantNames, renewed: Term): Promise<KeptLease> {
    const term = this.#isExact(renewed) ? renewed : await this.#renewAtOnce(grant);
    if (term instanceof KunciError) throw term;
    return this.#context.leases.keep(this.#spec, grant, term);
  }

  /** Returns whether a refusal ends only its request id, and not the wait as a whole. */
  #mayBeginAnew({ kind }: KunciError, requests: number): boolean {
    const { wait, requestId } = this.#spec;
    if (requestId !== undefined) return false;
    if (wait === "try") return kind === "lease_ended" && this.#hasLostSession && requests === 1;
    // The lease was granted while no connection was up, or the policy's longest wait is over.
    return kind === "lease_ended" || (kind === "timed_out" && wait === Infinity);
  }

  /** Asks under a new request id. Returns the lease or the server's refusal, and throws if there is neither. */
  #askAnew(wait: Wait): Promise<KeptLease | KunciError> {
    const { resource, owner, timing, lockDelayMs, metadata, mode, also, requestId = randomRequestId() } = this.#spec;
    const { ttlMs } = timing;
    const request = { op: "A", resource, owner, requestId, ttlMs, wait, lockDelayMs, metadata, mode, also } as const;
    if (also) checkLength(request);
    // Another process may repeat an id that the program chose, and couldn't keep this client's session.
    const wantsSession = this.#context.settings.usesSessions && this.#spec.requestId === undefined;
    return wantsSession && (!also || hasRoomForSession(request)) ? this.#askInSession(request) : this.#ask(request);
  }

  async #askInSession(request: AcquireRequest): Promise<KeptLease | KunciError> {
    const { sessions, links } = this.#context;
    const askedAt = links.clock.now();
    const session = await sessions.get(this.#spec.timing, this.#cancellation);
    // The begin counts towards the wait, but the request is sent even if that has used the wait up.
    const waitedMs = Math.floor(links.clock.now() - askedAt);
    const wait = request.wait === "try" ? "try" : Math.max(request.wait - waitedMs, 1);
    if (!session) return this.#ask({ ...request, wait });
    if (session instanceof KunciError) {
      this.#hasLostSession = session.kind === "lease_ended";
      return session;
    }
    const result = await session.during(() => this.#ask({ ...request, wait, session: session.proof }, session));
    this.#hasLostSession = session.loss !== undefined;
    return result;
  }

  async #ask(request: AcquireRequest, session?: Session): Promise<KeptLease | KunciError> {
    const { links, settings } = this.#context;
    const { wait } = request;
    const round = new Round(links, request, answerWithinMs(wait));
    const patience = new Patience(settings.patienceMs);
    let isKeptOrReleased = false;
    try {
      const { outcome, sentAt } = await decide({ round, patience, wait, cancellation: this.#cancellation }, settings);
      if (outcome === BEST_EFFORT) return bestEffort(patience.certainty);
      if (outcome.type !== "refused" || outcome.certainty === "unknown") patience.certainty = "unknown";
      if (outcome.type === "refused") {
        const how = sessionEndingOf(outcome);
        if (how) session?.lose(how);
        return errorOf(outcome);
      }
      if (outcome.type !== "granted") throw wrongAnswer();
      const lease = session ? this.#join(outcome, session) : await this.#keep(outcome, sentAt);
      isKeptOrReleased = session !== undefined || !(lease instanceof KunciError);
      return lease;
    } finally {
      round.end();
      // Even after a refusal, an earlier try without an answer may still reach a server.
      if (!isKeptOrReleased && patience.certainty === "unknown") this.#context.takeBack(this.#spec, request);
    }
  }

  async #keep(grant: Grant, sentAt: number): Promise<KeptLease | KunciError> {
    const granted = { sentAt, remainingMs: grant.remainingMs, isFinal: false };
    const term = this.#isExact(granted) ? granted : await this.#renewAtOnce(grant);
    return term instanceof KunciError ? term : this.#context.leases.keep(this.#spec, grant, term);
  }

  /** Gives the lease the deadline of its session, or releases it if that has passed. */
  #join(grant: Grant, session: Session): KeptLease | KunciError {
    const { leases, links } = this.#context;
    if (!grant.inSession) throw wrongAnswer();
    const lease = leases.join(this.#spec, { ...grant, ...grant.inSession }, session);
    const loss = lossAt(lease.facts, links.clock.now());
    if (!loss) return lease;
    void this.#context.release(lease.names);
    return leaseEnded(loss);
  }

  /** After a wait the client doesn't know when the lease began, and a repeated grant may have little left. */
  #isExact({ sentAt, remainingMs }: Term): boolean {
    const { marginMs, ttlMs } = this.#spec.timing;
    return this.#context.links.clock.now() - sentAt <= marginMs && remainingMs >= ttlMs / 2;
  }

  /** Gives the lease its full time and an exact deadline, or returns how it has ended. */
  async #renewAtOnce({ leaseId }: GrantNames): Promise<Term | KunciError> {
    const { links, settings } = this.#context;
    const { resource, timing } = this.#spec;
    const giveUpAt = steadyNow() + Math.min(timing.ttlMs, settings.patienceMs);
    const round = new Round(links, { op: "N", resource, leaseId }, timing.answerWithinMs);
    try {
      for (let failures = 0; ; round.beginAnew()) {
        const renewal = renewalOf(await round.attempt(this.#cancellation), links.count);
        if (renewal.type === "ended") return leaseEnded(renewal.how);
        // After a pause of the process, even this answer may be too old.
        if (renewal.type === "renewed" && links.clock.now() < deadlineOf(renewal, timing)) return renewal;
        if (steadyNow() >= giveUpAt) {
          const message = "the lock was granted, and no server has answered since";
          throw new KunciError(message, { kind: "unreachable", certainty: "unknown", retry: "anytime" });
        }
        if (renewal.type === "refused" || ++failures % links.count === 0) {
          await this.#cancellation.sleep(timing.retryAfterMs);
        }
      }
    } finally {
      round.end();
    }
  }
}

/** Returns what is left of a wait, or throws when it is over. */
function restOf(wait: Wait, waitedMs: number): Wait {
  if (wait === "try") return wait;
  if (wait - waitedMs < 1) throw timedOut();
  return Math.floor(wait - waitedMs);
}
