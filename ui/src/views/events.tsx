// The view of live events.
import { useState } from "preact/hooks";
import type { LockEvent } from "../api/types";
import { ScopeName } from "../parts/closures";
import { Details } from "../parts/details";
import { Kind } from "../parts/kind";
import { FederatedRows } from "../parts/federated-rows";
import { Search } from "../parts/search";
import { Empty, Foreign, LockLink, Moment } from "../parts/text";
import { View } from "../parts/view";
import { count } from "../parts/words";
import { cellOfRevision, chosenCell } from "../state/cells";
import { cluster } from "../state/cluster";
import { KEPT, useEvents, type Followed, type Gap } from "../state/events";
import { toPrefix } from "../state/route";

const HEAD = ["revision", "time", "event", "lock", "owner", "token", "details"];
const STATES = { opening: "connecting…", open: "live", interrupted: "interrupted" };

export function EventsView({ prefix }: { prefix: string }) {
  const live = useEvents(prefix);
  // A pause stops only the list, and the stream goes on. Another filter ends the pause.
  const [pause, setPause] = useState<{ prefix: string; shown: Followed } | null>(null);
  if (pause && pause.prefix !== prefix) setPause(null);
  const paused = pause?.prefix === prefix;
  const { rows, seen } = paused ? pause.shown : live;
  const dropped = seen - rows.filter((row) => !isGap(row)).length;
  const query = prefix ? `?${new URLSearchParams({ prefix })}` : "";
  const leader = cluster.value.answer?.body.leader;
  return (
    <View
      title="Events"
      fills
      scope="all cells"
      curl={[{ path: `events${query}`, more: "-N " }]}
      tools={
        <>
          <Search to={(text) => toPrefix("events", text)} prefix={prefix} />
          <button type="button" aria-pressed={paused} onClick={() => setPause(paused ? null : { prefix, shown: live })}>
            {paused ? "Resume" : "Pause"}
          </button>
          <span class={live.state === "interrupted" ? "bad" : "dim"} role="status" data-stream={paused ? "paused" : live.state}>
            {paused ? `paused · ${count(Math.max(0, live.seen - seen))} new` : `${STATES[live.state]} · ${count(seen)} since this view was opened`}
          </span>
        </>
      }
    >
      {live.state === "interrupted" && <p class="note warn">{leader === null ? "No leader: events resume when one is elected." : live.note}</p>}
      {dropped > 0 && (
        <p class="note dim">
          The list keeps {count(KEPT)} rows, so the oldest {dropped === 1 ? "event is" : `${count(dropped)} events are`} left out.
        </p>
      )}
      <FederatedRows
        label="Events"
        columns="events"
        head={HEAD}
        count={rows.length}
        name={(index) => rowName(rows[index])}
        from={(index) => cellOf(rows[index])}
        cells={(index) => rowCells(rows[index])}
        empty={<Empty>{paused ? "Paused. No events so far." : "No events since this view was opened. New ones appear here."}</Empty>}
      />
    </View>
  );
}

type Row = LockEvent | Gap | undefined;

function isGap(row: Row): row is Gap {
  return row !== undefined && "why" in row;
}

function rowName(row: Row): string {
  return isGap(row) ? `gap ${row.id}` : String(row?.revision);
}

function cellOf(row: Row): string {
  return !row || isGap(row) ? "" : (chosenCell ?? cellOfRevision(row.revision));
}

function rowCells(row: Row) {
  if (!row) return [];
  if (isGap(row)) return ["", "", <Kind kind="gap" />, "", "", "", row.why];
  return [
    row.revision,
    <Moment at={row.wallTime} />,
    <Kind kind={row.kind} />,
    <Subject event={row} />,
    <Foreign text={row.owner ?? ""} />,
    row.fencingToken ?? "",
    <Details of={row} />,
  ];
}

function Subject({ event }: { event: LockEvent }) {
  if (event.resource !== undefined) return <LockLink resource={event.resource} />;
  return event.prefix === undefined ? <span class="dim">the cluster</span> : <ScopeName scope={event} />;
}
