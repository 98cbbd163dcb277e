//! Remembers every error that this process logs, whatever the log level, so that `kunci doctor` can report it.
//!
//! An error with the field `condition` is kept until an event names the same condition in its field `resolved`. Any other error is
//! kept for an hour.

use kunci_api::wire::LoggedErrorBody;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

const KEPT_FOR: Duration = Duration::from_secs(3_600);
const MESSAGE_CHARS_MAX: usize = 1_000;

/// The errors of this process.
pub(crate) static LOGGED_ERRORS: LoggedErrors = LoggedErrors(Mutex::new(BTreeMap::new()));

/// The last error of each place in the code, which bounds their number.
pub(crate) struct LoggedErrors(Mutex<ErrorsByPlace>);

type ErrorsByPlace = BTreeMap<&'static str, (LoggedFields, Instant)>;

impl LoggedErrors {
    /// The layer that records them. It leaves out libraries, whose errors only repeat that a member doesn't answer, or end the node.
    pub(crate) fn layer<S: Subscriber + for<'a> LookupSpan<'a>>(&'static self) -> impl Layer<S> {
        let filter = filter_fn(|event| {
            event.target().starts_with("kunci")
                && (*event.level() == Level::ERROR || event.fields().field("resolved").is_some())
        });
        self.with_filter(filter.with_max_level_hint(Level::INFO))
    }

    pub(crate) fn current(&self) -> Vec<LoggedErrorBody> {
        let mut errors = self.errors();
        errors.retain(|_, (fields, at)| fields.condition.is_some() || kunci_process::since(*at) < KEPT_FOR);
        let body = |(fields, at): &(LoggedFields, Instant)| LoggedErrorBody {
            condition: fields.condition.clone(),
            message: fields.message.chars().chain(fields.others.chars()).take(MESSAGE_CHARS_MAX).collect(),
            age_ms: u64::try_from(kunci_process::since(*at).as_millis()).unwrap_or(u64::MAX),
        };
        errors.values().map(body).collect()
    }

    fn errors(&self) -> MutexGuard<'_, ErrorsByPlace> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Subscriber> Layer<S> for &'static LoggedErrors {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = LoggedFields::default();
        event.record(&mut fields);
        if fields.resolved.is_some() {
            self.errors().retain(|_, (error, _)| error.condition != fields.resolved);
        } else if *event.metadata().level() == Level::ERROR {
            // An event's name is its file and line.
            self.errors().insert(event.metadata().name(), (fields, kunci_process::now()));
        }
    }
}

#[derive(Default)]
struct LoggedFields {
    condition: Option<String>,
    resolved: Option<String>,
    message: String,
    /// The remaining fields, as the log shows them.
    others: String,
}

impl Visit for LoggedFields {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "condition" => self.condition = Some(value.to_owned()),
            "resolved" => self.resolved = Some(value.to_owned()),
            _ => self.record_debug(field, &value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        match field.name() {
            "message" => self.message = format!("{value:?}"),
            name => self.others += &format!(" {name}={value:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing_subscriber::layer::SubscriberExt as _;

    #[tokio::test(start_paused = true)]
    async fn a_condition_is_kept_until_it_is_resolved_and_any_other_error_for_an_hour() {
        static ERRORS: LoggedErrors = LoggedErrors(Mutex::new(BTreeMap::new()));
        let _default = tracing::subscriber::set_default(tracing_subscriber::registry().with(ERRORS.layer()));
        let messages = || ERRORS.current().into_iter().map(|error| error.message).collect::<Vec<_>>();

        tracing::error!(condition = "disk_full", "lasting");
        (1..=3).for_each(|times| tracing::error!(times, "new"));
        tracing::warn!("no error");
        tracing::info!(resolved = "settings", "another condition");
        assert_eq!(messages(), ["lasting", "new times=3"]);

        tokio::time::advance(KEPT_FOR).await;
        assert_eq!(messages(), ["lasting"]);

        tracing::info!(resolved = "disk_full", "over");
        assert_eq!(messages(), [""; 0]);
    }
}
