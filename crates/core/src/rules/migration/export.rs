//! The source reads what it sends: pages of outcomes, and the parts of a sealed shard.

use crate::records::cell::{Move, MovePhase, OutcomePage, PartCursor, Shard, ShardPart};
use crate::records::holding::{Holding, HoldingKind, Lease, PackedMs};
use crate::records::job::Job;
use crate::records::migration::{IncomingMove, ShardRecord};
use crate::records::outcome::{NamespaceBucket, OutcomeRecord, RequestEnd};
use crate::records::past::PastTime;
use crate::state::store::OutcomeKey;
use crate::state::table::LockTable;
use alloc::vec::Vec;
use kunci_types::ResourceName;

/// How many outcomes a page looks at, for each record that a part may have.
const OUTCOMES_PER_RECORD: usize = 2;

/// How far one node has sent the outcomes: a term, and the number of the next outcome. A snapshot from another leader changes the
/// numbers, so in another term all are sent again.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutcomeCursor(Option<(u64, u32)>);

impl LockTable {
    /// The next outcomes of a namespace, if there are any among those looked at; the cursor after them; and whether it is at the end.
    pub fn outcome_page(
        &self,
        namespace: &str,
        cursor: OutcomeCursor,
    ) -> (Option<OutcomePage>, OutcomeCursor, bool) {
        if !self.may_remember(namespace) {
            return (None, cursor, true);
        }
        let (now, bucket) = (self.now(), NamespaceBucket::of(&ResourceName::from_log(namespace)));
        let number = cursor.0.filter(|(term, _)| *term == self.head.term).map(|(_, number)| number);
        let (mut next, mut rest) = self.store.records().outcomes.starting_at(number);
        let is_needed = |outcome: &OutcomeRecord| {
            outcome.namespace == bucket
                && PastTime(outcome.at).age_ms(now) < self.head.policy.retry_window_ms
                && self.is_newest_copy(outcome)
        };
        let seen =
            rest.by_ref().take(self.due_max * OUTCOMES_PER_RECORD).inspect(|_| next = next.wrapping_add(1));
        let outcomes: Vec<_> = seen.filter(is_needed).collect();
        let page = (!outcomes.is_empty()).then(|| OutcomePage::new(now, outcomes));
        #[cfg(kunci_inject)]
        let page = page.filter(|_| !crate::injected::is(crate::injected::Bug::OutcomesStay));
        (page, OutcomeCursor(Some((self.head.term, next))), rest.next().is_none())
    }

    /// An outcome without a token may be here several times. Sending all would double them with each move there and back.
    fn is_newest_copy(&self, outcome: &OutcomeRecord) -> bool {
        matches!(outcome.end, RequestEnd::Lease { .. })
            || self
                .store
                .outcomes(OutcomeKey::Request(outcome.request))
                .all(|other| PastTime(other.at).order() <= PastTime(outcome.at).order())
    }

    /// The part of a sealed live move that begins at `from`; `None` once the move is over. All its names must be unbound.
    pub fn shard_part(&self, sealed: &Move, from: PartCursor) -> Option<ShardPart> {
        let (view, seal) = (self.federation().filter(|view| view.is_confirmed())?, sealed.phase.seal()?);
        let Move { shard, phase, live, .. } = view.moves.iter().find(|one| one.phase.seal() == Some(seal))?;
        let (records, to) = match &from {
            PartCursor::Names(after) => self.records_after(shard, after.as_ref()),
            PartCursor::Znodes(after) => self.znodes_after(shard, after.as_ref()),
            PartCursor::Clearing(_) | PartCursor::End | PartCursor::Decided => (Vec::new(), from.clone()),
        };
        Some(
            ShardPart {
                of: IncomingMove {
                    shard: shard.clone(),
                    source: view.me,
                    source_cluster: view.cluster,
                    seal,
                },
                target_cluster: (*live)?,
                is_aborted: matches!(phase, MovePhase::Aborting(_)),
                from,
                to,
                now: self.now(),
                records,
            }
            .without_times_before_start(),
        )
    }

    fn records_after(&self, shard: &Shard, after: Option<&ResourceName>) -> (Vec<ShardRecord>, PartCursor) {
        let page = self.page(&shard.namespace, after, |name| shard.contains(name));
        let mut records = Vec::with_capacity(page.names.len());
        for name in &page.names {
            let key = self.store.key(name).filter(|key| !key.is_channel());
            records.extend(key.map(|key| ShardRecord::Key((**key).clone())));
            let job = self
                .store
                .job(name)
                .map(|job| Job { seen: (self.now(), job.time_of_day_ms(self.now())), ..job.clone() });
            records.extend(job.map(|job| ShardRecord::Job(job.into())));
            let held = self.holdings_at(name).filter(|holding| holding.terms.locks.first() == name);
            records.extend(held.map(without_earlier_holders).map(ShardRecord::Holding));
            let waiting = self.waiters_at(name).filter(|waiter| waiter.terms.locks.first() == name);
            records.extend(waiting.cloned().map(ShardRecord::Waiter));
        }
        let to = match page.next {
            Some(last) => PartCursor::Names(Some(last)),
            None if shard.has_tree() && self.has_znodes_in(&shard.namespace) => PartCursor::Znodes(None),
            None => PartCursor::End,
        };
        (records, to)
    }

    fn znodes_after(&self, shard: &Shard, after: Option<&ResourceName>) -> (Vec<ShardRecord>, PartCursor) {
        let (mut records, mut work) = (Vec::new(), 0);
        for znode in self.store.records().znodes.in_namespace(&shard.namespace, after) {
            records.push(ShardRecord::Znode(znode.clone()));
            work += 1 + ((u64::from(znode.stat.data_bytes) + znode.acl.bytes()) >> 10) as usize;
            if work >= self.page_records() {
                return (records, PartCursor::Znodes(Some(znode.name.clone())));
            }
        }
        (records, PartCursor::End)
    }

    pub(super) fn has_znodes_in(&self, namespace: &str) -> bool {
        self.store.records().znodes.in_namespace(namespace, None).next().is_some()
    }
}

/// The target may be below the feature level that records the time of earlier holders, so there the hold limit counts from the
/// last transfer.
fn without_earlier_holders(holding: &Holding) -> Holding {
    match holding.lease() {
        Some(lease) => {
            holding.with(holding.until, HoldingKind::Lease(Lease { held_before: PackedMs::ZERO, ..lease }))
        }
        None => holding.clone(),
    }
}
