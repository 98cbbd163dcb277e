// Runs the attempts of one request, one on each connection. It follows redirects and accepts late answers.

import type { Cancellation } from "../cancellation.js";
import { steadyNow } from "../timers.js";
import type { Announcement, Outcome } from "../wire/answer.js";
import { BEST_EFFORT, PAUSE_MS, pauseOf, type Refusal } from "../wire/refusal.js";
import type { LeaderRequest } from "../wire/request.js";
import { Call, type CallEvent } from "./call.js";
import type { Link } from "./link.js";
import type { Links } from "./links.js";

/** The pause after the leader's process has ended: the members elect another in about this time. */
const ELECTION_MS = 50;
const REDIRECTS_MAX = 3;
/** The most slow tries whose answers are waited for. They span more than a TTL, or more than a minute. */
const LATE_CALLS_MAX = 16;

/** A server's decision, and the time before its request was sent. */
export interface Decided {
  readonly type: "decided";
  readonly outcome: Outcome;
  readonly sentAt: number;
}

/** A refusal after which the same request may succeed in a moment, at this node or another. */
export interface Passing {
  readonly type: "passing";
  readonly refusal: Refusal;
  readonly afterMs: number;
}

export interface Failed {
  readonly type: "failed";
  readonly why: string;
  readonly mayBeSent: boolean;
  /** Whether it has run out of time on a connection that still works. */
  readonly isNodeUp?: boolean;
  /** Whether it went to an address that the client has learned from a list of members. */
  readonly isLearned: boolean;
}

export type Attempt = Decided | Passing | Failed | { readonly type: "none_left" };

/** Where and when one call of a try went. */
interface Hop {
  readonly link: Link;
  readonly sentAt: number;
  readonly redirects: number;
}

export class Round {
  /** If this is set, it gets the late decisions. Otherwise one of them ends the current or the next try. */
  onLate: ((decided: Decided) => void) | undefined;
  /** Whether the round has turned to a new leader while a call that may take effect had no answer. */
  wasResent = false;
  /** No call is waited for beyond this time of {@link steadyNow}. */
  endsAt: number = Infinity;
  readonly links: Links;
  readonly #request: LeaderRequest;
  readonly #withinMs: number;
  #tried: Link[] = [];
  /** The newest announcement at the last call or pause. */
  #announcement: Announcement | undefined;
  #current: Call | undefined;
  #lateCalls: Call[] = [];
  #lateDecision: Decided | undefined;
  #resolve: ((attempt: Attempt) => void) | undefined;

  /** The next connection is tried when an answer takes longer than `withinMs`. */
  constructor(links: Links, request: LeaderRequest, withinMs: number) {
    this.links = links;
    this.#request = request;
    this.#withinMs = withinMs;
  }

  get isUnderWay(): boolean {
    return this.#current !== undefined;
  }

  /** Whether the answer to a slow try may still come. */
  get hasLateCalls(): boolean {
    return this.#lateCalls.length > 0;
  }

  /** Tries the best connection that this round hasn't tried, and where its redirects lead. */
  attempt(cancellation?: Cancellation): Promise<Attempt> {
    const start = (resolve: (attempt: Attempt) => void) => this.start(resolve);
    return cancellation ? cancellation.wait(start) : new Promise(start);
  }

  /** Does the same without a promise. `resolve` is called once; for a failure, perhaps within this call or {@link end}. */
  start(resolve: (attempt: Attempt) => void): void {
    this.#resolve = resolve;
    const link = this.#hasLateSuccess ? undefined : this.links.pick(this.#tried);
    if (link) this.#send(link, 0);
    else this.#settle({ type: "none_left" });
  }

  /** Lets each connection be tried once more. */
  beginAnew(): void {
    this.#tried = [];
  }

