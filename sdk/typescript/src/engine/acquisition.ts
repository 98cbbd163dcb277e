// One acquire, from the first try to a lease that the caller can rely on. It leaves no request behind.

import type { Cancellation } from "../cancellation.js";
import { CLOCK_STEP_MS } from "../clock.js";
import { bestEffort, hasKind, KunciError, leaseEnded, timedOut, wrongAnswer } from "../errors.js";
import { deadlineOf, type Term } from "../lease/lease.js";
import { lossAt } from "../lease/state.js";
import { Round } from "../links/round.js";
import { steadyNow } from "../timers.js";
import type { Grant, GrantNames } from "../wire/answer.js";
import { BEST_EFFORT, errorOf, PAUSE_MS, sessionEndingOf } from "../wire/refusal.js";
import { type AcquireRequest, checkLength, hasRoomForSession, type Wait } from "../wire/request.js";
import type { Cell } from "./cell.js";
import type { Cells } from "./cells.js";
import { answerWithinMs, decide } from "./decide.js";
import type { KeptLease, LockSpec } from "./engine.js";
import { renewalOf } from "./keeper.js";
import { randomRequestId } from "./request-id.js";
import { Retries } from "./retries.js";
import { NotHere, Routing } from "./routing.js";
import type { Session } from "./session.js";

type CellAnswer = KeptLease | KunciError | NotHere;

/** The pause of a waiter during an outage. A new leader keeps its turn for 2 s. */
const OUTAGE_PAUSE_MS = 500;
/** How long a cell without a leader may take to redirect. */
const REDIRECT_WITHIN_MS = 1_000;

export class Acquisition {
  readonly #cells: Cells;
  readonly #spec: LockSpec;
  readonly #cancellation: Cancellation;
  /** The cells that may have the current request, and what each was sent. */
  readonly #inDoubt = new Map<Cell, AcquireRequest>();
  /** The sessions that are kept for the current request, also between its tries. */
  readonly #sessions = new Set<Session>();
  #hasLostSession = false;
  /** Whether this wait may have been in a queue, under any of its request ids. */
  #hasQueued = false;
  /** Whether the server has dropped the current request while this client was away. */
  #wasDropped = false;
  /** Until when a request that may be in a queue, and its grant, outlast an outage. */
  #outlastsUntil = -Infinity;

  constructor(cells: Cells, spec: LockSpec, cancellation: Cancellation) {
    this.#cells = cells;
    this.#spec = spec;
    this.#cancellation = cancellation;
  }

