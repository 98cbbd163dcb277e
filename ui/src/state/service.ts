// Puts a node's verdict into words: whether locks are granted, and how many more nodes may fail.
import type { ClusterBody, Notice } from "../api/types";

/** Something to know about the cluster, in a sentence. */
export interface Finding {
  level: "bad" | "warn" | "good";
  text: string;
  /** Whether another node may know better. */
  isOfThisNode?: boolean;
}

/** Whether a cluster serves without a quorum. */
export function isBestEffort(body: Pick<ClusterBody, "agreement">): boolean {
  return body.agreement !== "quorum";
}

export function isLeaderless({ code }: Notice): boolean {
  return code === "no_leader" || code === "no_quorum";
}

/**
 * The first lines about a cluster: each reason for which it grants no lock, or else how many nodes may fail. The reason for a
 * missing leader follows the words `leaderless`.
 */
export function headlines(body: Pick<ClusterBody, "verdict" | "agreement" | "nodes">, leaderless: string): Finding[] {
  const { granting, reasons } = body.verdict;
  if (granting) return [service(body)];
  return reasons.map((reason) => {
    if (isLeaderless(reason)) return { level: "bad", text: `${leaderless}: ${reason.message}.`, isOfThisNode: true };
    const advice = reason.code === "no_cluster" ? " If other nodes have a cluster, `kunci cluster add` takes it in. Only if all nodes are new, run `kunci cluster form`." : "";
    return { level: "bad", text: `No lock is granted: ${reason.message}.${advice}`, isOfThisNode: reason.code === "removed" };
  });
}

export function warnings(body: Pick<ClusterBody, "verdict">): Finding[] {
  return body.verdict.warnings.map(({ message }) => ({ level: "warn", text: message }));
}

/** What follows for locks from which nodes are up, when one of them leads. */
export function service(body: Pick<ClusterBody, "agreement" | "nodes">): Finding {
  const voters = body.nodes.filter((node) => node.role !== "learner");
  const up = voters.filter((node) => node.healthy);
  const spare = up.length - (isBestEffort(body) ? 1 : Math.floor(voters.length / 2) + 1);
  if (voters.length === 1) {
    return { level: "warn", text: "Locks are served by a single node: while it is down, nobody gets or renews one." };
  }
  const down = voters.filter((node) => !node.healthy).map((node) => node.id);
  const state = down.length === 0 ? `all ${voters.length} nodes are up` : `node ${down.join(" and ")} ${down.length === 1 ? "is" : "are"} down`;
  if (spare <= 0) return { level: "warn", text: `Locks are served, but ${state}: if one more fails, nobody gets or renews a lock.` };
  const more = down.length === 0 ? "" : " more";
  return { level: down.length === 0 ? "good" : "warn", text: `Locks are served: ${state}, and ${spare}${more} may fail.` };
}
