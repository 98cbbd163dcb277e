// The holders of a lock in one cell of a list. An exclusive lock is the usual one, and has no mark.
import type { Listed } from "../api/types";
import { Foreign } from "./text";
import { count } from "./words";

/** Who holds a lock and how, or why nobody does. Of several holders it names one. */
export function HeldBy({ lock }: { lock: Listed }) {
  const others = (lock.holderCount ?? 1) - 1;
  return (
    <span class="held-by">
      {lock.closure && <span class="state warn">closed</span>}
      {lock.key && <span class="tag">key</span>}
      {lock.mode === "shared" && <span class="tag">shared</span>}
      {lock.permitsOf !== undefined && (
        <span class="tag">
          {count(lock.permitsUsed ?? 0)} of {count(lock.permitsOf)}
          <span class="wide"> permits</span>
        </span>
      )}
      {lock.held ? <Foreign text={lock.holder ?? ""} /> : <Nobody lock={lock} />}
      {others > 0 && <span class="dim">+{count(others)}</span>}
    </span>
  );
}

function Nobody({ lock }: { lock: Listed }) {
  if (lock.closure) return <Foreign text={lock.closure.reason} />;
  return <span class="dim">{lock.lockDelayMs === undefined ? "nobody" : "closed after its last lease"}</span>;
}
