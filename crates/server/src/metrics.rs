//! A node's metrics. One table yields both the text of `/metrics` and `docs/metrics.md`.
//!
//! No label may grow with the number of resources, owners or clients, and no decision may depend on a metric.

mod page;
mod process;
mod protocol;
mod recent;
mod requests;
mod row;
mod sources;
mod tables;

pub use page::page;
pub(crate) use protocol::{ForeignMeasures, ProtocolMeasures};
pub(crate) use recent::{RecentSamples, SAMPLE_EVERY, sample};
pub(crate) use requests::{RequestOperation, RequestOutcome};
pub(crate) use sources::{HttpNumbers, Sources};

use prometheus::{TEXT_FORMAT, TextEncoder};

/// The content type of [`text`].
pub(crate) const CONTENT_TYPE: &str = TEXT_FORMAT;

/// All metrics, in Prometheus' text format.
pub(crate) fn text(sources: &Sources<'_>) -> String {
    let rows = tables::ALL.iter().flat_map(|section| section.rows);
    let families: Vec<_> = rows.filter_map(|row| row.family(sources)).collect();
    TextEncoder::new().encode_to_string(&families).unwrap_or_else(|error| {
        // The encoder refuses only a family without samples or name, and there is none here.
        tracing::error!(%error, "the metrics can't be written");
        String::new()
    })
}
