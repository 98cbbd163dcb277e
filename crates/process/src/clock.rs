//! The clocks of a simulated process.
//!
//! They differ from the simulation's clock by a rate error, the slew of a time daemon, the time spent suspended or
//! frozen, and the steps of the wall clock. Only the wall clock can go back.

use std::time::{Duration, SystemTime};
use tokio::time::Instant;

/// Rates are given in millionths.
const MILLION: i128 = 1_000_000;

/// The clocks of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ClockKind {
    /// Stands still during suspend: what programs read by default.
    Monotonic,
    /// The same, without the slew of a time daemon.
    Raw,
    /// Goes on during suspend. With a time daemon or without, whichever is faster.
    Boot,
    /// The wall clock without its steps: slewed, and goes on during suspend.
    Wall,
}

/// Whether the simulated machine runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockState {
    Runs,
    /// It is suspended. The boot clock and the wall clock count that time.
    Suspended,
    /// Its hypervisor doesn't run it, and no clock counts that time.
    Frozen,
}

/// The clocks as they were at one instant of the simulation, and how fast they go since.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clocks {
    fixture: Instant,
    monotonic: Instant,
    raw: Instant,
    boot: Instant,
    wall: Instant,
    /// A reading of `wall`, and the calendar time that it stands for.
    date: (Instant, SystemTime),
    /// How much faster than the simulation the machine's quartz goes, in millionths.
    rate_ppm: i32,
    /// How much a time daemon speeds up all clocks but the raw one, in millionths.
    slew_ppm: i32,
    state: ClockState,
    /// How long the machine has been frozen, up to the simulation's time `fixture`. The wall clock will jump ahead by this much.
    frozen_for: Duration,
}

impl Clocks {
    /// Clocks that begin at the simulation's time and run at its rate. The wall clock shows `date`.
    pub(crate) fn start(fixture: Instant, date: SystemTime) -> Self {
        Self {
            fixture,
            monotonic: fixture,
            raw: fixture,
            boot: fixture,
            wall: fixture,
            date: (fixture, date),
            rate_ppm: 0,
            slew_ppm: 0,
            state: ClockState::Runs,
            frozen_for: Duration::ZERO,
        }
    }

    /// What the clock shows at the simulation's time `fixture`.
    pub(crate) fn at(&self, fixture: Instant, which: ClockKind) -> Instant {
        if self.stands_still(which) {
            return self.marked(which);
        }
        let passed = nanos(fixture.saturating_duration_since(self.fixture));
        self.marked(which) + duration(passed * self.rate(which) / MILLION).unwrap_or(Duration::MAX)
    }

    /// The simulation's time at which the clock will show `local`, if its rate stays and no suspend follows. `None`
    /// when that is too far away to be represented.
    pub(crate) fn when(&self, fixture: Instant, local: Instant, which: ClockKind) -> Option<Instant> {
        let from = if self.stands_still(which) { fixture } else { self.fixture };
        let wait = nanos(local.saturating_duration_since(self.marked(which))) * MILLION;
        let rate = self.rate(which);
        from.checked_add(duration((wait + rate - 1) / rate)?)
    }

    pub(crate) fn set_rate(&mut self, fixture: Instant, rate_ppm: i32) {
        self.mark(fixture);
        self.rate_ppm = rate_ppm;
    }

    pub(crate) fn set_slew(&mut self, fixture: Instant, slew_ppm: i32) {
        self.mark(fixture);
        self.slew_ppm = slew_ppm;
    }

    /// Changes the state. If the machine was frozen, the wall clock jumps ahead by the time of the freeze.
    pub(crate) fn set_state(&mut self, fixture: Instant, state: ClockState) {
        self.mark(fixture);
        self.wall += std::mem::take(&mut self.frozen_for);
        self.state = state;
    }

    /// What the wall clock shows at the simulation's time `fixture`.
    pub(crate) fn date_at(&self, fixture: Instant) -> SystemTime {
        let (since, date) = self.date;
        date.checked_add(self.at(fixture, ClockKind::Wall).saturating_duration_since(since)).unwrap_or(date)
    }

    /// Steps the wall clock by `by_ms`, unless the resulting date can't be represented.
    pub(crate) fn step_wall(&mut self, by_ms: i64) {
        let (date, step) = (self.date.1, Duration::from_millis(by_ms.unsigned_abs()));
        self.date.1 = if by_ms < 0 { date.checked_sub(step) } else { date.checked_add(step) }.unwrap_or(date);
    }

    fn mark(&mut self, fixture: Instant) {
        let shown = [ClockKind::Monotonic, ClockKind::Raw, ClockKind::Boot, ClockKind::Wall]
            .map(|which| self.at(fixture, which));
        [self.monotonic, self.raw, self.boot, self.wall] = shown;
        if self.state == ClockState::Frozen {
            self.frozen_for += fixture.saturating_duration_since(self.fixture);
        }
        self.fixture = fixture;
    }

