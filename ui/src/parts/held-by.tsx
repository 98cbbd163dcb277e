// Shows a lock's mode and holders in one cell of a list.
import { Fragment } from "preact";
import { lockPath } from "../api/call";
import type { Listed, StatusBody } from "../api/types";
import { usePoll } from "../state/poll";
import { Foreign } from "./text";
import { count } from "./words";

/** A list names this many holders of a lock and counts the rest. The view of the lock has more. */
const NAMED_MAX = 3;
const EVERY_MS = 10_000;

/** Who holds a lock and in which mode, or why nobody does. */
export function HeldBy({ lock }: { lock: Listed }) {
  return (
    <span class="held-by">
      {lock.closure && <span class="state warn">closed</span>}
      {lock.key && <span class="tag">{lock.metadata ?? "key"}</span>}
      {lock.key && !lock.held && <span class="tag">waits</span>}
      {lock.mode === "shared" && <span class="tag">shared</span>}
      {lock.permitsOf !== undefined && (
        <span class="tag">
          {count(lock.permitsUsed ?? 0)} of {count(lock.permitsOf)} permits
        </span>
      )}
      {lock.forced && <span class="state bad">forced</span>}
      <Holders lock={lock} />
    </span>
  );
}

function Holders({ lock }: { lock: Listed }) {
  if (!lock.held && !lock.key) return <Nobody lock={lock} />;
  if ((lock.holderCount ?? 1) === 1) return <Foreign text={lock.holder ?? ""} />;
  // A new key makes it ask again at once when the list shows that the holders have changed.
  return <Several key={`${lock.fencingToken} ${lock.holderCount}`} lock={lock} />;
}

/** The response for a list has only one holder of each lock, so the others come from the lock's status. */
function Several({ lock }: { lock: Listed }) {
  const holders = usePoll<StatusBody>(lockPath(lock.resource), EVERY_MS).answer?.body.holders ?? [];
  const others = holders.filter((one) => one.fencingToken !== lock.fencingToken).map((one) => one.holder);
  const names = [lock.holder ?? "", ...others].slice(0, NAMED_MAX);
  const unnamed = (lock.holderCount ?? 1) - names.length;
  return (
    <>
      <span class="names">
        {names.map((name, index) => (
          <Fragment key={index}>
            {index > 0 && " "}
            <span>
              <Foreign text={name} />
              {index < names.length - 1 && ","}
            </span>
          </Fragment>
        ))}
      </span>
      {unnamed > 0 && <span class="dim">and {count(unnamed)} more</span>}
    </>
  );
}

function Nobody({ lock }: { lock: Listed }) {
  if (lock.forced) return <Foreign text={`waits for ${lock.forced.map((one) => one.holder).join(", ")} to let go`} />;
  if (lock.closure) return <Foreign text={lock.closure.reason} />;
  if (lock.done) return <span class="state good">done</span>;
  if (lock.paused) return <span class="state warn">paused after a failed run</span>;
  return <span class="dim">{lock.lockDelayMs === undefined ? "nobody" : "closed after its last lease"}</span>;
}