  /** Sleeps until the time is over, or a new leader was announced since the last call. */
  async pause(ms: number, cancellation: Cancellation): Promise<void> {
    const { cluster, onNewLeader } = this.links;
    if (this.#announcement === cluster.announcement) await cancellation.sleep(ms, onNewLeader);
    this.#announcement = cluster.announcement;
  }

  /** Withdraws every try. Whoever makes a round has to end it. */
  end(): void {
    for (const call of this.#lateCalls) call.withdraw();
    this.#settle({ type: "none_left" });
  }

  /** A late refusal counts only if no later try has an answer, because a held lock may be free by then. */
  get #hasLateSuccess(): boolean {
    return this.#lateDecision !== undefined && this.#lateDecision.outcome.type !== "refused";
  }

  #send(link: Link, redirects: number): void {
    const hop = { link, redirects, sentAt: this.links.clock.now() };
    const call: Call = new Call(this.#request, (event) => {
      if (call === this.#current) this.#heard(call, hop, event);
      else this.#heardLate(call, hop, event);
    });
    this.#tried.push(link);
    this.#current = call;
    this.#announcement = this.links.cluster.announcement;
    link.send(call, Math.min(this.#withinMs, Math.max(this.endsAt - steadyNow(), 0)));
  }

  #heard(call: Call, hop: Hop, event: CallEvent): void {
    const { cluster } = this.links;
    const { isLearned } = hop.link;
    this.#current = undefined;
    if (event.type === "late" && this.#lateCalls.push(call) > LATE_CALLS_MAX) this.#lateCalls.shift()?.withdraw();
    if (event.type === "answered") {
      if (event.outcome.type === "moved")
        this.#follow(cluster.leads(event.outcome.leader, hop.link), hop.redirects + 1);
      else this.#settle(this.#check(hop, event.outcome));
    } else if (call.isOvertaken) {
      this.#resend({ type: "failed", why: event.why, mayBeSent: event.type === "late", isLearned }, hop.redirects + 1);
    } else if (event.type === "late") {
      cluster.answersLate(hop.link.node);
      const isNodeUp = hop.link.health === "up";
      this.#settle({ type: "failed", why: event.why, mayBeSent: true, isLearned, isNodeUp });
    } else {
      cluster.leadsNoMore(hop.link.node);
      const mayBeSent = event.type === "no_answer";
      if (mayBeSent || hop.redirects === 0) this.#settle({ type: "failed", why: event.why, mayBeSent, isLearned });
      else this.#settle(noLeader(`redirected, and ${event.why}`, ELECTION_MS));
    }
  }

  #heardLate(call: Call, hop: Hop, event: CallEvent): void {
    this.#lateCalls = this.#lateCalls.filter((other) => other !== call);
    if (event.type !== "answered") return;
    if (event.outcome.type === "moved") {
      this.links.cluster.leads(event.outcome.leader, hop.link);
      return;
    }
    const attempt = this.#check(hop, event.outcome);
    if (attempt.type !== "decided" || this.#hasLateSuccess) return;
    if (this.onLate) this.onLate(attempt);
    else this.#lateDecision = attempt;
    if (this.#hasLateSuccess && this.isUnderWay) this.#settle(attempt);
  }

  /** Repeats an overtaken call on the best link. That counts as a redirect, so that a try has a limit. */
  #resend(failed: Failed, redirects: number): void {
    this.wasResent ||= failed.mayBeSent;
    this.beginAnew();
    const link = this.links.pick(this.#tried);
    if (link && redirects <= REDIRECTS_MAX) this.#send(link, redirects);
    else this.#settle(failed);
  }

  #follow(leader: string, redirects: number): void {
    const link = this.links.follow(leader, this.#tried);
    if (link && redirects <= REDIRECTS_MAX) this.#send(link, redirects);
    else this.#settle(noLeader(`redirects don't lead to the leader; the last one named ${leader}`, PAUSE_MS));
  }

  /** Tells a decision from a passing refusal, and notes what the answer says about the leader. */
  #check({ link, sentAt }: Hop, outcome: Outcome): Decided | Passing {
    const { cluster } = this.links;
    const afterMs = outcome.type === "refused" ? pauseOf(outcome) : undefined;
    if (outcome.type !== "refused" || afterMs === undefined) {
      // A node that knows no leader redirects to another cell too.
      const isRedirect = outcome.type === "refused" && outcome.redirect;
      if (outcome !== BEST_EFFORT && !isRedirect) cluster.leads(link.node, link);
      return { type: "decided", outcome, sentAt };
    }
    if (outcome.code === "no_leader" || outcome.code === "no_quorum") cluster.leadsNoMore(link.node);
    return { type: "passing", refusal: outcome, afterMs };
  }

  #settle(attempt: Attempt): void {
    const hasAnswer = attempt.type === "decided" || attempt.type === "passing";
    const { given } = this.links.cluster;
    const explained = attempt.type === "failed" ? { ...attempt, why: given.explained(attempt.why) } : attempt;
    const result = hasAnswer ? attempt : (this.#lateDecision ?? explained);
    const resolve = this.#resolve;
    this.#current?.withdraw();
    this.#current = this.#resolve = this.#lateDecision = undefined;
    resolve?.(result);
  }
}

function noLeader(detail: string, afterMs: number): Passing {
  return {
    type: "passing",
    refusal: { type: "refused", code: "no_leader", certainty: "not_applied", detail },
    afterMs,
  };
}
