// Rates and latencies over the last minutes, from /metrics of one node.
import { Plot, type Line } from "../parts/plot";
import { Empty } from "../parts/text";
import { Failed, View } from "../parts/view";
import { seconds, short } from "../parts/words";
import { gauge, history, metricsError, quantile, rate, type Labels } from "../metrics/history";
import { measuredNode, ownCell } from "../state/cells";

const perSecond = (value: number) => `${short(value)}/s`;

export function RatesView() {
  const taken = history.value;
  const times = taken.map((one) => one.at);
  return (
    <View title="Rates and latencies" scope="own cell" curl={[{ path: "metrics" }]} tools={<span class="dim">Each point covers 10 s, and times are in UTC. Data is collected while this page is open.</span>}>
      <Failed error={metricsError.value} />
      {taken.length < 2 ? <Empty>Loading metrics…</Empty> : <Plots times={times} />}
    </View>
  );
}

function Plots({ times }: { times: number[] }) {
  const node = measuredNode.value;
  const here = `Measured on ${node} only.`;
  const all = `Counted for the whole ${ownCell.value === undefined ? "cluster" : "cell"}.`;
  const events = (kinds: string[]): Line[] =>
    kinds.map((kind) => ({ label: kind.replace("_", " "), points: rate("kunci_events_total", { kind }) }));
  const latency = (name: string, labels: Labels = {}): Line[] => [
    { label: "p50", points: quantile(name, 0.5, labels) },
    { label: "p99", points: quantile(name, 0.99, labels) },
  ];
  const outcomes = (name: string, values: string[]): Line[] =>
    values.map((outcome) => ({ label: outcome, points: rate(name, { outcome }) }));
  const request = "kunci_request_duration_seconds";
  const plots = [
    { title: "Leases granted and ended", about: all, form: perSecond, lines: events(["granted", "released", "expired", "forced"]) },
    { title: "Queues", about: all, form: perSecond, lines: events(["queued", "timed_out", "dropped"]) },
    {
      title: "Leases and waiters",
      about: all,
      form: short,
      lines: [
        { label: "leases", points: gauge("kunci_leases") },
        { label: "waiters", points: gauge("kunci_waiters") },
      ],
    },
    { title: "Renewals", about: all, form: perSecond, lines: outcomes("kunci_renewals_total", ["renewed", "late", "lost"]) },
    { title: "Waiting time until granted", about: all, form: seconds, lines: latency("kunci_lease_wait_seconds", { end: "granted" }) },
    {
      title: `Acquire latency on ${node}`,
      about: `${here} Granted requests only, including their time in the queue.`,
      form: seconds,
      lines: latency(request, { op: "acquire", outcome: "granted" }),
    },
    { title: `Renewal latency on ${node}`, about: here, form: seconds, lines: latency(request, { op: ["renew", "keep"], outcome: "done" }) },
    { title: `Release latency on ${node}`, about: here, form: seconds, lines: latency(request, { op: "release", outcome: "done" }) },
    {
      title: "Commit latency on the leader",
      about: "The time from proposing a log entry until it is applied and, in a quorum cluster, on a majority of disks. Empty on a follower.",
      form: seconds,
      lines: latency("kunci_commit_duration_seconds"),
    },
    { title: `Fsync latency on ${node}`, about: here, form: seconds, lines: latency("kunci_fsync_duration_seconds") },
    {
      title: `Errors on ${node}`,
      about: here,
      form: perSecond,
      lines: [
        { label: "all", points: rate("kunci_refusals_total") },
        { label: "limit reached", points: rate("kunci_limits_hit_total") },
        { label: "fencing rejections", points: rate("kunci_fencing_rejections_total") },
      ],
    },
    {
      title: `Unapplied log entries on ${node}`,
      about: `Committed, as far as ${node} knows, and not applied yet.`,
      form: short,
      lines: [{ label: "lag", points: gauge("kunci_apply_lag_entries") }],
    },
  ];
  return (
    <div class="plots">
      {plots.map((plot) => (
        <Plot key={plot.title} {...plot} times={times} />
      ))}
    </div>
  );
}
