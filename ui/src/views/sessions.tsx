// The sessions of clients, in order of id. Each keeps many leases with one request.
import type { SessionsBody } from "../api/types";
import { PageLinks, pagePath } from "../parts/paging";
import { SessionRows } from "../parts/session-rows";
import { Empty } from "../parts/text";
import { View } from "../parts/view";
import { chosenCell } from "../state/cells";
import { usePoll } from "../state/poll";

const EVERY_MS = 1_000;

export function SessionsView({ after }: { after: string }) {
  const path = pagePath("sessions", after);
  const polled = usePoll<SessionsBody>(path, EVERY_MS, chosenCell);
  const { answer, error } = polled;
  const none = after ? "There are no more sessions." : "No client has a session. Leases that are renewed one by one need none.";
  return (
    <View
      title="Sessions"
      fills
      scope="all cells"
      seen={{ polled, everyMs: EVERY_MS }}
      curl={[{ path }]}
      tools={<PageLinks first="#/sessions" after={after} next={answer?.body.next} />}
    >
      <SessionRows answer={answer} empty={<Empty>{answer ? none : error ? "Could not be loaded." : "Loading…"}</Empty>} />
    </View>
  );
}
