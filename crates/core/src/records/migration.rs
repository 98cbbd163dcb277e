//! The commands and records of a live move, which takes a shard to another cell with all that it has.
//!
//! The source copies the outcomes of ended requests ahead, and seals. It then sends the other records in parts, each of which
//! begins where the last one ended. The last part makes the target the owner. In both cells the records of a name are *frozen*
//! while the cell doesn't serve it: no request sees them, and time doesn't end them.

use crate::records::feature_level::FeatureLevel;
use crate::records::federation::{CellNumber, ClusterId, Federation, Shard};
use crate::records::holding::{Holding, HoldingKind};
use crate::records::job::Job;
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::outcome::OutcomeRecord;
use crate::records::past::PastTime;
use crate::records::request::{Attachment, Waiter};
use crate::records::znode::Znode;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use kunci_types::{ClusterTime, FencingToken, LeaseId, Reason, ResourceName, Revision, SessionId};

/// A step of a live move. Each may come late or twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MigrationCommand {
    /// At the source: begin to move the part of a shard that this cell owns.
    Begin {
        shard: Shard,
        /// The target.
        to: CellNumber,
        /// Whether to refuse if something in it is held.
        only_if_free: bool,
        /// The slots at which a new piece begins. Each piece is a move with a pause of its own.
        cuts: Vec<u16>,
    },
    /// At the source: seal the move that began at this revision. The proposer has seen that nothing holds it up any more.
    Seal(Revision),
    /// At the source: free the records of these sealed names from their sessions and open calls, which stay in this cell.
    Unbind(Vec<ResourceName>),
    /// At the target: remember these ended requests.
    Remember(OutcomePage),
    /// At the target: take the next part.
    Receive(Box<ShardPart>),
    /// Drop the records of these names of a namespace, if another cell owns them. Without names: drop its znodes, if so.
    Discard(String, Vec<ResourceName>),
    /// Count these moved leases of a session as lost.
    Forget(SessionId, Vec<FencingToken>),
    /// Put these moved leases into their session again, if they have come back to its cell.
    Rejoin(SessionId, Vec<FencingToken>),
}

impl MigrationCommand {
    /// How many records it changes, roughly.
    pub fn weight(&self) -> usize {
        1 + match self {
            Self::Begin { .. } | Self::Seal(_) => 0,
            Self::Unbind(names) | Self::Discard(_, names) => names.len(),
            Self::Remember(page) => page.outcomes.len() / 4,
            Self::Receive(part) => part.records.len(),
            Self::Forget(_, tokens) | Self::Rejoin(_, tokens) => tokens.len(),
        }
    }
}

/// Some ended requests of a namespace. Their records don't know their slots, so those of all slots are copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutcomePage {
    /// The source's time.
    pub(crate) now: ClusterTime,
    pub(crate) outcomes: Vec<OutcomeRecord>,
}

impl OutcomePage {
    /// As [`ShardPart::without_times_before_start`].
    pub(crate) fn new(now: ClusterTime, mut outcomes: Vec<OutcomeRecord>) -> Self {
        let lead_ms =
            outcomes.iter().map(|outcome| PastTime(outcome.at).ms_before_start()).max().unwrap_or(0);
        outcomes.iter_mut().for_each(|outcome| outcome.at = PastTime(outcome.at).plus_ms(lead_ms));
        Self { now: now.plus_ms(lead_ms), outcomes }
    }

    /// Whether one of its requests was for several locks.
    pub fn has_several(&self) -> bool {
        self.outcomes.iter().any(|outcome| outcome.resource.is_none())
    }
}

/// How far the target has come with a shard. Each stage has the last name that is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PartCursor {
    /// It drops what it still has from an earlier time as the owner.
    Clearing(Option<ResourceName>),
    /// It takes leases, delays, keys and waiters.
    Names(Option<ResourceName>),
    /// It takes znodes.
    Znodes(Option<ResourceName>),
    /// It has all records, and takes over with the next part.
    End,
    /// It has taken over, or left the shard to the source.
    Decided,
}

/// A sealed move, as its target records it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IncomingMove {
    pub(crate) shard: Shard,
    pub(crate) source: CellNumber,
    pub(crate) source_cluster: ClusterId,
    pub(crate) seal: Revision,
}

impl IncomingMove {
    /// Whether its next part can still come.
    pub(crate) fn is_open(&self, view: &Federation) -> bool {
        view.cell(self.source).is_some_and(|cell| cell.cluster == self.source_cluster)
            && !view.is_decided(&self.shard, self.seal)
    }
}

