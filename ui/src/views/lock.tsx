// One lock: who holds it, who waits, what happened, and the way to end a lease.
import { useState } from "preact/hooks";
import { lockPath } from "../api/call";
import type { ForcedHolder, HistoryBody, Holder, QueueBody, StatusBody, Waiter } from "../api/types";
import { Closed } from "../parts/closures";
import { Details, modeWords } from "../parts/details";
import { WaitsFor } from "../parts/end-dialog";
import { Force, OtherLocks, type Meant } from "../parts/force";
import { Kind } from "../parts/kind";
import { Rows } from "../parts/rows";
import { Bar, Elapsed, Empty, Fact, Foreign, Moment, Remaining } from "../parts/text";
import { Failed, View } from "../parts/view";
import { cellLabel, count, duration, WITHOUT_END_MS } from "../parts/words";
import { chosenCell, toCell } from "../state/cells";
import { now } from "../state/clock";
import { may, readsPrefix } from "../state/rights";
import { toPrefix } from "../state/route";
import { usePoll, type Polled } from "../state/poll";
import { LockAudit } from "./lock-audit";
import { LockHolders } from "./lock-holders";
import { LockSessions } from "./lock-sessions";

const EVERY_MS = 1_000;
const HISTORY_MAX = 200;

export function LockView({ resource }: { resource: string }) {
  const paths = {
    status: lockPath(resource),
    queue: lockPath(resource, "/queue"),
    history: lockPath(resource, "/history", { limit: String(HISTORY_MAX) }),
  };
  const status = usePoll<StatusBody>(paths.status, EVERY_MS);
  const queue = usePoll<QueueBody>(paths.queue, EVERY_MS);
  const past = usePoll<HistoryBody>(paths.history, EVERY_MS);
  const [meant, setMeant] = useState<Meant | null>(null);
  const again = () => [status, queue, past].forEach((one) => one.again());
  const body = status.answer?.body;
  const token = body?.held ? (body.fencingToken ?? null) : null;
  const sentAt = status.answer?.sentAt ?? 0;
  const forced = body?.forced ?? [];
  const current = body?.holders?.map((one) => one.fencingToken) ?? (token === null ? [] : [token]);
  const grantedAt = past.answer?.body.events.find((event) => event.kind === "granted" && event.fencingToken === token)?.wallTime;
  const cell = status.answer?.cell;
  const hasList = body?.holders !== undefined;
  const dataKind = body?.key ? body.metadata : undefined;
  const mayForce = may("force", resource) && dataKind === undefined;
  const forceOne = ({ holder, fencingToken, ttlMs }: Holder) => setMeant({ resource, holder, token: fencingToken, ttlMs, others: {} });
  const stopWaiting = ({ holder, fencingToken }: ForcedHolder) => setMeant({ resource, holder, token: fencingToken, ttlMs: undefined, others: body ?? {} });
  const force = () => {
    if (body && token !== null) setMeant({ resource, holder: body.holder ?? "", token, ttlMs: body.ttlMs ?? WITHOUT_END_MS, others: body });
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
          {readsPrefix(resource) && <a href={toCell(chosenCell === cell ? (cell ?? "") : "", toPrefix("events", resource))}>Live events</a>}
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
      {forced.map((one) => (
        <p key={one.fencingToken} class="note warn" data-forced={one.fencingToken}>
          <WaitsFor forced={one} sentAt={sentAt} />{" "}
          {may("force", resource) && (
            <button type="button" class="danger" onClick={() => stopWaiting(one)}>
              The holder is dead…
            </button>
          )}
        </p>
      ))}
      {dataKind !== undefined && (
        <p class="note">
          A Redis or etcd client keeps data under this name. A forced release would delete it, so only <code>kunci force-release --delete-data</code> does that.
        </p>
      )}
      {!body && <Empty>{status.error ? "" : "Loading…"}</Empty>}
      {body && !hasList && (body.held || forced.length === 0) && <OnlyHolder body={body} sentAt={sentAt} grantedAt={grantedAt} />}
      {body && hasList && <LockHolders body={body} sentAt={sentAt} onForce={mayForce ? forceOne : null} />}
      {body?.held && !body.key && <LockSessions resource={resource} cell={cell} />}
      <h2>Waiters {queue.answer && <span class="dim">{count(queue.answer.body.waiters.length)}</span>}</h2>
      <Failed error={status.error ? null : queue.error} />
      <Waiters polled={queue} />
      <h2>
        History <span class="dim">up to {HISTORY_MAX} recent events, newest first</span>
      </h2>
      <Failed error={status.error ? null : past.error} />
      <Past polled={past} />
      {may("audit", resource) && <LockAudit key={cell} resource={resource} cell={cell} />}
      {meant && <Force meant={meant} current={[...current, ...(forced.some((one) => one.fencingToken === meant.token) ? [meant.token] : [])]} onClose={() => setMeant(null)} onDone={again} />}
    </View>
  );
}

