// The resources with the longest queues, and whether those grow.
import { useRef } from "preact/hooks";
import type { ListBody } from "../api/types";
import type { Answer } from "../api/call";
import { HeldBy } from "../parts/held-by";
import { FederatedRows } from "../parts/federated-rows";
import { Empty, LockLink, Remaining } from "../parts/text";
import { View } from "../parts/view";
import { count } from "../parts/words";
import { chosenCell } from "../state/cells";
import { usePoll } from "../state/poll";

const EVERY_MS = 2_000;
const PATH = "hot?limit=100";
/** The growth of a queue is measured over about this long. */
const OVER_MS = 20_000;
const HEAD = ["lock", "waiting", "last 20 s", "holder", "token", "remaining"];

export function HotView() {
  const { answer, error } = usePoll<ListBody>(PATH, EVERY_MS, chosenCell);
  const grown = useGrowth(answer);
  const locks = answer?.body.locks ?? [];
  return (
    <View
      title="Hot locks"
      fills
      scope="all cells"
      seen={{ polled: { answer, error }, everyMs: EVERY_MS }}
      curl={[{ path: PATH }]}
      tools={<span class="dim">longest queue first</span>}
    >
      <FederatedRows
        label="Hot locks"
        columns="hot"
        head={HEAD}
        count={locks.length}
        name={(index) => locks[index]?.resource ?? String(index)}
        from={(index) => locks[index]?.cell}
        cells={(index) => {
          const lock = locks[index];
          if (!lock || !answer) return [];
          const change = grown(lock.resource, lock.queueLength);
          return [
            <LockLink resource={lock.resource} />,
            <b class="waiting">{count(lock.queueLength)}</b>,
            <Change by={change} />,
            <HeldBy lock={lock} />,
            lock.fencingToken ?? "",
            lock.held ? <Remaining ms={lock.remainingMs ?? 0} sentAt={answer.sentAt} of={lock.ttlMs} /> : "",
          ];
        }}
        empty={<Empty>{answer ? "No lock has waiters." : error ? "" : "Loading…"}</Empty>}
      />
    </View>
  );
}

function Change({ by }: { by: number | null }) {
  if (by === null) return null;
  if (by === 0) return <span class="dim">±0</span>;
  return by > 0 ? <span class="warn">+{count(by)}</span> : <span class="good">−{count(-by)}</span>;
}

/** How much a queue has grown, by what this page saw of it. */
function useGrowth(answer: Answer<ListBody> | null): (resource: string, length: number) => number | null {
  const seen = useRef<{ sentAt: number; lengths: Map<string, number> }[]>([]);
  if (answer && seen.current.at(-1)?.sentAt !== answer.sentAt) {
    const lengths = new Map(answer.body.locks.map((lock) => [lock.resource, lock.queueLength]));
    const kept = seen.current.filter((one) => answer.sentAt - one.sentAt <= OVER_MS);
    seen.current = [...kept, { sentAt: answer.sentAt, lengths }];
  }
  return (resource, length) => {
    const first = seen.current.find((one) => one.lengths.has(resource));
    return first && first !== seen.current.at(-1) ? length - (first.lengths.get(resource) ?? 0) : null;
  };
}
