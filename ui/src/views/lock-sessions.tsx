// The sessions that hold a lock. Nothing is shown if its holders have none.
import type { SessionsBody } from "../api/types";
import { SessionRows } from "../parts/session-rows";
import { usePoll } from "../state/poll";

const EVERY_MS = 1_000;

export function LockSessions({ resource, cell }: { resource: string; cell: string | undefined }) {
  const { answer } = usePoll<SessionsBody>(`sessions?${new URLSearchParams({ resource })}`, EVERY_MS, cell);
  const shown = answer?.body.sessions.length ?? 0;
  if (shown === 0) return null;
  return (
    <>
      <h2>
        {shown === 1 ? "Held in a session" : "Held in sessions"}{" "}
        {answer?.body.next !== undefined && <span class="dim">the first {shown}</span>}
      </h2>
      <SessionRows answer={answer} most={5} />
    </>
  );
}
