//! The routes between hosts, each for one direction.

use crate::randomness::Seeded;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// A host, numbered in the order in which hosts were first attached.
pub(super) type Host = usize;
/// Two hosts, from and to.
pub(super) type Route = (Host, Host);

/// The time until lost data is first retransmitted. Each further retransmission waits twice as long.
const AGAIN_AFTER: Duration = Duration::from_millis(200);
/// The longest time between two retransmissions.
const AGAIN_AFTER_MAX: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug)]
pub struct RouteQuality {
    /// The shortest delay.
    pub delay: Duration,
    /// The most random delay that is added.
    pub jitter: Duration,
    /// The part of the data that is lost and has to be sent again, in millionths.
    pub loss_ppm: u32,
}

impl RouteQuality {
    /// When data arrives that is sent now.
    pub(super) fn arrival(&self, now: Instant, random: &mut Seeded) -> Instant {
        let jitter_us = u64::try_from(self.jitter.as_micros()).unwrap_or(u64::MAX);
        let mut arrival = now + self.delay + Duration::from_micros(random.below(jitter_us));
        let mut again_after = AGAIN_AFTER;
        while random.hits_ppm(self.loss_ppm.min(900_000)) {
            arrival += again_after;
            again_after = (again_after * 2).min(AGAIN_AFTER_MAX);
        }
        arrival
    }
}

/// Every route with an unusual quality or a cut.
pub(super) struct Routes {
    usual: RouteQuality,
    other: BTreeMap<Route, RouteQuality>,
    cuts: BTreeMap<Route, Instant>,
}

impl Routes {
    pub(super) fn new(usual: RouteQuality) -> Self {
        Self { usual, other: BTreeMap::new(), cuts: BTreeMap::new() }
    }

    pub(super) const fn usual(&self) -> RouteQuality {
        self.usual
    }

    pub(super) fn quality(&self, from: Host, to: Host) -> RouteQuality {
        if self.other.is_empty() {
            return self.usual;
        }
        self.other.get(&(from, to)).copied().unwrap_or(self.usual)
    }

    pub(super) fn set_quality(&mut self, from: Host, to: Host, quality: RouteQuality) {
        self.other.insert((from, to), quality);
    }

    /// Cuts a route. Returns whether it was open before.
    pub(super) fn cut(&mut self, from: Host, to: Host, now: Instant) -> bool {
        if self.is_cut(from, to) {
            return false;
        }
        self.cuts.insert((from, to), now);
        true
    }

    /// Ends a cut. Returns how long it lasted, if there was one.
    pub(super) fn mend(&mut self, from: Host, to: Host, now: Instant) -> Option<Duration> {
        self.cuts.remove(&(from, to)).map(|since| now - since)
    }

    pub(super) fn usual_again(&mut self) {
        self.other.clear();
    }

    pub(super) fn cuts(&self) -> impl Iterator<Item = &Route> {
        self.cuts.keys()
    }

    pub(super) fn is_cut(&self, from: Host, to: Host) -> bool {
        self.cut_since(from, to).is_some()
    }

    pub(super) fn cut_since(&self, from: Host, to: Host) -> Option<Instant> {
        if self.cuts.is_empty() {
            return None;
        }
        self.cuts.get(&(from, to)).copied()
    }
}

/// How long after the end of a cut the waiting data is sent again. After a long cut this takes longer, because TCP
/// repeats ever less often.
pub(super) fn sent_again_after(cut_for: Duration, random: &mut Seeded) -> Duration {
    let most = cut_for.min(AGAIN_AFTER_MAX);
    Duration::from_micros(random.below(u64::try_from(most.as_micros()).unwrap_or(0)))
}
