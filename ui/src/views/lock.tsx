// One lock: who holds it, who waits, what happened, and the way to end a lease.
import { useState } from "preact/hooks";
import { lockPath } from "../api/call";
import type { HistoryBody, Holder, LockEvent, QueueBody, StatusBody } from "../api/types";
import { Closed } from "../parts/closures";
import { Details, modeWords } from "../parts/details";
import { Force, type Meant } from "../parts/force";
import { Kind } from "../parts/kind";
import { Rows } from "../parts/rows";
import { Bar, Elapsed, Empty, Fact, Foreign, Remaining } from "../parts/text";
import { View } from "../parts/view";
import { cellLabel, clockTime, count, duration, WITHOUT_END_MS } from "../parts/words";
import { chosenCell, toCell } from "../state/cells";
import { now } from "../state/clock";
import { toPrefix } from "../state/route";
import { usePoll, type Polled } from "../state/poll";
import { may } from "../state/session";
import { LockAudit } from "./lock-audit";
import { LockHolders } from "./lock-holders";
import { LockSessions } from "./lock-sessions";

const EVERY_MS = 1_000;
const HISTORY_MAX = 200;

export function LockView({ resource }: { resource: string }) {
  const paths = {
    status: lockPath(resource),
    queue: lockPath(resource, "/queue"),
    history: lockPath(resource, `/history?limit=${HISTORY_MAX}`),
  };
  const status = usePoll<StatusBody>(paths.status, EVERY_MS);
  const queue = usePoll<QueueBody>(paths.queue, EVERY_MS);
  const past = usePoll<HistoryBody>(paths.history, EVERY_MS);
  const [meant, setMeant] = useState<Meant | null>(null);
  const again = () => [status, queue, past].forEach((one) => one.again());
  const body = status.answer?.body;
  const token = body?.held ? (body.fencingToken ?? null) : null;
  const sentAt = status.answer?.sentAt ?? 0;
  const current = body?.holders?.map((one) => one.fencingToken) ?? (token === null ? [] : [token]);
  const cell = status.answer?.cell;
  const hasList = body?.holders !== undefined;
  const dataKind = body?.key ? body.metadata : undefined;
  const mayForce = may("force", resource) && dataKind === undefined;
  const forceOne = ({ holder, fencingToken }: Holder) => setMeant({ resource, holder, token: fencingToken });
  const force = () => {
    if (body && token !== null) setMeant({ resource, holder: body.holder ?? "", token });
  };
  return (
    <View
      title={<Foreign text={resource} />}
      seen={{ polled: status, everyMs: EVERY_MS }}
      curl={[{ path: paths.status }, { path: paths.queue }, { path: paths.history }]}
      tools={
        <>
          {body && <Stands body={body} />}
          {cell !== undefined && <span class="tag">{cellLabel(cell)}</span>}
          <a href={toCell(chosenCell === cell ? (cell ?? "") : "", toPrefix("events", resource))}>Live events</a>
          {mayForce && !hasList && (
            <button type="button" class="danger" disabled={token === null} onClick={force}>
              Force release…
            </button>
          )}
        </>
      }
    >
      {body?.closure && (
        <p class="note warn">
          This lock isn't granted while it is closed. Its holders and waiters stay. <Closed closure={body.closure} sentAt={sentAt} />
        </p>
      )}
      {dataKind !== undefined && (
        <p class="note">
          A Redis or etcd client keeps data under this name. A forced release would delete it, so only <code>kunci force-release --delete-data</code> does that.
        </p>
      )}
      {!body && <Empty>{status.error ? "" : "Loading…"}</Empty>}
      {body && !hasList && <OnlyHolder body={body} sentAt={sentAt} />}
      {body && hasList && <LockHolders body={body} sentAt={sentAt} onForce={mayForce ? forceOne : null} />}
      {body?.held && !body.key && <LockSessions resource={resource} cell={cell} />}
      <h2>Waiters {queue.answer && <span class="dim">{count(queue.answer.body.waiters.length)}</span>}</h2>
      <Waiters polled={queue} />
      <h2>
        History <span class="dim">up to {HISTORY_MAX} recent events, newest first</span>
      </h2>
      <Past polled={past} />
      {may("audit", resource) && <LockAudit key={cell} resource={resource} cell={cell} />}
      {meant && <Force meant={meant} current={current} onClose={() => setMeant(null)} onDone={again} />}
    </View>
  );
}

function Stands({ body }: { body: StatusBody }) {
  if (body.key && body.metadata !== undefined) return <span class="state">{body.metadata}</span>;
  if (body.held) return <span class="state held">held</span>;
  if (body.done && !body.closure) return <span class="state good">done</span>;
  return <span class="state">{body.lockDelayMs === undefined && !body.closure ? "free" : "closed"}</span>;
}