    fn marked(&self, which: ClockKind) -> Instant {
        match which {
            ClockKind::Monotonic => self.monotonic,
            ClockKind::Raw => self.raw,
            ClockKind::Boot => self.boot,
            ClockKind::Wall => self.wall,
        }
    }

    fn stands_still(&self, which: ClockKind) -> bool {
        match self.state {
            ClockState::Runs => false,
            ClockState::Suspended => matches!(which, ClockKind::Monotonic | ClockKind::Raw),
            ClockState::Frozen => true,
        }
    }

    /// The clock's rate, in millionths of the simulation's rate. At least 1, so that no clock stops.
    fn rate(&self, which: ClockKind) -> i128 {
        let slew_ppm = match which {
            ClockKind::Monotonic | ClockKind::Wall => self.slew_ppm,
            ClockKind::Raw => 0,
            ClockKind::Boot => self.slew_ppm.max(0),
        };
        (MILLION + i128::from(self.rate_ppm) + i128::from(slew_ppm)).max(1)
    }
}

fn nanos(duration: Duration) -> i128 {
    i128::try_from(duration.as_nanos()).unwrap_or(i128::MAX / MILLION / 2)
}

fn duration(nanos: i128) -> Option<Duration> {
    const SECOND: i128 = 1_000_000_000;
    Some(Duration::new(u64::try_from(nanos / SECOND).ok()?, u32::try_from(nanos % SECOND).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test(start_paused = true)]
    async fn a_clock_errs_by_its_rate_and_no_more() {
        let fixture = Instant::now();
        let mut clocks = Clocks::start(fixture, SystemTime::UNIX_EPOCH);
        clocks.set_rate(fixture, 500);
        let shown = clocks.at(fixture + HOUR, ClockKind::Monotonic);
        assert_eq!(shown - fixture, HOUR + Duration::from_millis(1_800));
        clocks.set_rate(fixture + HOUR, -500);
        assert_eq!(clocks.at(fixture + HOUR, ClockKind::Monotonic), shown);
        assert_eq!(clocks.at(fixture + HOUR * 2, ClockKind::Monotonic) - fixture, HOUR * 2);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_boot_clock_goes_on_during_suspend() {
        let fixture = Instant::now();
        let mut clocks = Clocks::start(fixture, SystemTime::UNIX_EPOCH);
        clocks.set_state(fixture + HOUR, ClockState::Suspended);
        clocks.set_state(fixture + HOUR * 3, ClockState::Runs);
        assert_eq!(clocks.at(fixture + HOUR * 4, ClockKind::Monotonic) - fixture, HOUR * 2);
        assert_eq!(clocks.at(fixture + HOUR * 4, ClockKind::Boot) - fixture, HOUR * 4);
    }

    /// The time daemon chrony corrects a clock at up to 83,000 ppm in either direction.
    #[tokio::test(start_paused = true)]
    async fn a_time_daemon_reaches_all_but_the_raw_clock() {
        let fixture = Instant::now();
        for (slew_ppm, monotonic_s, boot_s) in [(100_000, 3_960, 3_960), (-100_000, 3_240, 3_600)] {
            let mut clocks = Clocks::start(fixture, SystemTime::UNIX_EPOCH);
            clocks.set_slew(fixture, slew_ppm);
            let shown = |which| (clocks.at(fixture + HOUR, which) - fixture).as_secs();
            assert_eq!(shown(ClockKind::Raw), 3_600);
            assert_eq!(shown(ClockKind::Monotonic), monotonic_s);
            assert_eq!(shown(ClockKind::Boot), boot_s);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_shows_a_time_when_it_said_it_would_and_not_before() {
        let fixture = Instant::now();
        for rate_ppm in [-2_000_000, -999_999, -500, -1, 0, 1, 333, 500, 100_000, i32::MAX] {
            let mut clocks = Clocks::start(fixture, SystemTime::UNIX_EPOCH);
            clocks.set_rate(fixture, rate_ppm);
            for nanos in [0, 1, 7, 1_000_003, 86_400_000_000_001] {
                let local = fixture + Duration::from_nanos(nanos);
                let when = clocks.when(fixture, local, ClockKind::Boot).unwrap();
                assert!(clocks.at(when, ClockKind::Boot) >= local, "{rate_ppm} {nanos}");
                if when > fixture {
                    let before = when - Duration::from_nanos(1);
                    assert!(clocks.at(before, ClockKind::Boot) < local, "{rate_ppm} {nanos}");
                }
            }
        }
    }
}