function Stands({ body }: { body: StatusBody }) {
  if (body.key && body.metadata !== undefined) return <span class="state">{body.metadata}</span>;
  if (body.held) return <span class="state held">held</span>;
  if (body.forced) return <span class="state warn">waits for its holder</span>;
  if (body.done && !body.closure) return <span class="state good">done</span>;
  if (body.paused && !body.closure) return <span class="state warn">paused</span>;
  return <span class="state">{body.lockDelayMs === undefined && !body.closure ? "free" : "closed"}</span>;
}

/** The words before the time for which a lock without a holder stays closed. */
function whyClosed({ done, paused }: StatusBody): string {
  if (done) return "Its job is done, so nobody gets it for";
  return paused ? "Its job pauses after a failed run, so nobody gets it for" : "Nobody holds it, and after its last lease it stays closed for";
}

/** The time of the grant comes from its event, because `heldSince` is later by every time in which no node led. */
function OnlyHolder({ body, sentAt, grantedAt }: { body: StatusBody; sentAt: number; grantedAt: string | undefined }) {
  if (!body.held) {
    if (body.lockDelayMs === undefined) return <Empty>Nobody holds it.</Empty>;
    return (
      <Empty>
        {whyClosed(body)} <Remaining ms={body.lockDelayMs} sentAt={sentAt} />.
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
        <span class="token" data-token={body.fencingToken}>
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
        <Elapsed ms={body.heldMs ?? 0} sentAt={sentAt} />{" "}
        <span class="dim">
          since {grantedAt === undefined && "about "}
          <Moment at={grantedAt ?? body.heldSince} />
        </span>
      </Fact>
      {body.resourceCount !== undefined && (
        <Fact name="held together with">
          <OtherLocks of={body} />
        </Fact>
      )}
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

function wanted(waiter: Waiter): string {
  const { resourceCount, any, ready } = waiter;
  if (any !== undefined) return `any ${any} of ${resourceCount ?? 1}, ${ready} free for it`;
  return resourceCount === undefined ? modeWords(waiter) : `${resourceCount} locks at once`;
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
          wanted(waiter),
          <Elapsed ms={waiter.waitedMs} sentAt={answer.sentAt} />,
          waiter.waitRemainingMs === WITHOUT_END_MS ? "never" : <Remaining ms={waiter.waitRemainingMs} sentAt={answer.sentAt} />,
          waiter.attached ? "connected" : <span class="warn">disconnected, so skipped</span>,
        ];
      }}
      empty={<Empty>{answer ? "Nobody waits." : error ? "Could not be loaded." : "Loading…"}</Empty>}
    />
  );
}

function Past({ polled }: { polled: Polled<HistoryBody> }) {
  const { answer, error } = polled;
  const events = answer?.body.events ?? [];
  return (
    <Rows
      label="History"
      columns="past"
      head={["revision", "time", "age", "event", "owner", "token", "details"]}
      count={events.length}
      most={16}
      name={(index) => `${events[events.length - 1 - index]?.revision}`}
      cells={(index) => {
        const event = events[events.length - 1 - index];
        if (!event) return [];
        return [
          event.revision,
          <Moment at={event.wallTime} />,
          event.wallTime === undefined ? "" : <Elapsed ms={Date.now() - Date.parse(event.wallTime)} sentAt={performance.now()} />,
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
