// One session: whose it is, which locks it holds, and the way to end it.
import { Fragment } from "preact";
import { useState } from "preact/hooks";
import { cellHeader, lockPath, post, Refusal } from "../api/call";
import type { ForcedBody, Session, SessionStatusBody, StatusBody } from "../api/types";
import { EndDialog } from "../parts/end-dialog";
import { OtherLocks } from "../parts/force";
import { PageLinks, pagePath } from "../parts/paging";
import { Rows } from "../parts/rows";
import { Elapsed, Empty, Fact, Foreign, LockLink, Remaining } from "../parts/text";
import { View } from "../parts/view";
import { cellLabel, clientName, count, duration } from "../parts/words";
import { usePoll } from "../state/poll";
import { may } from "../state/rights";
import { toSession } from "../state/route";

const EVERY_MS = 1_000;
/** The dialog names the locks of this many leases. */
const NAMED_MAX = 20;
const OTHER_LOCKS_EVERY_MS = 10_000;

export function SessionView({ id, after, cell }: { id: string; after: string; cell: string | undefined }) {
  const path = pagePath(`sessions/${id}`, after);
  const polled = usePoll<SessionStatusBody>(path, EVERY_MS, cell);
  const [meant, setMeant] = useState<SessionStatusBody | null>(null);
  const isGone = polled.error instanceof Refusal && polled.error.problem.code === "not_holder";
  const answer = isGone ? null : polled.answer;
  return (
    <View
      title={`Session ${id}`}
      fills
      {...(isGone ? {} : { seen: { polled, everyMs: EVERY_MS } })}
      curl={[{ path, cell }]}
      tools={
        <>
          {cell !== undefined && <span class="tag">{cellLabel(cell)}</span>}
          <PageLinks first={toSession(id, cell)} after={after} next={answer?.body.next} />
          {/* The empty name is covered only by a rule for all resources, which this needs. */}
          {may("force", "") && (
            <button type="button" class="danger" disabled={!answer} onClick={() => setMeant(answer?.body ?? null)}>
              End session…
            </button>
          )}
        </>
      }
    >
      {isGone && (
        <Empty>
          This session has ended, or never began in this cluster. <a href="#/sessions">Go to the sessions</a>
        </Empty>
      )}
      {!isGone && !answer && <Empty>{polled.error ? "Could not be loaded." : "Loading…"}</Empty>}
      {answer && <Facts session={answer.body} sentAt={answer.sentAt} />}
      {answer && <Leases leases={answer.body.leases} />}
      {meant && <EndSession session={answer?.body ?? meant} cell={cell} isGone={isGone} onClose={() => setMeant(null)} onDone={polled.again} />}
    </View>
  );
}

function Facts({ session, sentAt }: { session: Session; sentAt: number }) {
  return (
    <dl class="facts holder">
      <Fact name="owner">
        <Foreign text={session.owner} />
      </Fact>
      <Fact name="client">
        <Foreign text={clientName(session)} /> {session.guarded && <span class="tag">guarded</span>}
      </Fact>
      <Fact name="remaining">
        <Remaining ms={session.remainingMs} sentAt={sentAt} of={session.ttlMs} /> of {duration(session.ttlMs)}
      </Fact>
      <Fact name="age">
        <Elapsed ms={session.ageMs} sentAt={sentAt} />
      </Fact>
      <Fact name="leases">{count(session.leaseCount)}</Fact>
      <Fact name="waiting">{count(session.waiterCount)}</Fact>
    </dl>
  );
}

function Leases({ leases }: Pick<SessionStatusBody, "leases">) {
  return (
    <Rows
      label="Locks of the session"
      columns="leases"
      head={["lock", "token"]}
      count={leases.length}
      name={(index) => `${leases[index]?.fencingToken}`}
      cells={(index) => {
        const lease = leases[index];
        return lease ? [<LockLink resource={lease.resource} />, lease.fencingToken] : [];
      }}
      empty={<Empty>There are no locks here.</Empty>}
    />
  );
}

/** A session lists only the first lock of each lease. The status of that lock has the others. */
function LocksOfLease({ resource }: { resource: string }) {
  const status = usePoll<StatusBody>(lockPath(resource), OTHER_LOCKS_EVERY_MS).answer?.body;
  return (
    <>
      <Foreign text={resource} />
      {status?.resourceCount !== undefined && ", "}
      {status && <OtherLocks of={status} />}
    </>
  );
}

interface EndSessionProps {
  session: SessionStatusBody;
  cell: string | undefined;
  isGone: boolean;
  onClose: () => void;
  onDone: () => void;
}

function EndSession({ session, cell, isGone, ...handlers }: EndSessionProps) {
  const named = session.leases.slice(0, NAMED_MAX);
  return (
    <EndDialog
      title="End session"
      noun="session"
      facts={
        <>
          <dt>session</dt>
          <dd class="mono">{session.sessionId}</dd>
          <dt>owner</dt>
          <dd>
            <Foreign text={session.owner} />
          </dd>
          <dt>frees</dt>
          <dd>
            {session.leaseCount === 0 && "no lock"}
            {named.map(({ resource, fencingToken }, index) => (
              <Fragment key={fencingToken}>
                {index > 0 && ", "}
                <LocksOfLease resource={resource} />
              </Fragment>
            ))}
            {session.leaseCount > named.length && ` and the locks of ${count(session.leaseCount - named.length)} more leases`}
          </dd>
        </>
      }
      isConfirmed={!isGone}
      effect={`The holder is told, and can't keep the session. Its locks pass on when it lets go, or when the session runs out, which takes up to ${duration(session.ttlMs)}.`}
      end={(request) => post<ForcedBody>(`sessions/${session.sessionId}/force-end`, request, cellHeader(cell))}
      doneText="The session was ended, with all its leases."
      advice="check the session again"
      {...handlers}
    >
      {isGone && (
        <p class="note bad" role="alert">
          The session has already ended.
        </p>
      )}
    </EndDialog>
  );
}
