// Repeats a release or a cancel in the background, because a lease or a waiter in a session doesn't expire.
// It keeps no process alive: the session of a process that has exited expires.

import { Cancellation } from "../cancellation.js";
import type { Links } from "../links/links.js";
import { Round } from "../links/round.js";
import { steadyNow } from "../timers.js";
import type { Outcome } from "../wire/answer.js";
import { endingOf, errorOf } from "../wire/refusal.js";
import type { CancelRequest, ReleaseRequest } from "../wire/request.js";
import type { Session } from "./session.js";

const TRY_EVERY_MS = 1_000;

export type CleanUp = ReleaseRequest | CancelRequest;

export function releaseOf(lease: Omit<ReleaseRequest, "op" | "closeMs">, closeMs = 0, cause?: string): ReleaseRequest {
  return { op: "R", resource: lease.resource, leaseId: lease.leaseId, closeMs, cause, session: lease.session };
}

/** Returns once nothing is left of the lease or the waiter, or once the session is over. */
export async function cleanUp(request: CleanUp, session: Session, links: Links): Promise<void> {
  const { resource } = request;
  const round = new Round(links, request, TRY_EVERY_MS);
  let next: CleanUp | undefined = request;
  let redirectedSince: number | undefined;
  while (next === request && !session.loss) {
    const triedAt = steadyNow();
    const attempt = await round.attempt();
    if (attempt.type === "decided") {
      const { outcome } = attempt;
      if (outcome.type !== "granted") next = repeatAfter(request, outcome);
      else
        next = releaseOf({
          resource: outcome.members?.[0] ?? resource,
          leaseId: outcome.leaseId,
          session: session.proof,
        });
      // A node that lags may redirect wrongly. Within a TTL the session's keeps find the leader, which doesn't.
      redirectedSince = outcome.type === "refused" && outcome.redirect ? (redirectedSince ?? triedAt) : undefined;
      if (triedAt - (redirectedSince ?? triedAt) > session.timing.ttlMs) next = undefined;
    }
    if (attempt.type !== "failed") round.beginAnew();
    if (next !== request || attempt.type === "none_left") continue;
    await round.pause(triedAt + TRY_EVERY_MS - steadyNow(), new Cancellation());
  }
  round.end();
  if (next && !session.loss) await cleanUp(next, session, links);
}

/** Returns what to send again after a server's decision, or nothing if the lease or the waiter is gone. */
export function repeatAfter(request: CleanUp, outcome: Outcome): CleanUp | undefined {
  if (outcome.type !== "refused" || endingOf(outcome)) return undefined;
  const hasOption = request.op === "R" && (request.closeMs > 0 || request.cause !== undefined);
  return hasOption && errorOf(outcome).retry === "never" ? releaseOf(request) : request;
}