/// Some records of a sealed shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardPart {
    /// The move that it belongs to.
    pub of: IncomingMove,
    /// The target's cluster at the seal. If a restored one has replaced it, the lost one may have taken over and gone on.
    pub(crate) target_cluster: ClusterId,
    /// Whether the source asks to keep the shard.
    pub(crate) is_aborted: bool,
    pub(crate) from: PartCursor,
    pub(crate) to: PartCursor,
    /// The source's time, from which the times in the records count.
    pub(crate) now: ClusterTime,
    pub(crate) records: Vec<ShardRecord>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ShardRecord {
    Holding(Holding),
    Waiter(Waiter),
    Key(KeyRecord),
    Znode(Znode),
    /// The instant that it has last seen is the `now` of its part.
    Job(Box<Job>),
}

impl ShardPart {
    /// The lowest feature level that knows all its records. A standby comes with its job.
    pub(crate) fn feature_level(&self) -> FeatureLevel {
        let levels = self.records.iter().filter_map(|record| match record {
            ShardRecord::Job(job) => Some(job.feature_level()),
            ShardRecord::Holding(delay) => delay.kind.day_end_ms().map(|_| FeatureLevel::SCHEDULES),
            ShardRecord::Waiter(_) | ShardRecord::Key(_) | ShardRecord::Znode(_) => None,
        });
        levels.max().unwrap_or(FeatureLevel::LIVE_MOVES)
    }

    /// The same part with all times so much later that none lies before the source's start. Only their distances from `now`
    /// count, and the target reads them as ordinary times.
    pub(crate) fn without_times_before_start(mut self) -> Self {
        let beginnings = self.records.iter().filter_map(ShardRecord::beginning);
        let lead_ms = beginnings.map(PastTime::ms_before_start).max().unwrap_or(0);
        self.now = self.now.plus_ms(lead_ms);
        self.records.iter_mut().for_each(|record| record.delay(lead_ms));
        self
    }
}

impl ShardRecord {
    fn beginning(&self) -> Option<PastTime> {
        match self {
            Self::Holding(holding) => holding.lease().map(|lease| PastTime(lease.granted_at)),
            Self::Waiter(waiter) => Some(PastTime(waiter.since)),
            Self::Key(key) => Some(PastTime(key.created_at)),
            Self::Znode(_) | Self::Job(_) => None,
        }
    }

    /// Adds `ms` to each of its times.
    fn delay(&mut self, ms: u64) {
        let past = |time: &mut ClusterTime| *time = PastTime(*time).plus_ms(ms);
        let end = |time: &mut ClusterTime| *time = time.plus_ms(ms);
        match self {
            Self::Holding(holding) => {
                end(&mut holding.until);
                if let HoldingKind::Lease(lease) = &mut holding.kind {
                    past(&mut lease.granted_at);
                    end(&mut lease.hold_until);
                }
            }
            Self::Waiter(waiter) => {
                past(&mut waiter.since);
                end(&mut waiter.until);
                if let Attachment::Detached { until } = &mut waiter.attachment {
                    end(until);
                }
            }
            Self::Key(key) => {
                past(&mut key.created_at);
                if let KeyEnd::Time(countdown) = &mut key.end {
                    end(&mut countdown.until);
                }
            }
            Self::Znode(znode) => znode.ends_at.iter_mut().for_each(end),
            Self::Job(job) => end(&mut job.forget_at),
        }
    }
}

/// A lease that a move has taken out of its session. It has a TTL of its own, and the session's cell renews it with each keep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MovedLease {
    pub token: FencingToken,
    /// Its first resource.
    pub resource: ResourceName,
    pub lease_id: LeaseId,
    pub has_lock_delay: bool,
    /// Whether it was granted in this session. If only a retry has named the session, the holder may rely on another one, so
    /// the end of this one must not release the lease.
    pub is_own: bool,
    /// The hold limit of an own lease by this cell's clock, which its holder counts on. Without it the lease can't rejoin.
    pub(crate) hold_until: Option<ClusterTime>,
}

/// Tells the cells that a lease has come from that an operator has ended it, so that they can notify its holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForceNotice {
    pub(crate) lease: Holding,
    pub(crate) reason: Reason,
}

/// What a cell keeps about live moves, besides its view. Other cells aren't told of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Migrations {
    pub(crate) incoming: Vec<(IncomingMove, PartCursor)>,
    /// The namespaces that were in use when they left. Their holders go on sending renewals and releases to this cell.
    pub(crate) relayed: BTreeSet<String>,
}
