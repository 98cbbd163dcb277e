//! The mixture of kinds of locks, for the clients of both protocols.
//!
//! The resources of a group are named by a prefix and a number. Resource 0 has readers and writers, resource 1 has permits, and
//! requests for several locks overlap both.

use crate::randomness::Seeded;
use crate::report::{KindUse, SentOver};
use crate::simulation::Simulation;
use kunci_client::{Client, LockRequest};
use kunci_oracle::AskedMode;

/// The longest time for which a client closes a resource against new grants, in ms. It is below the longest TTL, so that clients
/// wait no longer for it than for a dead holder: `l4_goes_on_serving` needs that.
pub(super) const CLOSED_MS_MAX: u64 = 1_500;
/// The permits of resource 1.
const PERMITS: u64 = 3;

/// What a request asks for.
pub(super) struct WantedLocks {
    pub(super) resource: String,
    pub(super) also: Vec<String>,
    pub(super) mode: AskedMode,
}

impl WantedLocks {
    /// One exclusive lock.
    pub(super) fn exclusive(resource: String) -> Self {
        Self { resource, also: Vec::new(), mode: AskedMode::Exclusive }
    }

    /// Draws a request of any kind, for the group of resources with this prefix.
    pub(super) fn drawn(prefix: &str, random: &mut Seeded) -> Self {
        let permits = |count, of| AskedMode::Permits { count, of };
        let (first, also, mode): (u64, &[u64], _) = match random.below(100) {
            0..32 => (0, &[], AskedMode::Shared),
            32..48 => (1, &[], permits(1, PERMITS)),
            48..60 => (1, &[], permits(random.between(2, PERMITS), PERMITS)),
            // A mode or a total of permits that clashes with what other requests ask for.
            60..64 => (random.below(2), &[], permits(1, PERMITS + 1)),
            64..76 => (0, &[], AskedMode::Exclusive),
            76..84 => (random.between(1, 2), &[], AskedMode::Exclusive),
            // These requests would deadlock if their locks were taken one by one.
            84..89 => (0, &[1], AskedMode::Exclusive),
            89..93 => (1, &[2], AskedMode::Exclusive),
            93..97 => (2, &[0], AskedMode::Exclusive),
            _ => (2, &[1, 0], AskedMode::Exclusive),
        };
        let name = |number: &u64| format!("{prefix}{number}");
        Self { resource: name(&first), also: also.iter().map(name).collect(), mode }
    }

    /// The request of the product's client for these locks.
    pub(super) fn request(&self, client: &Client) -> LockRequest {
        match self.mode {
            AskedMode::Exclusive => client.locks([&self.resource].into_iter().chain(&self.also)),
            AskedMode::Shared => client.lock(&self.resource).shared(),
            AskedMode::Permits { count, of } => client.lock(&self.resource).permits(count, of),
        }
    }

    /// Counts a grant of these locks in the run's statistics.
    pub(super) fn count(&self, sim: &Simulation, over: SentOver, (token, epoch): (u64, u64)) {
        let kind = match self.mode {
            AskedMode::Exclusive if self.also.is_empty() => return,
            AskedMode::Exclusive => KindUse::Several,
            AskedMode::Shared => KindUse::Shared,
            AskedMode::Permits { .. } => KindUse::Permits,
        };
        sim.counts().add_kind(over, kind);
        if epoch != token {
            sim.counts().add_kind(over, KindUse::Joined);
        }
    }
}
