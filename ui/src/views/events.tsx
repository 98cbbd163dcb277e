// The view of live events.
import { useState } from "preact/hooks";
import type { LockEvent } from "../api/types";
import { ScopeName } from "../parts/closures";
import { Details } from "../parts/details";
import { Kind } from "../parts/kind";
import { FederatedRows } from "../parts/federated-rows";
import { Search } from "../parts/search";
import { Empty, Foreign, LockLink } from "../parts/text";
import { View } from "../parts/view";
import { clockTime, count, duration } from "../parts/words";
import { cellOfRevision, chosenCell } from "../state/cells";
import { cluster } from "../state/cluster";
import { useEvents, type Arrived } from "../state/events";
import { toPrefix } from "../state/route";

const HEAD = ["revision", "seen at", "event", "lock", "owner", "token", "details"];
const STATES = { opening: "connecting…", open: "live", interrupted: "interrupted" };

export function EventsView({ prefix }: { prefix: string }) {
  const [paused, setPaused] = useState(false);
  const { events, seen, state, note } = useEvents(prefix, paused);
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
          <button type="button" aria-pressed={paused} onClick={() => setPaused(!paused)}>
            {paused ? "Resume" : "Pause"}
          </button>
          <span class={state === "interrupted" && !paused ? "bad" : "dim"} role="status" data-stream={paused ? "paused" : state}>
            {paused ? "paused" : STATES[state]} · {count(seen)} since this view was opened
          </span>
        </>
      }
    >
      {!paused && state === "interrupted" && <p class="note warn">{leader === null ? "No leader: events resume when one is elected." : note}</p>}
      <FederatedRows
        label="Events"
        columns="events"
        head={HEAD}
        count={events.length}
        name={(index) => String(events[index]?.revision ?? index)}
        from={(index) => chosenCell ?? cellOfRevision(events[index]?.revision ?? 0)}
        cells={(index) => eventCells(events[index])}
        empty={<Empty>{paused ? "Paused. No events so far." : "No events since this view was opened. New ones appear here."}</Empty>}
      />
    </View>
  );
}

function eventCells(event: Arrived | undefined) {
  if (!event) return [];
  return [
    event.revision,
    <span title={`cluster time ${duration(event.clusterTimeMs)}`}>{clockTime(event.at)}</span>,
    <Kind kind={event.kind} />,
    <Subject event={event} />,
    <Foreign text={event.owner ?? ""} />,
    event.fencingToken ?? "",
    <Details of={event} />,
  ];
}

function Subject({ event }: { event: LockEvent }) {
  if (event.resource !== undefined) return <LockLink resource={event.resource} />;
  return event.prefix === undefined ? <span class="dim">the cluster</span> : <ScopeName scope={event} />;
}
