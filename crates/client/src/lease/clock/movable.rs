//! A clock that a test can move ahead and freeze. It never goes back.

use kunci_process::{Alarm, BootClock, Moment};
use std::time::Duration;
use tokio::sync::watch;

/// A clock for tests that runs as the boot clock does until it is moved. A clone is another handle to the same clock.
#[derive(Clone, Debug)]
pub struct MovableClock {
    boot: BootClock,
    reading: watch::Sender<ClockReading>,
}

/// What the clock showed when it was last moved.
#[derive(Clone, Copy, Debug)]
struct ClockReading {
    shown: Moment,
    /// The boot clock then; `None` while this one is frozen.
    runs_since: Option<Moment>,
}

impl ClockReading {
    fn now(&self, boot: &BootClock) -> Moment {
        self.runs_since.map_or(self.shown, |since| self.shown.plus(boot.now().since(since)))
    }
}

impl Default for MovableClock {
    fn default() -> Self {
        let reading = ClockReading { shown: Moment::default(), runs_since: Some(Moment::default()) };
        Self { boot: BootClock::current(), reading: watch::Sender::new(reading) }
    }
}

impl MovableClock {
    /// Moves the clock ahead. Alarms that become due ring, as they do after a suspend of the machine.
    pub fn advance(&self, by: Duration) {
        self.reading.send_modify(|reading| reading.shown = reading.shown.plus(by));
    }

    /// From now on only [`Self::advance`] moves the clock.
    pub(crate) fn freeze(&self) {
        self.reading.send_modify(|reading| {
            *reading = ClockReading { shown: reading.now(&self.boot), runs_since: None }
        });
    }

    /// Lets the clock run again, from where it stands.
    pub(crate) fn unfreeze(&self) {
        self.reading.send_modify(|reading| reading.runs_since = reading.runs_since.or(Some(self.boot.now())));
    }

    pub(super) fn now(&self) -> Moment {
        self.reading.borrow().now(&self.boot)
    }

    pub(super) fn alarm(&self) -> MovableAlarm {
        MovableAlarm { clock: self.clone(), boot: self.boot.alarm() }
    }
}

pub(crate) struct MovableAlarm {
    clock: MovableClock,
    boot: Alarm,
}

impl MovableAlarm {
    pub(super) async fn ring_at(&mut self, at: Moment) {
        let mut moves = self.clock.reading.subscribe();
        while self.clock.now() < at {
            let ClockReading { shown, runs_since } = *moves.borrow();
            let boot_at = runs_since.map(|since| since.plus(at.since(shown)));
            tokio::select! {
                biased;
                _ = moves.changed() => {}
                () = self.boot.ring_at(boot_at.unwrap_or_default()), if boot_at.is_some() => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;
    use kunci_process::{sleep, timeout};

    const HOUR: Duration = Duration::from_secs(3_600);
    const MS: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn an_alarm_rings_when_the_clock_is_moved_to_its_moment() {
        let clock = MovableClock::default();
        let mut alarm = clock.alarm();
        let mut ringing = Box::pin(alarm.ring_at(clock.now().plus(2 * HOUR)));
        clock.advance(HOUR);
        assert_eq!((&mut ringing).now_or_never(), None);
        clock.advance(HOUR);
        assert_eq!(ringing.now_or_never(), Some(()));
    }

    #[tokio::test]
    async fn a_frozen_clock_rings_no_alarm_until_it_runs_again() {
        let clock = MovableClock::default();
        clock.advance(HOUR);
        clock.freeze();
        let frozen_at = clock.now();
        let mut alarm = clock.alarm();
        let mut ringing = Box::pin(alarm.ring_at(frozen_at.plus(MS)));
        sleep(5 * MS).await;
        assert_eq!(((&mut ringing).now_or_never(), clock.now()), (None, frozen_at));
        clock.unfreeze();
        assert!(timeout(kunci_harness::HANG, ringing).await.is_ok());
    }
}
