//! The time of day by which the periods of jobs count.

use super::{Refused, Service};
use futures::future::BoxFuture;
use kunci_api::wire::Problem;
use std::sync::OnceLock;
use std::time::Duration;

/// Asks for the time since 1970 that the wall clocks of a majority have reached.
type AgreedTime = Box<dyn Fn() -> BoxFuture<'static, Result<Duration, Box<Problem>>> + Send + Sync>;

/// A service without links to other members, such as the test server's, has only its own clock.
#[derive(Default)]
pub(super) struct TimeSource(OnceLock<AgreedTime>);

impl std::fmt::Debug for TimeSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TimeSource").finish_non_exhaustive()
    }
}

impl Service {
    pub(crate) fn take_time_of_day_from(&self, agreed: AgreedTime) {
        self.time_source.0.get_or_init(|| agreed);
    }

    /// The time of day in ms since 1970.
    pub(crate) async fn time_of_day_ms(&self) -> Result<u64, Box<Refused>> {
        let time = match self.time_source.0.get() {
            Some(agreed) => agreed().await.map_err(|problem| self.refuse(*problem))?,
            None => kunci_process::since_1970(),
        };
        Ok(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
    }
}
