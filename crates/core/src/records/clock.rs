//! The time of day that a majority of the nodes agrees on. Jobs, standbys and the closing times of releases go by it, and no lease does.
//!
//! Commands bring readings along. Between two readings it advances with cluster time, which never runs ahead of real time.

use kunci_types::{ClusterTime, FencingToken, Revision};

/// A reading that is further ahead shows an outage or a step of the wall clocks, in ms. Less is the noise of its way to the log.
pub const CLOCK_NOISE_MS: u64 = 250;

/// The last reading of the time of day.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AgreedClock {
    pub(crate) read_at: ClusterTime,
    /// In ms since 1970.
    pub(crate) ms: u64,
    /// The revision of the first takeover since the reading. The time that the next reading adds has passed before that.
    pub(crate) taken_over: Option<Revision>,
    /// The last time that cluster time has missed: the revision at which it passed, and its length in ms.
    pub(crate) missed: (Revision, u64),
}

impl AgreedClock {
    /// The clock after a reading at this revision. The reading sets it back only by more than `slack_ms`.
    pub(crate) fn after(
        last: Option<Self>,
        (now, revision): (ClusterTime, Revision),
        ms: u64,
        slack_ms: u64,
    ) -> Self {
        let read = Self { read_at: now, ms, taken_over: None, missed: (Revision::ZERO, 0) };
        let Some(last) = last else { return read };
        let known_ms = last.ms_at(now);
        match ms.checked_sub(known_ms) {
            Some(ahead_ms) if ahead_ms > CLOCK_NOISE_MS => {
                Self { missed: (last.taken_over.unwrap_or(revision), ahead_ms), ..read }
            }
            None if known_ms - ms > slack_ms => read,
            Some(_) | None => Self { ms: ms.max(known_ms), missed: last.missed, ..read },
        }
    }

    pub(crate) fn ms_at(self, now: ClusterTime) -> u64 {
        self.ms.saturating_add(now.ms_since(self.read_at))
    }

    /// How much time cluster time is known to have missed since a grant, in ms.
    pub(crate) fn missed_since_ms(self, token: FencingToken) -> u64 {
        if token.revision() <= self.missed.0 { self.missed.1 } else { 0 }
    }
}
