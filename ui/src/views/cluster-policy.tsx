// The limits of the policy that a single lock can run into.
import type { PolicyBody } from "../api/types";
import { Fact } from "../parts/text";
import { count, duration } from "../parts/words";
import { usePoll } from "../state/poll";

const EVERY_MS = 10_000;

export function ClusterPolicy() {
  const policy = usePoll<PolicyBody>("policy", EVERY_MS).answer?.body.policy;
  if (!policy) return null;
  return (
    <section aria-label="Policy">
      <h2>
        Policy <span class="dim">upper limits for one lock</span>
      </h2>
      <dl class="facts numbers">
        <Fact name="holders">{count(policy.holdersPerResourceMax)}</Fact>
        <Fact name="waiters">{count(policy.waitersPerResourceMax)}</Fact>
        <Fact name="TTL">{duration(policy.ttlMsMax)}</Fact>
        <Fact name="time held">{duration(policy.totalHoldMsMax)}</Fact>
        <Fact name="lock-delay">{duration(policy.lockDelayMsMax)}</Fact>
        <Fact name="time closed after a release">{duration(policy.closeMsMax)}</Fact>
      </dl>
    </section>
  );
}
