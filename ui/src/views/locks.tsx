// Every lock that is held, closed or waited for, in order of name.
import { LockRows } from "../parts/lock-rows";
import { Search } from "../parts/search";
import { Empty, Foreign } from "../parts/text";
import { View } from "../parts/view";
import { count } from "../parts/words";
import { EVERY_MS, useLocks } from "../state/locks";
import { toPrefix } from "../state/route";

export function LocksView({ prefix }: { prefix: string }) {
  const { pages, answer, error, onVisible } = useLocks(prefix);
  const query = prefix ? `?${new URLSearchParams({ prefix })}` : "";
  const rows = pages.length;
  return (
    <View
      title="Locks"
      fills
      scope="all cells"
      seen={{ polled: { answer, error }, everyMs: EVERY_MS }}
      curl={[{ path: `locks${query}` }]}
      tools={
        <>
          <Search to={(text) => toPrefix("locks", text)} prefix={prefix} />
          <span class="dim" data-count={rows}>
            {answer && howMany(rows, pages.isWhole)}
          </span>
        </>
      }
    >
      <LockRows
        label="Locks"
        count={rows}
        at={(index) => pages.at(index)}
        onVisible={onVisible}
        empty={<Empty>{answer ? <Nothing prefix={prefix} /> : error ? "" : "Loading…"}</Empty>}
      />
    </View>
  );
}

function howMany(rows: number, isWhole: boolean): string {
  if (isWhole) return rows === 1 ? "1 lock" : `${count(rows)} locks`;
  return `more than ${count(rows)} locks; scroll to load the rest`;
}

function Nothing({ prefix }: { prefix: string }) {
  if (prefix === "") return <>Nobody holds a lock, and nobody waits for one.</>;
  return (
    <>
      No lock whose name begins with <Foreign text={prefix} /> is held or waited for. The search is case-sensitive.
    </>
  );
}
