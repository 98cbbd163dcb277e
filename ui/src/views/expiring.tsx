// The view of the leases that end next, where a holder that has stopped renewing stands out.
import { LockRows } from "../parts/lock-rows";
import { Empty } from "../parts/text";
import { View } from "../parts/view";
import type { ListBody } from "../api/types";
import { chosenCell } from "../state/cells";
import { usePoll } from "../state/poll";

const EVERY_MS = 1_000;
const PATH = "expiring?limit=200";

export function ExpiringView() {
  const { answer, error } = usePoll<ListBody>(PATH, EVERY_MS, chosenCell);
  const locks = answer?.body.locks ?? [];
  return (
    <View
      title="Expiring soon"
      fills
      scope="all cells"
      seen={{ polled: { answer, error }, everyMs: EVERY_MS }}
      curl={[{ path: PATH }]}
      tools={<span class="dim">The locks whose leases end next, up to 200. A lease is highlighted when less than a third is left: its holder is late to renew.</span>}
    >
      <LockRows
        label="Expiring soon"
        count={locks.length}
        at={(index) => {
          const lock = locks[index];
          return lock && answer ? { lock, sentAt: answer.sentAt } : undefined;
        }}
        empty={<Empty>{answer ? "There are no leases." : error ? "" : "Loading…"}</Empty>}
      />
    </View>
  );
}
