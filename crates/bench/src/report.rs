//! The results of a benchmark, which are printed as JSON or as a table.

mod table;

use serde::Serialize;
use std::collections::BTreeMap;

/// What a bench found. Its JSON has the same names in camel case; a later version may add to them.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// `acquire-release`, `mix`, `hand-off` or `reads`.
    pub workload: &'static str,
    /// `shared`, or as in `permits 2/10`; not for exclusive locks.
    pub mode: Option<String>,
    /// `closed` if each client waited for its answer before it went on; `open` if operations started at a fixed rate.
    pub pace: &'static str,
    /// The planned operations per second; only for an open loop.
    pub rate: Option<u32>,
    /// Operations that could be in progress at once.
    pub clients: u32,
    /// How many `kunci-client` objects the clients shared. Over HTTP there is a connection for each client.
    pub connections: u32,
    /// Locks that were held all the time; only for the mix.
    pub held: Option<u32>,
    /// How long leases lasted without renewal.
    pub ttl_ms: u64,
    /// The id of the cluster.
    pub cluster: Option<String>,
    /// The addresses that were connected.
    pub endpoints: Vec<String>,
    /// The prefix of every name.
    pub prefix: String,
    /// The length of the warm-up, which isn't counted.
    pub warm_up_seconds: f64,
    /// The length of the time that is counted.
    pub seconds: f64,
    /// Why it ended.
    pub ended_by: EndedBy,
    /// Requests that succeeded.
    pub operations: u64,
    /// Successful requests per second of the counted time.
    pub per_second: f64,
    /// Failed operations, by code. They count in no latency.
    pub errors: BTreeMap<String, u64>,
    /// Operations that began more than 1 ms late; only for an open loop. Their latency includes the delay.
    pub late: Option<u64>,
    /// Operations that never began, because no client was free; only for an open loop. They count in no latency.
    pub never_begun: Option<u64>,
    /// Locks that couldn't be released at the end. They expire.
    pub left_behind: u64,
    /// Each kind of operation.
    pub kinds: Vec<KindReport>,
}

/// Why a bench ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum EndedBy {
    /// The duration was over.
    Duration,
    /// It was stopped early.
    Stop,
}

/// The results for one kind of operation.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KindReport {
    /// `acquire`, `renew`, `release`, `status`, or `hand-off`: from the release of an exclusive lock to the next grant.
    pub kind: &'static str,
    /// Operations that succeeded.
    pub operations: u64,
    /// Successful operations per second of the counted time.
    pub per_second: f64,
    /// Failed operations, by code.
    pub errors: BTreeMap<String, u64>,
    /// The latency of successful operations; `None` if there was none.
    pub latency_us: Option<Latency>,
    /// Whether this kind is a request, and so counts in the totals. A hand-off isn't one.
    #[serde(skip)]
    pub(crate) is_request: bool,
}

/// Latencies in microseconds, each accurate to one in a thousand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Latency {
    /// The shortest.
    pub min: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p999: u64,
    /// The longest.
    pub max: u64,
}

impl KindReport {
    pub(crate) fn new(
        (kind, is_request): (&'static str, bool),
        operations: u64,
        seconds: f64,
        errors: BTreeMap<String, u64>,
        latency_us: Option<Latency>,
    ) -> Self {
        Self { kind, operations, per_second: per_second(operations, seconds), errors, latency_us, is_request }
    }
}

impl Report {
    /// Computes the totals from the kinds.
    pub(crate) fn of_kinds(self, kinds: Vec<KindReport>) -> Self {
        let requests = || kinds.iter().filter(|kind| kind.is_request);
        let operations = requests().map(|kind| kind.operations).sum();
        let mut errors = BTreeMap::new();
        for (code, count) in requests().flat_map(|kind| &kind.errors) {
            *errors.entry(code.clone()).or_default() += count;
        }
        Self { operations, per_second: per_second(operations, self.seconds), errors, kinds, ..self }
    }

    /// The report for people: a title, a table with a row for each kind, and remarks.
    pub fn table(&self) -> String {
        table::table(self)
    }
}

/// Rounded to a tenth; 0 when nothing was counted.
fn per_second(operations: u64, seconds: f64) -> f64 {
    if seconds <= 0.0 {
        return 0.0;
    }
    // The conversion to `f64` is exact, because there are fewer than 2^53 operations.
    (operations as f64 / seconds * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A report with two kinds of requests, one of which failed sometimes, and with hand-offs.
    pub(super) fn report() -> Report {
        let latency = Latency { min: 412, p50: 1_003, p90: 2_500, p99: 9_000, p999: 12_345, max: 120_000 };
        let errors = BTreeMap::from([("expired".to_owned(), 2), ("no_leader".to_owned(), 1)]);
        let kinds = vec![
            KindReport::new(("acquire", true), 1_200, 10.0, BTreeMap::new(), Some(latency)),
            KindReport::new(("release", true), 0, 10.0, errors, None),
            KindReport::new(("hand-off", false), 7, 10.0, BTreeMap::new(), Some(latency)),
        ];
        let report = Report {
            workload: "mix",
            mode: None,
            pace: "open",
            rate: Some(400),
            clients: 256,
            connections: 16,
            held: Some(1_000),
            ttl_ms: 30_000,
            cluster: Some("c1".to_owned()),
            endpoints: vec!["127.0.0.1:7400".to_owned(), "[::1]:7400".to_owned()],
            prefix: "bench/01234567/".to_owned(),
            warm_up_seconds: 2.0,
            seconds: 10.0,
            ended_by: EndedBy::Stop,
            late: Some(5),
            never_begun: Some(0),
            left_behind: 3,
            operations: 0,
            per_second: 0.0,
            errors: BTreeMap::new(),
            kinds: Vec::new(),
        };
        report.of_kinds(kinds)
    }

    #[test]
    fn the_whole_is_the_sum_of_its_requests() {
        let report = report();
        assert_eq!((report.operations, report.per_second), (1_200, 120.0));
        assert_eq!(report.errors.values().sum::<u64>(), 3);
    }

    #[test]
    fn programs_find_the_figures_under_these_names() {
        let json = serde_json::to_value(report()).unwrap();
        assert_eq!(json["endedBy"], "stop");
        assert_eq!(json["perSecond"], 120.0);
        assert_eq!(json["neverBegun"], 0);
        assert_eq!(
            json["kinds"][0],
            serde_json::json!({
                "kind": "acquire", "operations": 1_200, "perSecond": 120.0, "errors": {},
                "latencyUs": { "min": 412, "p50": 1_003, "p90": 2_500, "p99": 9_000, "p999": 12_345, "max": 120_000 },
            })
        );
        assert_eq!(json["kinds"][1]["latencyUs"], serde_json::Value::Null);
        assert_eq!(json["kinds"][1]["errors"], serde_json::json!({ "expired": 2, "no_leader": 1 }));
    }

    #[test]
    fn where_nothing_was_counted_nothing_is_divided() {
        assert_eq!(per_second(0, 0.0), 0.0);
    }
}
