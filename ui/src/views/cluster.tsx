// The view of the cluster: its nodes and its main metrics.
import { Address, Empty, Fact, Foreign } from "../parts/text";
import { View } from "../parts/view";
import { bytes, count, duration, seconds, short } from "../parts/words";
import type { ClusterBody, ClusterNode, ListBody } from "../api/types";
import { gauge, history, latest, quantile, rate } from "../metrics/history";
import { chosenCell, measuredNode, ownCell, remoteCell } from "../state/cells";
import { now } from "../state/clock";
import { cluster, dashboardOf, leaderChange } from "../state/cluster";
import { EVERY_MS } from "../state/locks";
import { PAGE } from "../state/pages";
import { usePoll, type Polled } from "../state/poll";
import { isAllowed, readsPrefix } from "../state/rights";
import { parse } from "../state/route";
import { headlines, warnings } from "../state/service";
import { ClusterPolicy } from "./cluster-policy";

export function ClusterView() {
  const cell = remoteCell.value;
  return cell === undefined ? <Overview {...cluster.value} /> : <RemoteOverview cell={cell} />;
}

function RemoteOverview({ cell }: { cell: string }) {
  return <Overview {...usePoll<ClusterBody>("cluster", 1_000, cell)} />;
}

function Overview({ answer, error }: Polled<ClusterBody>) {
  const body = answer?.body;
  return (
    <View
      title="Cluster"
      scope="own cell"
      seen={{ polled: { answer, error }, everyMs: 1_000 }}
      curl={[{ path: "cluster" }, { path: "locks" }, { path: "metrics" }, { path: "policy" }, { path: "closures" }]}
    >
      {body ? (
        <>
          {remoteCell.value !== undefined && !error && <Health body={body} />}
          <Nodes body={body} />
          <Numbers body={body} />
          <ClusterPolicy />
        </>
      ) : (
        <Empty>{error ? "" : "Loading…"}</Empty>
      )}
    </View>
  );
}

/** The banner says this only of the page's own cell. */
function Health({ body }: { body: ClusterBody }) {
  return [...headlines(body, "This cell has no leader"), ...warnings(body)].map(({ level, text }) => (
    <p key={text} class={`note ${level}`}>
      {text}
    </p>
  ));
}

function Nodes({ body }: { body: ClusterBody }) {
  const most = Math.max(...body.nodes.map((node) => node.appliedIndex));
  return (
    <table class="nodes">
      <thead>
        <tr>
          <th>node</th>
          <th>role</th>
          <th>state</th>
          <th>dashboard</th>
          <th>zone</th>
          <th class="right">priority</th>
          <th class="right">applied index</th>
          <th class="right">lag</th>
          <th>disk</th>
        </tr>
      </thead>
      <tbody>
        {body.nodes.map((node) => (
          <NodeRow key={node.id} node={node} body={body} most={most} />
        ))}
      </tbody>
    </table>
  );
}

function NodeRow({ node, body, most }: { node: ClusterNode; body: ClusterBody; most: number }) {
  const here = node.id === body.nodeId || body.nodeId === null;
  const link = dashboardOf(node);
  // The applied index of a node that hasn't answered lately is unknown.
  const unknown = !node.healthy && node.appliedIndex === 0;
  return (
    <tr class={node.healthy ? "" : "down"} data-node={node.id} data-role={node.role} data-healthy={node.healthy}>
      <td data-label="node">
        {node.id} {here && !remoteCell.value && <span class="tag">this node</span>}
      </td>
      <td>{node.role === "leader" ? <b class="leader">leader</b> : node.role}</td>
      <td>{node.healthy ? <span class="state good">up</span> : <span class="state bad">down</span>}</td>
      <td class="mono" data-label="dashboard">{link && (!here || remoteCell.value) ? <a href={link}><Address text={node.address} /></a> : <Address text={node.address || "unknown"} />}</td>
      <td data-label="zone">{node.zone ? <Foreign text={node.zone} /> : <span class="dim">none</span>}</td>
      <td class="right" data-label="priority">{node.priority}</td>
      <td class="right" data-label="applied index">{unknown ? <span class="dim">unknown</span> : count(node.appliedIndex)}</td>
      <td class="right" data-label="lag">{unknown ? <span class="dim">unknown</span> : count(most - node.appliedIndex)}</td>
      <td data-label="disk">
        <Disk node={node} here={here} />
      </td>
    </tr>
  );
}

