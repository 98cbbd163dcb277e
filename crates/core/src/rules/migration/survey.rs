//! Counts what a shard has, and finds what keeps it from moving.

use crate::records::cell::Shard;
use crate::records::outcome::NamespaceBucket;
use crate::state::store::usage::UsageOf;
use crate::state::table::LockTable;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use kunci_types::{ResourceName, slot_of};

/// How many obstacles are listed.
const OBSTACLES_MAX: usize = 1_000;
/// A shard with more records than this moves in pieces, to keep each pause short.
const PIECE_RECORDS: usize = 5_000;
const PIECES_MAX: usize = 16;

/// What a shard has. It is read page by page, and so isn't of one instant.
#[derive(Debug, Default)]
pub struct ShardSurvey {
    /// Leases and delays.
    pub locks: u64,
    pub waiters: u64,
    /// The keys of the whole namespace.
    pub keys: u64,
    /// Whether the namespace has znodes.
    pub has_znodes: bool,
    /// Names that can't move: of requests that also have a name outside the shard, and of keys that are tied to this cell.
    /// No new one arises once a move has begun.
    pub obstacles: Vec<ResourceName>,
    /// Whether it has a request for several locks.
    pub has_several: bool,
    records_by_slot: BTreeMap<u16, usize>,
}

impl ShardSurvey {
    /// The slots at which to cut the shard into pieces. Keys, znodes and requests for several locks need one cell all the time.
    pub fn cuts(&self) -> Vec<u16> {
        if self.keys > 0 || self.has_znodes || self.has_several {
            return Vec::new();
        }
        let size = PIECE_RECORDS.max(self.records_by_slot.values().sum::<usize>() / PIECES_MAX);
        let (mut cuts, mut in_piece) = (Vec::new(), 0);
        for (slot, records) in &self.records_by_slot {
            if in_piece > 0 && in_piece + records > size {
                cuts.push(*slot);
                in_piece = 0;
            }
            in_piece += records;
        }
        cuts
    }
}

impl LockTable {
    /// An upper bound of what a namespace counts for the policy's `state_bytes_max`, ended requests included.
    pub fn bytes_of_namespace(&self, namespace: &str) -> u64 {
        let bucket = NamespaceBucket::of(&ResourceName::from_log(namespace));
        self.state_bytes_of(UsageOf::Namespace(bucket))
    }

    /// Adds one page of a shard's names to `survey`. Returns the name after which the next page begins.
    pub fn survey(
        &self,
        shard: &Shard,
        after: Option<&ResourceName>,
        survey: &mut ShardSurvey,
    ) -> Option<ResourceName> {
        let is_meant = |name: &ResourceName| {
            (shard.contains(name) || self.store.key(name).is_some()) && !self.head.is_frozen(name)
        };
        let page = self.page(&shard.namespace, after, is_meant);
        survey.has_znodes |= self.has_znodes_in(&shard.namespace);
        for name in page.names {
            let key = self.store.key(&name).filter(|key| !key.is_channel() || key.session().is_some());
            let mut is_obstacle = key.is_some_and(|key| key.is_tied_to_cell());
            survey.keys += u64::from(key.is_some());
            if shard.contains(&name) {
                *survey.records_by_slot.entry(slot_of(name.as_str())).or_default() += self.weight_of(&name);
                let held =
                    self.holdings_at(&name).map(|holding| &holding.terms).inspect(|_| survey.locks += 1);
                let waiting =
                    self.waiters_at(&name).map(|waiter| &waiter.terms).inspect(|_| survey.waiters += 1);
                let mut pools = BTreeSet::new();
                for terms in held.chain(waiting) {
                    survey.has_several |= terms.locks.is_several();
                    is_obstacle |= terms.locks.pool().is_none_or(|pool| pools.insert(pool))
                        && shard.divides(terms.locks.resources());
                }
            }
            if is_obstacle && survey.obstacles.len() < OBSTACLES_MAX {
                survey.obstacles.push(name);
            }
        }
        page.next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_shard_of_single_locks_is_cut() {
        let survey = |each| ShardSurvey {
            records_by_slot: (0..1_024).map(|slot| (slot, each)).collect(),
            ..ShardSurvey::default()
        };

        assert_eq!(survey(4).cuts(), [0; 0]);
        assert_eq!(survey(20).cuts(), [250, 500, 750, 1_000]);
        assert_eq!(survey(2_000).cuts().len(), PIECES_MAX - 1);
        assert_eq!(ShardSurvey { keys: 1, ..survey(100) }.cuts(), [0; 0]);
        assert_eq!(ShardSurvey { has_several: true, ..survey(100) }.cuts(), [0; 0]);
    }
}
