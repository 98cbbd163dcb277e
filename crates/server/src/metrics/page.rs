//! Generates `docs/metrics.md`.

use super::row::{Label, MetricKind, Row, Section};
use super::tables;
use std::fmt::Write as _;

const HEAD: &str = "\
# Metrics

`GET /metrics` on any node gives that node's metrics in Prometheus' text format, version 0.0.4. The node answers by itself,
even without a quorum, and before it belongs to a cluster.

```yaml
scrape_configs:
  - job_name: kunci
    static_configs:
      - targets: [node-1:7400, node-2:7400, node-3:7400]
```

No metric of that path has a label for a resource, namespace, owner, client or address, so the number of series doesn't grow with the number of
locks. `GET /hot` lists the locks with the longest queues ([http.md](http.md)).

How to add up a metric over the nodes depends on what it counts:

- **This node's clients and disk** (`kunci_request_duration_seconds`, `kunci_connections`, `kunci_fsync_duration_seconds`, …):
  each node counts its own, so take the `sum`. A request that a node forwards to the leader counts at the node that the client
  asked.
- **The log** (`kunci_events_total`, `kunci_renewals_total`, `kunci_lease_wait_seconds`, `kunci_leases`, …): every node applies
  every entry and counts it, so take the `max`. A node doesn't count the entries that its log has when it starts, nor those that
  it skips by a snapshot, nor those that were committed before it joined or while it was away.
- **The leader's work** (`kunci_commit_duration_seconds`, `kunci_batch_commands`, …): only the leader counts, so take the `sum`.

Counters begin at 0 with the process. All of them are there from the start, so that Prometheus sees the first failure as an
increase.

This page is made from the code: `KUNCI_BLESS=1 cargo test -p kunci-server metrics` writes it.
";

/// The text of `docs/metrics.md`.
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    for Section { title, rows, below } in tables::ALL {
        // Writing to a `String` can't fail.
        let _ =
            write!(page, "\n## {title}\n\n| metric | type | labels | meaning |\n| --- | --- | --- | --- |\n");
        for Row { name, kind, labels, meaning, .. } in rows {
            let kind = match kind {
                MetricKind::Counter => "counter",
                MetricKind::Gauge => "gauge",
                MetricKind::Histogram => "histogram",
            };
            let labels: Vec<String> = labels.iter().map(in_words).collect();
            let _ = writeln!(page, "| `{name}` | {kind} | {} | {meaning} |", labels.join("; "));
        }
        page.push_str(below);
    }
    page
}

fn in_words(Label { name, values }: &Label) -> String {
    if values.is_empty() { format!("`{name}`") } else { format!("`{name}`: {values}") }
}
