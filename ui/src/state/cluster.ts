// Polls the cluster's status once a second, in every view.
import { computed, signal } from "@preact/signals";
import { get, Refusal } from "../api/call";
import type { ClusterBody, ClusterNode } from "../api/types";
import { cellLabel, plain } from "../parts/words";
import { failedCells, federation, noteOwnCell, ownCell } from "./cells";
import { now } from "./clock";
import { poll, type Polled } from "./poll";
import { headlines, isBestEffort, isLeaderless, warnings, type Finding } from "./service";

const EVERY_MS = 1_000;
/** What is older than this is called old. */
export const OLD_MS = 3_000;

export const cluster = signal<Polled<ClusterBody>>({ answer: null, error: null });

/** The last change of leader that this page saw. */
export const leaderChange = signal<{ from: number | null; to: number | null; at: number } | null>(null);
/** Since when this node has known no leader. */
const leaderlessSince = signal<number | null>(null);
const begun = performance.now();

let polling: { again: () => void } | undefined;

/** Asks at once, and not only after the long pause that follows a denial. */
export function askAgain(): void {
  polling?.again();
}

export function start(): void {
  polling = poll<ClusterBody>(
    (ends) => get<ClusterBody>("cluster", ends),
    EVERY_MS,
    (told) => {
      if ("error" in told) {
        const isDenied = told.error instanceof Refusal && told.error.isDenied;
        // What may no longer be seen isn't shown any longer.
        cluster.value = { answer: isDenied ? null : cluster.value.answer, error: told.error };
        return;
      }
      noteOwnCell(told.answer);
      const before = cluster.value.answer?.body.leader;
      const leader = told.answer.body.leader;
      if (leader === null) leaderlessSince.value ??= told.answer.sentAt;
      else leaderlessSince.value = null;
      if (before !== undefined && before !== leader) {
        // From the last leader that was known, over the time without one.
        const last = leaderChange.value;
        const from = before ?? (last?.to === null ? last.from : null);
        leaderChange.value = { from, to: leader, at: told.answer.sentAt };
      }
      cluster.value = { answer: told.answer, error: null };
    },
  );
}

/** Why this node doesn't say how the cluster stands, when that is because of who asks. */
export const denied = computed<Refusal | null>(() => {
  const { error } = cluster.value;
  return error instanceof Refusal && error.isDenied ? error : null;
});

/** For how long this node hasn't answered, in ms. */
export const silentMs = computed(() => (denied.value ? 0 : now.value - (cluster.value.answer?.sentAt ?? begun)));

/** A word or two for why no lock is granted; null while locks are granted, or nothing is known. */
export const outage = computed<string | null>(() => {
  const body = cluster.value.answer?.body;
  if (!body) return null;
  const { granting, reasons } = body.verdict;
  return granting ? null : reasons.some(isLeaderless) ? "no leader" : "not granting";
});

/** Whether locks are served and how much more may fail, then what else there is to look at. Empty until this node answers. */
export const findings = computed<Finding[]>(() => {
  const { answer, error } = cluster.value;
  const found: Finding[] = [];
  if (silentMs.value > OLD_MS && (error || answer)) {
    const seconds = Math.floor(silentMs.value / 1000);
    const old = answer ? ` What you see is ${seconds} s old.` : "";
    found.push({ level: "bad", text: `This node doesn't answer.${old}`, isOfThisNode: true });
    return found;
  }
  if (denied.value && !denied.value.isUnauthenticated) {
    found.push({ level: "warn", text: "You can't see the health of the cluster, because your roles lack the `monitor` right." });
  }
  if (!answer) return found;
  const body = answer.body;
  const since = Math.max(0, Math.floor((now.value - (leaderlessSince.value ?? now.value)) / 1000));
  found.push(...headlines(body, `No leader for ${since} s, so no lock is read, granted or renewed here`));
  if (isBestEffort(body)) {
    const text = "Best effort: this cluster serves without a quorum, so a lock may get two holders when a node dies or the network splits.";
    found.push({ level: "warn", text });
  }
  found.push(...warnings(body));
  const cell = ownCell.value;
  if (cell === undefined) return found;
  return [...found.map((one) => ({ ...one, text: `In ${cellLabel(cell)}: ${one.text}` })), ...federationFindings()];
});

function federationFindings(): Finding[] {
  const found: Finding[] = [];
  const failed = failedCells.value.map(({ name, state }) => `${plain(name)} (${state})`);
  if (failed.length > 0) {
    found.push({ level: "bad", text: `This node can't serve the locks of ${failed.length === 1 ? "cell" : "cells"} ${failed.join(", ")}.` });
  }
  const moving = new Set(federation.value.answer?.body.moves.map((move) => move.namespace)).size;
  if (moving > 0) {
    const what = moving === 1 ? "1 namespace is" : `${moving} namespaces are`;
    found.push({ level: "warn", text: `${what} moving between cells.` });
  }
  return found;
}

/** The other members that were up when this one last answered, for a way out when this one is in trouble. */
export const others = computed<ClusterNode[]>(() => {
  const body = cluster.value.answer?.body;
  return body?.nodes.filter((node) => node.id !== body.nodeId && node.healthy) ?? [];
});

/** The dashboard of a node; null for an address that isn't `host:port`, which comes from the cluster and may be anything. */
export function dashboardOf(node: ClusterNode): string | null {
  if (!/^(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+):\d{1,5}$/.test(node.address)) return null;
  return `${location.protocol}//${node.address}/${location.search}${location.hash}`;
}
