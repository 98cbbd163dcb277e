//! An alarm that reads the boot clock at intervals, because the runtime's timers stand still during suspend.

use super::system;
use crate::moment::Moment;
use std::time::Duration;

/// The clock is read this often, so a suspend is noticed at most this much after the wake-up.
const LOOK_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct PollingAlarm;

impl PollingAlarm {
    pub(super) const fn new() -> Self {
        Self
    }

    pub(super) async fn ring_at(&mut self, at: Moment) {
        wait_until(at, system::now).await;
    }
}

async fn wait_until(at: Moment, now: impl Fn() -> Moment) {
    while now() < at {
        crate::sleep(LOOK_EVERY.min(at.since(now()))).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How long the machine is awake until an alarm of 30.1 s rings, if it sleeps for `asleep` after a second.
    async fn awake_ms(asleep: Duration) -> u128 {
        let start = crate::now();
        let boot_clock = || {
            let awake = crate::since(start);
            Moment::at(if awake > Duration::from_secs(1) { awake + asleep } else { awake })
        };
        wait_until(Moment::at(Duration::from_millis(30_100)), boot_clock).await;
        crate::since(start).as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn time_asleep_counts_towards_an_alarm() {
        assert_eq!(awake_ms(Duration::ZERO).await, 30_100);
        assert_eq!(awake_ms(Duration::from_secs(20)).await, 10_100);
        assert_eq!(awake_ms(Duration::from_secs(3_600)).await, 1_250);
    }
}