/** Shows the free space of this node, and for other nodes only whether the disk has a problem. */
function Disk({ node, here }: { node: ClusterNode; here: boolean }) {
  const free = here ? latest("kunci_disk_free_bytes") : null;
  if (node.disk === "stuck") return <span class="state bad">doesn't answer</span>;
  if (node.disk === "low") return <span class="state bad">nearly full{free === null ? "" : `: ${bytes(free)} free`}</span>;
  if (free !== null) return <>{bytes(free)} free</>;
  return node.disk === "ok" ? <>ok</> : <span class="dim">unknown</span>;
}

function Numbers({ body }: { body: ClusterBody }) {
  if (history.value.length === 0) return <Empty>Loading metrics…</Empty>;
  const last = (points: (number | null)[]) => points.at(-1) ?? null;
  const perSecond = (value: number | null) => (value === null ? "–" : `${short(value)}/s`);
  const time = (value: number | null) => (value === null ? "–" : seconds(value));
  const whole = (value: number | null) => (value === null ? "–" : count(value));
  const renewals = latest("kunci_renewals_total", { outcome: "lost" });
  return (
    <>
      <div class="tiles">
        {readsPrefix("") && <LocksTile />}
        <Tile label="leases (one per holder)" value={whole(last(gauge("kunci_leases")))} href="#/expiring" />
        <Tile label="waiters" value={whole(last(gauge("kunci_waiters")))} href="#/hot" />
        <Tile label="grants" value={perSecond(last(rate("kunci_events_total", { kind: "granted" })))} href="#/rates" />
        <Tile label="commit latency, p99" value={time(last(quantile("kunci_commit_duration_seconds", 0.99)))} href="#/rates" />
      </div>
      <dl class="facts numbers">
        <Fact name={leaderChange.value && !remoteCell.value ? "last election" : "elections"}>{lastElection()}</Fact>
        <Fact name="renewals that found no lease">{whole(renewals)}</Fact>
        <Fact name="expiries">{perSecond(last(rate("kunci_events_total", { kind: "expired" })))}</Fact>
        <Fact name="renewals">{perSecond(last(rate("kunci_renewals_total")))}</Fact>
        <Fact name="locks with waiters">{whole(last(gauge("kunci_contended_resources")))}</Fact>
        <Fact name={`fsync on ${measuredNode.value}, p99`}>{time(last(quantile("kunci_fsync_duration_seconds", 0.99)))}</Fact>
        <Fact name={`log and snapshot on ${measuredNode.value}`}>
          {size(latest("kunci_log_bytes"))} and {size(latest("kunci_snapshot_bytes"))}
        </Fact>
        <Fact name="term">{whole(latest("kunci_term"))}</Fact>
        <Fact name="leader changes seen">{whole(latest("kunci_leader_changes_total"))}</Fact>
        <Fact name="cluster time">{duration(body.clusterTimeMs)}</Fact>
      </dl>
    </>
  );
}

function size(value: number | null): string {
  return value === null ? "–" : bytes(value);
}

function lastElection(): string {
  const seen = leaderChange.value;
  if (seen && seen.to !== null && !remoteCell.value) {
    const from = seen.from === null ? "no leader" : `node ${seen.from}`;
    return `${from} → node ${seen.to}, ${duration(now.value - seen.at)} ago`;
  }
  const [elections, took] = [latest("kunci_elections_total"), latest("kunci_election_duration_seconds_sum")];
  const times = latest("kunci_election_duration_seconds_count");
  if (elections === null) return "–";
  const each = took !== null && times ? `, ${seconds(took / times)} each` : "";
  return `${elections} since ${measuredNode.value} started${each}`;
}

/** Counts the list that the view of locks shows. `kunci_leases` differs: a lock may have several leases, and a lease several locks. */
function LocksTile() {
  const { answer, error } = usePoll<ListBody>(`locks?limit=${PAGE}`, EVERY_MS, chosenCell ?? ownCell.value);
  const body = error ? undefined : answer?.body;
  const value = body ? `${body.next === undefined ? "" : "more than "}${count(body.locks.length)}` : "–";
  return <Tile label="locks" value={value} href="#/locks" />;
}

function Tile({ label, value, href }: { label: string; value: string; href: string }) {
  return (
    <a class="tile" {...(isAllowed(parse(href)) ? { href } : {})}>
      <span class="label">{label}</span>
      <span class="value">{value}</span>
    </a>
  );
}
