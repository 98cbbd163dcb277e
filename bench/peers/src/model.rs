//! Compares the performance model of kunci with the measurements in zones.
//!
//! All constants of the model are fitted to the runs on loopback.
//!
//! A zone is a network namespace with one node, a share of a core, and a delay to the other zones.

use crate::contender::Contender;
use crate::load::Workload;
use crate::peers::Peer;
use crate::table::{Case, Figure, Results, short};

/// The model describes the first `kunci` program.
const KUNCI: Contender = Contender { peer: Peer::Kunci, program: 0 };
const RATE: Figure = |run, _| run.per_second;
const BATCH: Figure = |run, _| run.commands_an_entry;
/// The leader's processor time for one operation, in seconds.
const LEADER: Figure =
    |run, load| Some(run.each(|used| used.processors_of_busiest)? / load.operations_each());

/// The constants, in seconds.
struct Model {
    /// The leader's processor time for each operation.
    operation: f64,
    /// The leader's processor time for each log entry, which the entry's operations share.
    entry: f64,
    /// How long the operation of a single caller takes on loopback: a sync, and the processor time on its way.
    alone: f64,
}

impl Model {
    fn fitted(results: &Results) -> Option<Self> {
        let [one, many] = [1, 512].map(|callers| on_loopback(Workload::Cycles { callers }));
        let point = |case| Some((1.0 / results.median(case, BATCH)?, results.median(case, LEADER)?));
        let ((entries_one, cost_one), (entries_many, cost_many)) = (point(one)?, point(many)?);
        let entry = (cost_one - cost_many) / (entries_one - entries_many);
        let alone = 1.0 / (results.median(one, RATE)? * one.workload.operations_each());
        Some(Self { operation: cost_many - entry * entries_many, entry, alone })
    }

    /// The row of a case in zones.
    fn row(&self, results: &Results, case: Case, share: f64) -> Option<String> {
        let (asked_ms, each) = (case.round_trip_ms?, case.workload.operations_each());
        let round_trip = results.median(case, |run, _| Some(run.relay?.round_trip_p50_ms))? / 1_000.0;
        let by_waiting = match case.workload {
            Workload::Cycles { callers } => callers as f64 / (self.alone + round_trip) / each,
            Workload::HandOff { .. } => {
                1.0 / (1.0 / results.median(on_loopback(case.workload), RATE)? + round_trip)
            }
            _ => return None,
        };
        let batch = results.median(case, BATCH)?;
        let cost = self.operation + self.entry / batch;
        let by_processor = share / cost / each;
        let (rate, measured) = (by_waiting.min(by_processor), results.median(case, RATE)?);
        let figures = [
            batch,
            cost * 1e6,
            results.median(case, LEADER)? * 1e6,
            by_processor,
            by_waiting,
            rate,
            measured,
        ];
        let (figures, off) = (figures.map(short).join(" | "), (rate / measured - 1.0) * 100.0);
        Some(format!("| `{}` | {asked_ms} | {figures} | {off:+.0} % |\n", case.workload.name()))
    }
}

fn on_loopback(workload: Workload) -> Case {
    Case { contender: KUNCI, workload, round_trip_ms: None }
}

/// The model's table, where each node in a zone had this `share` of a core.
pub(crate) fn report(results: &Results, share: f64) -> String {
    let zones = format!(
        "\nIn zones each node had {share} of a core, and the callers reached each node without delay."
    );
    let Some(model) = Model::fitted(results) else {
        return format!(
            "{zones} The model is left out: it is fitted to `cycles-1` and `cycles-512` of kunci.\n"
        );
    };
    let [operation, entry, alone] =
        [model.operation, model.entry, model.alone].map(|seconds| short(seconds * 1e6));
    let cases = Workload::all().into_iter().flat_map(|workload| results.cases(workload));
    let rows: String = cases
        .filter(|case| case.contender == KUNCI)
        .filter_map(|case| model.row(results, case, share))
        .collect();
    format!(
        "{zones}\n\n**The model**, fitted to this run on loopback: an operation takes {operation} µs + {entry} µs / *b* of the \
         leader's processor. It lasts at least {alone} µs and a round trip; a hand-off lasts as long as on loopback and a round \
         trip. The lower of the two rates is the model's. *b* and the round trip are those that were measured in the zones.\n\n\
         | | zones of ms | *b* | leader's µs by the model | measured | per second by its processor | by waiting | by the model | \
         measured | the model is off by |\n| --- |{}\n{rows}",
        " ---: |".repeat(9)
    )
}
