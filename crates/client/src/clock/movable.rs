//! The machine's clock, which a test can move ahead and freeze.
//!
//! Owns: the difference from the machine's clock, and ringing the alarms that a move makes due. Never: goes back.

use super::{Alarm, BootClock, Clock, Moment};
use futures::future::BoxFuture;
use std::time::Duration;
use tokio::sync::watch;

/// A clock that runs as [`BootClock`] does until it is moved. A clone is another handle to the same clock.
#[derive(Clone, Debug, Default)]
pub struct MovableClock(watch::Sender<Reading>);

/// What the clock showed when it was last moved.
#[derive(Clone, Copy, Debug)]
struct Reading {
    shown: Moment,
    /// The machine's clock then; `None` while this one is frozen.
    runs_since: Option<Moment>,
}

impl Default for Reading {
    fn default() -> Self {
        Self { shown: Moment::default(), runs_since: Some(Moment::default()) }
    }
}

impl Reading {
    fn now(&self) -> Moment {
        self.runs_since.map_or(self.shown, |since| self.shown.plus(BootClock.now().since(since)))
    }
}

impl MovableClock {
    /// Moves the clock ahead. Alarms that become due ring, as they do after a suspend of the machine.
    pub fn advance(&self, by: Duration) {
        self.0.send_modify(|reading| reading.shown = reading.shown.plus(by));
    }

    /// From now on only [`Self::advance`] moves the clock.
    pub(crate) fn freeze(&self) {
        self.0.send_modify(|reading| *reading = Reading { shown: reading.now(), runs_since: None });
    }

    /// Lets the clock run again, from where it stands.
    pub(crate) fn unfreeze(&self) {
        self.0.send_modify(|reading| reading.runs_since = reading.runs_since.or(Some(BootClock.now())));
    }
}

impl Clock for MovableClock {
    fn now(&self) -> Moment {
        self.0.borrow().now()
    }

    fn alarm(&self) -> Box<dyn Alarm> {
        Box::new(MovableAlarm { clock: self.clone(), boot: BootClock.alarm() })
    }
}

struct MovableAlarm {
    clock: MovableClock,
    boot: Box<dyn Alarm>,
}

impl Alarm for MovableAlarm {
    fn ring_at(&mut self, at: Moment) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut moves = self.clock.0.subscribe();
            while self.clock.now() < at {
                let Reading { shown, runs_since } = *moves.borrow();
                let boot_at = runs_since.map(|since| since.plus(at.since(shown)));
                tokio::select! {
                    biased;
                    _ = moves.changed() => {}
                    () = self.boot.ring_at(boot_at.unwrap_or_default()), if boot_at.is_some() => {}
                }
            }
        })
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
        let mut ringing = alarm.ring_at(clock.now().plus(2 * HOUR));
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
        let mut ringing = alarm.ring_at(frozen_at.plus(MS));
        sleep(5 * MS).await;
        assert_eq!(((&mut ringing).now_or_never(), clock.now()), (None, frozen_at));
        clock.unfreeze();
        assert!(timeout(Duration::from_secs(30), ringing).await.is_ok());
    }
}
