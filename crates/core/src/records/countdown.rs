//! The time that a key or a session has left. `rules/grace` adds the failover grace to it.

use kunci_types::{ClusterTime, Ttl};

/// Whether a takeover has extended a lease, a key or a session since it began or was last renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Grace {
    Unused,
    Used,
}

/// The lifetime of a key since its last put, or of a session since its last keep-alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Countdown {
    /// When it must be looked at next. It ends then, unless it gets the failover grace.
    pub(crate) until: ClusterTime,
    pub(crate) ttl: Ttl,
    pub(crate) grace: Grace,
}

impl Countdown {
    pub(crate) fn start(now: ClusterTime, ttl: Ttl) -> Self {
        Self { until: now.plus_ms(ttl.as_ms()), ttl, grace: Grace::Unused }
    }

    /// This countdown, after which no put or keep-alive starts another. No policy allows a TTL of 0, so that is the mark.
    pub(crate) fn as_last(self) -> Self {
        Self { ttl: Ttl::from_ms(0), ..self }
    }

    pub(crate) fn is_last(self) -> bool {
        self.ttl.as_ms() == 0
    }
}
