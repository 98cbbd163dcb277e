// Locks as rows: the same columns wherever locks are listed.
import type { ComponentChildren } from "preact";
import type { Listed } from "../api/types";
import { HeldBy } from "./held-by";
import { FederatedRows } from "./federated-rows";
import { Bar, Elapsed, LockLink, Remaining } from "./text";
import { count } from "./words";
import { now } from "../state/clock";

interface LockRowsProps {
  label: string;
  count: number;
  at: (index: number) => { lock: Listed; sentAt: number } | undefined;
  onVisible?: (first: number, last: number) => void;
  empty: ComponentChildren;
  most?: number;
}

const HEAD = ["lock", "holder", "token", "remaining", "", "held for", "waiting"];

export function LockRows({ label, count: rows, at, ...more }: LockRowsProps) {
  const cells = (index: number) => {
    const found = at(index);
    if (!found) return [];
    const { lock, sentAt } = found;
    const waiting = lock.queueLength > 0 ? <b class="waiting">{count(lock.queueLength)}</b> : <span class="dim">0</span>;
    if (!lock.held) {
      const left = lock.lockDelayMs === undefined ? null : <Remaining ms={lock.lockDelayMs} sentAt={sentAt} />;
      return [<LockLink resource={lock.resource} />, <HeldBy lock={lock} />, "", left, "", "", waiting];
    }
    return [
      <LockLink resource={lock.resource} />,
      <HeldBy lock={lock} />,
      lock.fencingToken,
      <Remaining ms={lock.remainingMs ?? 0} sentAt={sentAt} of={lock.ttlMs} />,
      <Left lock={lock} sentAt={sentAt} />,
      <Elapsed ms={lock.heldMs ?? 0} sentAt={sentAt} />,
      waiting,
    ];
  };
  return (
    <FederatedRows
      label={label}
      columns="locks"
      head={HEAD}
      count={rows}
      cells={cells}
      name={(index) => at(index)?.lock.resource ?? String(index)}
      from={(index) => at(index)?.lock.cell}
      {...more}
    />
  );
}

function Left({ lock, sentAt }: { lock: Listed; sentAt: number }) {
  const left = (lock.remainingMs ?? 0) - (now.value - sentAt);
  const part = left / (lock.ttlMs ?? 1);
  return <Bar part={part} level={part < 1 / 3 ? "warn" : ""} />;
}
