// Repeats an acquire, or the begin of its session, until a server has decided it.

import type { Cancellation } from "../cancellation.js";
import { timedOut } from "../errors.js";
import type { Decided, Round } from "../links/round.js";
import { steadyNow } from "../timers.js";
import { PAUSE_MS } from "../wire/refusal.js";
import type { Wait } from "../wire/request.js";
import type { Settings } from "./engine.js";
import type { Retries } from "./retries.js";

/** How long an answer may take after the wait. A server refuses a try that it couldn't propose within 2 s. */
const ANSWER_WITHIN_MS = 2_000;
/** How long all tries may take after the wait, however short the retry timeout is. */
const DECIDED_WITHIN_MS = 5_000;
/** A try that took this long has reached a server. */
const WAITED_LONG_MS = 1_000;

interface Asking {
  readonly round: Round;
  readonly retries: Retries;
  readonly wait: Wait;
  readonly cancellation: Cancellation;
}

export function answerWithinMs(wait: Wait): number {
  return (wait === "try" ? 0 : wait) + ANSWER_WITHIN_MS;
}

/** Throws when the retry timeout is over, when no server can be reached, or at the cancellation. */
export async function decide(asking: Asking, { retryTimeoutMs, outageMs = 0 }: Settings): Promise<Decided> {
  const { round, retries, wait, cancellation } = asking;
  // A single slow try may have been a wait in the queue, but all tries together have a limit.
  const waitEndsAt = steadyNow() + (wait === "try" ? 0 : wait);
  const giveUpAt = waitEndsAt + retryTimeoutMs + outageMs;
  round.endsAt = giveUpAt + Math.max(DECIDED_WITHIN_MS - retryTimeoutMs, 0);
  // A try at the last moment would only turn a certain refusal into an unknown outcome.
  const hasTimeAfter = (pauseMs: number) => steadyNow() + pauseMs + PAUSE_MS < round.endsAt;
  // All connections can break at one moment although the servers are there, so each is made once more.
  let mayBeCut = true;
  let hadOutage = retries.mayBeQueued;
  for (;;) {
    const triedAt = steadyNow();
    const attempt = await round.attempt(cancellation).catch((reason: unknown) => {
      // The caller has gone during a try.
      retries.certainty = "unknown";
      throw reason;
    });
    if (round.wasResent) retries.unanswered();
    if (attempt.type === "decided") return attempt;
    const now = steadyNow();
    const mayHaveArrived = attempt.type === "passing" || (attempt.type === "failed" && attempt.mayBeSent);
    if (mayHaveArrived && now - triedAt >= WAITED_LONG_MS) {
      retries.waited();
      mayBeCut = true;
    }
    if (attempt.type !== "none_left") retries.note(attempt);
    // The cluster's time stood still without a leader, so its wait ends later.
    const isStillQueued = wait !== "try" && now >= waitEndsAt && attempt.type === "failed" && attempt.isNodeUp;
    if (isStillQueued && (hadOutage || round.wasResent)) throw timedOut("unknown");
    hadOutage ||= now < waitEndsAt;
    if (wait !== "try" && retries.mayBeQueued) round.links.hurry();
    if (attempt.type === "failed" && hasTimeAfter(0)) continue;
    if (attempt.type === "failed" || now >= giveUpAt) throw retries.error();
    if (attempt.type === "passing") mayBeCut = true;
    else if (mayBeCut && retries.certainty === "unknown") mayBeCut = false;
    else retries.outlast(outageMs, now);
    const pauseMs = attempt.type === "passing" ? retries.pauseAfter(attempt, now) : PAUSE_MS;
    if (!hasTimeAfter(pauseMs)) throw retries.error();
    round.beginAnew();
    await round.pause(pauseMs, cancellation);
  }
}
