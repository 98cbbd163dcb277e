//! The time of day by which jobs, standbys and closing times count, and how the leader keeps the lock table's copy of it right.

use super::{Refused, Service};
use futures::future::BoxFuture;
use kunci_api::wire::Problem;
use kunci_core::LockTable;
use kunci_core::command::Command;
use kunci_core::job::CLOCK_NOISE_MS;
use kunci_process::sleep;
use std::sync::OnceLock;
use std::time::Duration;

/// How often the leader compares the table's time of day with the wall clocks.
const COMPARED_EVERY: Duration = Duration::from_millis(250);

/// Asks for the time since 1970 that the wall clocks agree on. It gets the time that the lock table knows.
type AgreedTime =
    Box<dyn Fn(Option<Duration>) -> BoxFuture<'static, Result<Duration, Box<Problem>>> + Send + Sync>;

/// A service without links to other members has only its own clock.
#[derive(Default)]
pub(super) struct TimeSource(OnceLock<AgreedTime>);

impl std::fmt::Debug for TimeSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TimeSource").finish_non_exhaustive()
    }
}

impl Service {
    /// Says where the time of day comes from. Only the first call has an effect.
    pub fn take_time_of_day_from(&self, agreed: AgreedTime) {
        self.time_source.0.get_or_init(|| agreed);
    }

    /// The time of day in ms since 1970.
    pub(crate) async fn time_of_day_ms(&self) -> Result<u64, Box<Refused>> {
        let time = match self.time_source.0.get() {
            Some(agreed) => {
                let known = self.time_of_table_ms().map(Duration::from_millis);
                agreed(known).await.map_err(|problem| self.refuse(*problem))?
            }
            None => kunci_process::since_1970(),
        };
        Ok(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
    }

    fn time_of_table_ms(&self) -> Option<u64> {
        let now = self.replica.now();
        self.replica.local_view(|table| table.seen_at(now).time_of_day_ms()).value
    }

    /// Tells the table the time of day whenever an outage or a step of the clocks has made its own wrong. It never returns.
    pub(crate) async fn keep_time_of_day(&self) {
        let mut lead = self.replica.lead_changes();
        loop {
            tokio::select! {
                biased;
                () = sleep(COMPARED_EVERY) => {}
                Ok(()) = lead.changed() => {}
            }
            if self.replica.check_serves().is_ok()
                && self.replica.local_view(LockTable::uses_clock).value
                && let Ok(ms) = self.time_of_day_ms().await
                && self.time_of_table_ms().is_none_or(|known_ms| known_ms.abs_diff(ms) > CLOCK_NOISE_MS)
            {
                // After a failure, the next round finds the same difference.
                drop(self.replica.propose(Command::SetClock(ms)).await);
            }
        }
    }
}
