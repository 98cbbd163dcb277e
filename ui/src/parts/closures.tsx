// Shows maintenance blocks ("closures" in the API) above every view, because a forgotten one looks like an outage.
import { useState } from "preact/hooks";
import { Refusal } from "../api/call";
import type { Closure, ClosuresBody, Scope } from "../api/types";
import { usePoll } from "../state/poll";
import { Foreign, Remaining } from "./text";

const EVERY_MS = 2_000;
/** More than these would push the view off the screen. */
const SHOWN = 3;

export function Closures() {
  const { answer, error } = usePoll<ClosuresBody>("closures", EVERY_MS);
  const [showsAll, setShowsAll] = useState(false);
  // What may no longer be seen isn't shown any longer.
  if (!answer || (error instanceof Refusal && error.isDenied)) return null;
  const { closures } = answer.body;
  if (closures.length === 0) return null;
  return (
    <section class="closures" aria-label="Maintenance blocks">
      {(showsAll ? closures : closures.slice(0, SHOWN)).map((closure) => (
        <p key={closure.id}>
          <Closed closure={closure} sentAt={answer.sentAt} />
        </p>
      ))}
      {closures.length > SHOWN && (
        <button type="button" aria-expanded={showsAll} onClick={() => setShowsAll(!showsAll)}>
          {showsAll ? "Show fewer" : `Show all ${closures.length} maintenance blocks`}
        </button>
      )}
    </section>
  );
}

/** What is closed, until when and why, in one line. */
export function Closed({ closure, sentAt }: { closure: Closure; sentAt: number }) {
  const { id, reason, remainingMs } = closure;
  return (
    <>
      <b>
        Closed for maintenance: <ScopeName scope={closure} />
      </b>
      {" · "}
      <Foreign text={reason} />
      {" · "}
      {remainingMs === undefined ? "until it is opened" : "time left: "}
      {remainingMs !== undefined && <Remaining ms={remainingMs} sentAt={sentAt} />}
      <span class="dim">
        {" · id "}
        <Foreign text={id} />
      </span>
    </>
  );
}

export function ScopeName({ scope }: { scope: Scope }) {
  if (scope.resource !== undefined) return <Foreign text={scope.resource} />;
  if (!scope.prefix) return <>all locks</>;
  return (
    <>
      all locks that begin with <Foreign text={scope.prefix} />
    </>
  );
}