  /** Sends one request after another, each with its own id, until there is a lease or the wait is over. */
  async run(): Promise<KeptLease> {
    const { clock } = this.#cells.home.links;
    const beganAt = clock.now();
    for (let askedAt = beganAt, requests = 1; ; askedAt = clock.now(), requests++) {
      const result = await this.#askAnew(restOf(this.#spec.wait, askedAt - beganAt));
      if (!(result instanceof KunciError)) return result;
      if (!this.#mayBeginAnew(result, requests)) throw result;
      this.#hasQueued ||= result.kind === "timed_out";
      if (clock.now() - askedAt < PAUSE_MS) await this.#cancellation.sleep(PAUSE_MS);
    }
  }

  /** Keeps a transferred lease, whose first renewal was answered with `renewed`. */
  async adopt(cell: Cell, grant: GrantNames, renewed: Term): Promise<KeptLease> {
    const term = this.#isExact(renewed) ? renewed : await this.#renewAtOnce(cell, grant);
    if (term instanceof KunciError) throw term;
    return cell.leases.keep(this.#spec, grant, term);
  }

  /** Returns whether a refusal ends only its request id, and not the wait as a whole. */
  #mayBeginAnew({ kind }: KunciError, requests: number): boolean {
    const { wait, requestId, job } = this.#spec;
    if (requestId !== undefined) return false;
    if (wait === "try") return kind === "lease_ended" && this.#hasLostSession && requests === 1;
    if (kind === "cancelled") return this.#wasDropped;
    // The server ends a standby's wait when the job's period is over, so that standbys don't pile up.
    if (kind === "timed_out" && job) return false;
    // The lease or the session has ended while no connection was up, or a cluster at level 8 has ended a long wait.
    return kind === "lease_ended" || (kind === "timed_out" && wait === Infinity);
  }

  /** Asks under a new request id. Returns the lease or the server's refusal, and throws if there is neither. */
  async #askAnew(wait: Wait): Promise<KeptLease | KunciError> {
    const request = requestOf(this.#spec, wait);
    if (request.also) checkLength(request);
    try {
      return await this.#askThroughOutages(request);
    } catch (error) {
      // The last cell's error doesn't know of earlier tries.
      const isTooSure = hasKind(error, "unreachable", "unavailable") && error.certainty === "not_applied";
      if (!isTooSure || this.#inDoubt.size === 0) throw error;
      this.#cancellation.throwIfCancelled();
      throw new KunciError(error.message, { ...error, certainty: "unknown" });
    } finally {
      // No cancel is sent before this, because a redirect may lead back to a cell with the same request id.
      for (const [cell, sent] of this.#inDoubt) cell.takeBack(this.#spec, sent);
      this.#inDoubt.clear();
      for (const session of this.#sessions) session.leave(this);
      this.#sessions.clear();
    }
  }

  /** Repeats a request that may be in a queue under its id, until it is decided or its wait is over. */
  async #askThroughOutages(request: AcquireRequest): Promise<KeptLease | KunciError> {
    const { links, settings } = this.#cells.home;
    const beganAt = links.clock.now();
    const rest = () => afterWaiting(request, links.clock.now() - beganAt);
    if (request.wait === "try" || settings.outageMs !== undefined) return this.#askOwner(request);
    this.#outlastsUntil = beganAt + request.wait;
    for (let repeats = 0; ; repeats++) {
      let failure: KunciError;
      try {
        const result = await this.#askOwner(repeats === 0 ? request : rest());
        if (!(result instanceof KunciError) || !this.#hasQueued || !isTemporary(result)) return result;
        failure = result;
      } catch (error) {
        if (!this.#hasQueued || !hasKind(error, "unreachable", "unavailable")) throw error;
        failure = error;
      }
      const [cell = this.#cells.entry] = this.#inDoubt.keys();
      const leftMs = () => this.#outlastsUntil - links.clock.now();
      if (leftMs() > 0) await this.#cancellation.sleep(Math.min(OUTAGE_PAUSE_MS, leftMs()), cell.links.onNewLeader);
      if (leftMs() > 0) continue;
      // The clock may have stepped ahead by that much, and a wait must not end early.
      await this.#cancellation.sleep(CLOCK_STEP_MS);
      throw failure;
    }
  }

  #askOwner(request: AcquireRequest): Promise<KeptLease | KunciError> {
    const { resource, wait } = request;
    const { clock } = this.#cells.home.links;
    let askedAt: number | undefined;
    return new Routing(this.#cells, resource, this.#cancellation, wait === "try" ? 0 : wait).run((cell) => {
      const rest = askedAt === undefined ? request : afterWaiting(request, clock.now() - askedAt);
      askedAt ??= clock.now();
      return this.#wantsSession(request) ? this.#askInSession(cell, rest) : this.#ask(cell, rest);
    });
  }

  #wantsSession(request: AcquireRequest): boolean {
    // Another process may repeat an id that the program chose, and couldn't keep this client's session.
    if (!this.#cells.home.settings.usesSessions || this.#spec.requestId !== undefined) return false;
    return !request.also || hasRoomForSession(request);
  }

  async #askInSession(cell: Cell, request: AcquireRequest): Promise<CellAnswer> {
    const { sessions, links } = cell;
    const askedAt = links.clock.now();
    // A request belongs to the session in which it was first sent.
    const earlier = this.#inDoubt.get(cell)?.session;
    if (earlier && !sessions.find(earlier)) {
      this.#hasLostSession = true;
      return leaseEnded("deadline");
    }
    const session = await sessions.get(this.#spec.timing, this.#cancellation);
    const rest = afterWaiting(request, links.clock.now() - askedAt);
    if (session instanceof KunciError) {
      const notHere = session.kind === "unavailable" && (await this.#askForRedirect(cell));
      if (notHere) return notHere;
      if (session.kind === "unreachable" || session.kind === "unavailable") throw session;
      this.#hasLostSession = session.kind === "lease_ended";
      return session;
    }
    session.enter(this);
    this.#sessions.add(session);
    const result = await this.#ask(cell, { ...rest, session: session.proof }, session);
    this.#hasLostSession = session.loss !== undefined;
    if (result instanceof NotHere) session.leave(this);
    return result;
  }

  /** A cell without a leader begins no session, but still redirects a request that has a name. */
  async #askForRedirect({ links }: Cell): Promise<NotHere | undefined> {
    if (links.cluster.federation === undefined) return undefined;
    const round = new Round(links, { op: "Q", resource: this.#spec.resource }, REDIRECT_WITHIN_MS);
    try {
      const attempt = await round.attempt(this.#cancellation);
      return attempt.type === "decided" ? NotHere.from(attempt.outcome) : undefined;
    } finally {
      round.end();
    }
  }

  async #ask(cell: Cell, request: AcquireRequest, session?: Session): Promise<CellAnswer> {
    const { links, settings } = cell;
    const { wait } = request;
    const round = new Round(links, request, answerWithinMs(wait));
    const retries = new Retries(settings.retryTimeoutMs);
    if (this.#hasQueued && this.#inDoubt.has(cell)) retries.unanswered();
    let isKeptOrReleased = false;
    let mayGoElsewhere = false;
    try {
      const { outcome, sentAt } = await decide({ round, retries, wait, cancellation: this.#cancellation }, settings);
      if (outcome === BEST_EFFORT) return bestEffort(retries.certainty);
      if (outcome.type !== "refused" || outcome.certainty === "unknown") retries.certainty = "unknown";
      if (outcome.type === "refused") {
        // An operator's cancel reaches a request that is waiting, so its answer isn't a repeated one.
        this.#wasDropped = retries.mayBeQueued && outcome.isRepeated === true;
        const how = sessionEndingOf(outcome);
        if (how) session?.lose(how);
        const notHere = NotHere.from(outcome);
        mayGoElsewhere = notHere !== undefined;
        return notHere ?? errorOf(outcome);
      }
      if (outcome.type !== "granted" || outcome.members?.length !== request.any) throw wrongAnswer();
      this.#hasQueued = true;
      const lease = await (session ? this.#join(cell, outcome, session) : this.#keep(cell, outcome, sentAt));
      isKeptOrReleased = session !== undefined || !(lease instanceof KunciError);
      return lease;
    } catch (error) {
      mayGoElsewhere = hasKind(error, "unreachable", "unavailable") && this.#cells.all.length > 1;
      throw error;
    } finally {
      round.end();
      this.#hasQueued ||= retries.mayBeQueued;
      if (isKeptOrReleased) this.#inDoubt.clear();
      // Even after a refusal, an earlier try without an answer may still reach a server.
      else if (retries.certainty === "unknown") this.#inDoubt.set(cell, request);
      // Another cell may repeat a grant of this session, whose end would then release the caller's lock.
      if (mayGoElsewhere && retries.certainty === "unknown") session?.forbidEnd();
    }
  }

  async #keep(cell: Cell, grant: Grant, sentAt: number): Promise<KeptLease | KunciError> {
    const granted = { sentAt, remainingMs: grant.remainingMs, isFinal: false };
    const term = this.#isExact(granted) ? granted : await this.#renewAtOnce(cell, grant);
    return term instanceof KunciError ? term : cell.leases.keep(this.#spec, grant, term);
  }

  /** Gives the lease the deadline of its session, or releases it if the session is over. */
  async #join(cell: Cell, grant: Grant, session: Session): Promise<KeptLease | KunciError> {
    const { leases, links } = cell;
    if (!grant.inSession) throw wrongAnswer();
    if (session.isOverdue) {
      const term = await this.#renewAtOnce(cell, grant, session);
      if (term instanceof KunciError && !session.loss) return term;
    }
    const lease = leases.join(this.#spec, { ...grant, ...grant.inSession }, session);
    const loss = lossAt(lease.facts, links.clock.now());
    if (!loss) return lease;
    void cell.release(lease.names);
    return leaseEnded(loss);
  }

  /** After a wait the client doesn't know when the lease began, and a repeated grant may have little left. */
  #isExact({ sentAt, remainingMs }: Term): boolean {
    const { marginMs, ttlMs } = this.#spec.timing;
    return this.#cells.home.links.clock.now() - sentAt <= marginMs && remainingMs >= ttlMs / 2;
  }

  /**
   * Gives the lease its full time and an exact deadline, or returns how it has ended. In an overdue session, only a
   * renewal after the keep that sets a new deadline counts, because that keep doesn't show that the lease still exists.
   */
  async #renewAtOnce(cell: Cell, { leaseId, members }: GrantNames, session?: Session): Promise<Term | KunciError> {
    const { links, settings } = cell;
    const { timing } = this.#spec;
    const resource = members?.[0] ?? this.#spec.resource;
    const giveUpAt = steadyNow() + Math.min(timing.ttlMs, settings.retryTimeoutMs);
    const round = new Round(links, { op: "N", resource, leaseId }, timing.answerWithinMs);
    try {
      for (let failures = 0; ; round.beginAnew()) {
        // A renewal would keep the whole session.
        if (session?.loss) return leaseEnded(session.loss);
        const wasOverdue = session?.isOverdue;
        const renewal = renewalOf(await round.attempt(this.#cancellation), links.count);
        if (renewal.type === "ended") return leaseEnded(renewal.how);
        // After a pause of the process, even this answer may be too old.
        const isFresh = renewal.type === "renewed" && links.clock.now() < deadlineOf(renewal, timing);
        if (isFresh && !session?.isOverdue) {
          if (wasOverdue) continue;
          return renewal;
        }
        if (links.clock.now() < this.#outlastsUntil) links.hurry();
        else if (steadyNow() >= giveUpAt) {
          const message = "the lock was granted, and no server has answered since";
          throw new KunciError(message, { kind: "unreachable", certainty: "unknown", retry: "anytime" });
        }
        if (isFresh || renewal.type === "refused" || ++failures % links.count === 0) {
          await round.pause(timing.retryAfterMs, this.#cancellation);
        }
      }
    } finally {
      round.end();
    }
  }
}

/** The fields are copied by name, because a rest pattern and a spread would be a tenth of an acquire's cost. */
function requestOf(spec: LockSpec, wait: Wait): AcquireRequest {
  const { resource, owner, requestId = randomRequestId(), timing, lockDelayMs, metadata, mode, also, any, job } = spec;
  return {
    op: "A",
    resource,
    owner,
    requestId,
    ttlMs: timing.ttlMs,
    wait,
    lockDelayMs,
    metadata,
    mode,
    also,
    any,
    job,
  };
}

/** Returns whether the server asks for the same request again later, as at a limit on the rate. */
function isTemporary({ kind, retry }: KunciError): boolean {
  return kind === "refused" && retry === "after";
}

/** Redirects, a move and the begin of a session count towards the wait, but the request is sent even after its end. */
function afterWaiting(request: AcquireRequest, waitedMs: number): AcquireRequest {
  return request.wait === "try" ? request : { ...request, wait: Math.max(request.wait - Math.floor(waitedMs), 1) };
}

/** Returns what is left of a wait, or throws when it is over. */
function restOf(wait: Wait, waitedMs: number): Wait {
  if (wait === "try") return wait;
  if (wait - waitedMs < 1) throw timedOut();
  return Math.floor(wait - waitedMs);
}
