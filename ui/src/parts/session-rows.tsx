// Sessions as rows: the same columns wherever sessions are listed.
import type { ComponentChildren } from "preact";
import type { Answer } from "../api/call";
import type { SessionsBody } from "../api/types";
import { allowedUrl } from "../state/rights";
import { toSession } from "../state/route";
import { FederatedRows } from "./federated-rows";
import { Elapsed, Foreign, Remaining } from "./text";
import { clientName, count } from "./words";

const HEAD = ["session", "owner", "client", "leases", "waiting", "remaining", "age"];

interface SessionRowsProps {
  answer: Answer<SessionsBody> | null;
  empty?: ComponentChildren;
  most?: number;
}

export function SessionRows({ answer, ...more }: SessionRowsProps) {
  const sessions = answer?.body.sessions ?? [];
  const from = (index: number) => sessions[index]?.cell ?? answer?.cell;
  const cells = (index: number) => {
    const session = sessions[index];
    if (!session || !answer) return [];
    return [
      allowedUrl("sessions") === null ? (
        session.sessionId
      ) : (
        <a href={toSession(session.sessionId, from(index))} tabIndex={-1}>
          {session.sessionId}
        </a>
      ),
      <Foreign text={session.owner} />,
      <Foreign text={clientName(session)} />,
      count(session.leaseCount),
      count(session.waiterCount),
      <Remaining ms={session.remainingMs} sentAt={answer.sentAt} of={session.ttlMs} />,
      <Elapsed ms={session.ageMs} sentAt={answer.sentAt} />,
    ];
  };
  return (
    <FederatedRows
      label="Sessions"
      columns="sessions"
      head={HEAD}
      count={sessions.length}
      name={(index) => `${sessions[index]?.sessionId} ${from(index)}`}
      from={from}
      cells={cells}
      {...more}
    />
  );
}