function OnlyHolder({ body, sentAt }: { body: StatusBody; sentAt: number }) {
  if (!body.held) {
    if (body.lockDelayMs === undefined) return <Empty>Nobody holds it.</Empty>;
    return (
      <Empty>
        {body.done ? "Its job is done, so nobody gets it for" : "Nobody holds it, and after its last lease it stays closed for"}{" "}
        <Remaining ms={body.lockDelayMs} sentAt={sentAt} />.
      </Empty>
    );
  }
  const ttl = body.ttlMs ?? 1;
  const left = (body.remainingMs ?? 0) - (now.value - sentAt);
  return (
    <dl class="facts holder">
      <Fact name="holder">
        <Foreign text={body.holder ?? ""} />
      </Fact>
      {body.key && (
        <Fact name="held as">
          <span class="tag">key</span> <span class="dim">of a Redis, etcd or ZooKeeper client</span>
        </Fact>
      )}
      <Fact name="token">
        <span class="mono" data-token={body.fencingToken}>
          {body.fencingToken}
        </span>
      </Fact>
      {body.ttlMs === WITHOUT_END_MS ? (
        <Fact name="remaining">no end</Fact>
      ) : (
        <>
          <Fact name="remaining">
            <Remaining ms={body.remainingMs ?? 0} sentAt={sentAt} of={ttl} /> of {duration(ttl)}{" "}
            <Bar part={left / ttl} level={left < ttl / 3 ? "warn" : ""} />
          </Fact>
          <Fact name="last renewed">{duration(ttl - left)} ago</Fact>
        </>
      )}
      <Fact name="held for">
        <Elapsed ms={body.heldMs ?? 0} sentAt={sentAt} /> <span class="dim">since {body.heldSince}</span>
      </Fact>
      {body.holdRemainingMs !== undefined && (
        <Fact name="hold limit">
          in <Remaining ms={body.holdRemainingMs} sentAt={sentAt} />
        </Fact>
      )}
      {body.metadata !== undefined && !body.key && (
        <Fact name="metadata">
          <Foreign text={body.metadata} />
        </Fact>
      )}
    </dl>
  );
}

function Waiters({ polled }: { polled: Polled<QueueBody> }) {
  const { answer, error } = polled;
  const waiters = answer?.body.waiters ?? [];
  return (
    <Rows
      label="Waiters"
      columns="waiters"
      head={["place", "owner", "wants", "waited", "times out in", "client"]}
      count={waiters.length}
      most={10}
      name={(index) => `${waiters[index]?.position}`}
      cells={(index) => {
        const waiter = waiters[index];
        if (!waiter || !answer) return [];
        return [
          waiter.position,
          <Foreign text={waiter.owner} />,
          waiter.resourceCount === undefined ? modeWords(waiter) : `${waiter.resourceCount} locks at once`,
          <Elapsed ms={waiter.waitedMs} sentAt={answer.sentAt} />,
          waiter.waitRemainingMs === WITHOUT_END_MS ? "never" : <Remaining ms={waiter.waitRemainingMs} sentAt={answer.sentAt} />,
          waiter.attached ? "connected" : <span class="warn" title="Skipped until it reconnects">disconnected</span>,
        ];
      }}
      empty={<Empty>{answer ? "Nobody waits." : error ? "Could not be loaded." : "Loading…"}</Empty>}
    />
  );
}

function Past({ polled }: { polled: Polled<HistoryBody> }) {
  const { answer, error } = polled;
  const events = answer?.body.events ?? [];
  // Cluster time says how long ago; the browser's clock makes that a time for people.
  const ago = (event: LockEvent) => (answer?.body.clusterTimeMs ?? 0) - event.clusterTimeMs;
  const clock = (event: LockEvent) => clockTime(new Date(Date.now() - ago(event) - (performance.now() - (answer?.sentAt ?? 0))));
  return (
    <Rows
      label="History"
      columns="past"
      head={["revision", "time", "ago", "event", "owner", "token", "details"]}
      count={events.length}
      most={16}
      name={(index) => `${events[events.length - 1 - index]?.revision}`}
      cells={(index) => {
        const event = events[events.length - 1 - index];
        if (!event) return [];
        return [
          event.revision,
          <span title={`cluster time ${duration(event.clusterTimeMs)}`}>{clock(event)}</span>,
          <Elapsed ms={ago(event)} sentAt={answer?.sentAt ?? 0} />,
          <Kind kind={event.kind} />,
          <Foreign text={event.owner ?? ""} />,
          event.fencingToken ?? "",
          <Details of={event} />,
        ];
      }}
      empty={<Empty>{answer ? "This lock has no recent events. The audit log may have older ones." : error ? "Could not be loaded." : "Loading…"}</Empty>}
    />
  );
}
