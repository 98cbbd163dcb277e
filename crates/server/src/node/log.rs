//! Sets up logging to standard error, as text or JSON, and limits noisy libraries. With the feature `otlp` it also sends spans to
//! a collector.

use crate::config::LogFormat;
use crate::logged_errors::LOGGED_ERRORS;
use crate::stderr::{self, Stderr};
use kunci_process::LogThrottle;
use std::io::IsTerminal as _;
use std::time::Duration;
use tracing::Level;
use tracing_subscriber::filter::{FilterExt as _, LevelFilter, Targets};
use tracing_subscriber::fmt::writer::{MakeWriter, MakeWriterExt as _};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, Registry, reload};

/// Quiets libraries that log every step at `info`, and the consensus library, which warns of each failed try to reach a stopped
/// member: twenty lines a second. Naming them in the log directives turns them on again.
const QUIET: &str = "openraft=error";

/// How long a process that ends waits for its last lines to be read.
const READ_WITHIN: Duration = Duration::from_millis(500);

/// A boxed layer of the subscriber, so that different kinds of layers have one type.
type AnyLayer = Box<dyn Layer<Registry> + Send + Sync>;

/// Which lines are written. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Levels(reload::Handle<EnvFilter, Registry>);

impl Levels {
    /// Changes the levels. The settings were checked before.
    pub(super) fn change(&self, levels: &str) {
        // It fails only where another subscriber was there first, as in a test with two nodes.
        let _ = self.0.reload(filter(levels));
    }
}

/// The log's threads, which must be ended before the process.
#[derive(Debug)]
pub(super) struct Logs {
    /// Which lines are written.
    pub(super) levels: Levels,
    #[cfg(feature = "otlp")]
    exporting: Option<crate::trace::otlp::Exporting>,
}

/// Why spans can't be sent.
#[derive(Debug, thiserror::Error)]
pub(super) enum LogError {
    /// This program was built without the feature `otlp`.
    #[error(
        "--otlp: this kunci was built without it; build it with `--features otlp`, or leave the setting out"
    )]
    NotBuilt,
    /// The exporter can't be set up.
    #[cfg(feature = "otlp")]
    #[error("--otlp: {0}")]
    Unusable(String),
}

/// Fails if [`begin`] would refuse every collector, and one is named.
pub(super) fn check_collector(collector: Option<&str>) -> Result<(), LogError> {
    if collector.is_some() && !cfg!(feature = "otlp") { Err(LogError::NotBuilt) } else { Ok(()) }
}

/// Starts logging. Only the first call in a process has an effect. `collector` is where spans go, and `node` names their source.
pub(super) fn begin(
    format: LogFormat,
    levels: &str,
    collector: Option<&str>,
    node: &str,
) -> Result<Logs, LogError> {
    let (filter, handle) = reload::Layer::new(filter(levels));
    // The error that says why a node ends is logged whatever the log level is.
    let filter = filter.or(Targets::new().with_target("kunci_server::node", LevelFilter::ERROR));
    let lines = tracing_subscriber::fmt::layer().with_writer(throttled(Stderr)).log_internal_errors(false);
    let lines = lines.with_ansi(std::io::stderr().is_terminal());
    let lines: AnyLayer = match format {
        LogFormat::Text => lines.with_target(false).with_filter(filter).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).with_span_list(false).with_filter(filter).boxed(),
    };
    let logs = Logs {
        levels: Levels(handle),
        #[cfg(feature = "otlp")]
        exporting: None,
    };
    let (spans, logs) = match collector {
        Some(collector) => collected(collector, node, logs)?,
        None => (Vec::new(), logs),
    };
    // Already begun is fine: a test may run two nodes in one process.
    let _ = tracing_subscriber::registry()
        .with([vec![lines, LOGGED_ERRORS.layer().boxed()], spans].into_iter().flatten().collect::<Vec<_>>())
        .try_init();
    Ok(logs)
}

/// Lets each warning and error of the consensus library through once in a while. While a member doesn't answer, the
/// library may log one for every heartbeat.
///
/// This wraps the writer, because a layer's filter that refuses an event in `event_enabled` loses the thread's next event too.
fn throttled<W: for<'a> MakeWriter<'a>>(writer: W) -> impl for<'a> MakeWriter<'a> {
    let throttle = LogThrottle::default();
    writer.with_filter(move |event| {
        // An event's name is its file and line.
        *event.level() > Level::WARN
            || !event.target().starts_with("openraft")
            || throttle.times(event.name()).is_some()
    })
}

fn filter(levels: &str) -> EnvFilter {
    // The last directive for a target wins, so the operator's directives come last.
    EnvFilter::try_new(format!("{QUIET},{levels}")).unwrap_or_else(|_| EnvFilter::new("info"))
}

#[cfg(feature = "otlp")]
fn collected(collector: &str, node: &str, logs: Logs) -> Result<(Vec<AnyLayer>, Logs), LogError> {
    let (layer, exporting) = crate::trace::otlp::layer(collector, node).map_err(LogError::Unusable)?;
    // Export only the spans of traced requests, whatever the log level is.
    let requests = Targets::new().with_target("kunci::request", LevelFilter::DEBUG);
    Ok((vec![layer.with_filter(requests).boxed()], Logs { exporting: Some(exporting), ..logs }))
}

#[cfg(not(feature = "otlp"))]
fn collected(_: &str, _: &str, _: Logs) -> Result<(Vec<AnyLayer>, Logs), LogError> {
    Err(LogError::NotBuilt)
}

impl Logs {
    /// Flushes what isn't written yet.
    pub(super) async fn end(self) {
        #[cfg(feature = "otlp")]
        if let Some(exporting) = self.exporting {
            exporting.end().await;
        }
        last_lines();
    }
}

/// Flushes the log before the process ends. Nobody may be reading, so it waits only briefly.
pub(super) fn last_lines() {
    stderr::finish(READ_WITHIN);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_error_of_the_consensus_library_is_logged_once_and_one_of_kunci_each_time() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = tracing_subscriber::fmt::layer()
            .with_writer(throttled(std::sync::Arc::new(file.reopen().unwrap())));

        tracing::subscriber::with_default(
            tracing_subscriber::registry().with(lines.with_filter(filter("info"))),
            || {
                for _ in 0..5 {
                    tracing::error!(target: "openraft::replication", "of the library");
                    tracing::error!("of kunci");
                }
            },
        );

        let log = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!((log.matches("of the library").count(), log.matches("of kunci").count()), (1, 5), "{log}");
    }
}
