//! The target takes the outcomes and the parts of a shard, and decides who owns it.

mod records;

use crate::records::cell::{CellStanding, CellStep, OutcomePage, PartCursor, Shard, ShardPart};
use crate::records::feature_level::FeatureLevel;
use crate::records::migration::IncomingMove;
use crate::records::outcome::{OutcomeRecord, RequestEnd};
use crate::records::past::PastTime;
use crate::rules::effects::Effects;
use crate::state::store::OutcomeKey;
use crate::state::table::LockTable;
use alloc::sync::Arc;
use kunci_types::{ClusterTime, ResourceName};

impl LockTable {
    /// A time of the source in this cell's time. The source's time was `their_now` before this entry, so no end comes earlier.
    pub(crate) fn own_time(&self, time: ClusterTime, their_now: ClusterTime) -> ClusterTime {
        ClusterTime::from_ms(self.now().plus_ms(time.as_ms()).ms_since(their_now))
    }

    /// As [`Self::own_time`] for an instant in the past, which may lie before this cell's start.
    fn own_past_time(&self, time: ClusterTime, their_now: ClusterTime) -> ClusterTime {
        if self.feature_level() < FeatureLevel::RECOVERY {
            return self.own_time(time, their_now);
        }
        PastTime::before(self.now(), their_now.ms_since(time)).0
    }

    pub(super) fn remember_outcomes(&mut self, page: &OutcomePage) {
        for outcome in &page.outcomes {
            let outcome = OutcomeRecord { at: self.own_past_time(outcome.at, page.now), ..*outcome };
            // A request id may have been used again since an equal outcome, unless that has a token.
            let is_copy = |own: OutcomeRecord| {
                OutcomeRecord { at: outcome.at, ..own } == outcome
                    && (PastTime(own.at).order() >= PastTime(outcome.at).order()
                        || matches!(own.end, RequestEnd::Lease { .. }))
            };
            if !self.store.outcomes(OutcomeKey::Request(outcome.request)).any(is_copy) {
                self.store.push_outcome(outcome);
            }
        }
    }

    /// Where the next part of a move has to begin. `None` while this cell lacks reports that it needs for the move.
    pub fn expected_part(&self, of: &IncomingMove) -> Option<PartCursor> {
        let view = self.federation().filter(|view| view.is_confirmed())?;
        let known =
            self.head.migrations.incoming.iter().find(|(one, _)| one == of).map(|(_, cursor)| cursor.clone());
        if view.is_decided(&of.shard, of.seal) {
            return Some(PartCursor::Decided);
        }
        let mut placements = view.placements.of(&of.shard.namespace).iter();
        let is_own =
            placements.any(|one| one.cell == view.me && one.slots.intersection(of.shard.slots).is_some());
        let has_rival =
            self.incoming().any(|one| one != of && one.shard.overlaps(&of.shard) && one.is_open(view));
        (of.is_open(view) && !is_own && !has_rival).then(|| known.unwrap_or(PartCursor::Clearing(None)))
    }

    pub(super) fn receive(&mut self, effects: &mut Effects, part: &ShardPart) {
        #[cfg(kunci_inject)]
        self.receive_again(effects, part);
        let expected = self.expected_part(&part.of).filter(|cursor| *cursor != PartCursor::Decided);
        let Some((expected, view)) = expected.zip(self.federation()) else { return };
        // A lost cluster may have taken over and changed the records, so the source must not go on with its own.
        let is_after_loss = view.cluster != part.target_cluster;
        if !is_after_loss && (part.is_aborted || view.standing_of(view.me) != CellStanding::Member) {
            return self.end_incoming(effects, &part.of, CellStep::Declined);
        }
        let next = match expected {
            PartCursor::Clearing(after) => self.clear(effects, &part.of.shard, after),
            _ if part.from != expected => return,
            PartCursor::Names(_) | PartCursor::Znodes(_) => {
                part.records.iter().for_each(|record| self.take_record(effects, record, part, is_after_loss));
                part.to.clone()
            }
            PartCursor::End | PartCursor::Decided => {
                self.end_incoming(effects, &part.of, CellStep::TookOver);
                return self.resume(effects, &part.of.shard.namespace);
            }
        };
        if !self.incoming().any(|one| *one == part.of) {
            // Invariant I2: no token is above the revision.
            self.add_cell_event(
                effects,
                Self::floor_of(part.of.seal),
                (CellStep::Receiving, part.of.source),
                Some(&part.of.shard),
            );
        }
        let incoming = &mut Arc::make_mut(&mut self.head.migrations).incoming;
        incoming.retain(|(one, _)| *one != part.of);
        incoming.push((part.of.clone(), next));
    }

    fn clear(&mut self, effects: &mut Effects, shard: &Shard, after: Option<ResourceName>) -> PartCursor {
        if shard.has_tree() && self.has_znodes_in(&shard.namespace) {
            self.discard_znodes(effects, &shard.namespace);
            return PartCursor::Clearing(after);
        }
        let page = self.page(&shard.namespace, after.as_ref(), |name| shard.contains(name));
        page.names.iter().for_each(|name| self.discard(effects, name));
        page.next.map_or(PartCursor::Names(None), |last| PartCursor::Clearing(Some(last)))
    }

    fn end_incoming(&mut self, effects: &mut Effects, of: &IncomingMove, step: CellStep) {
        Arc::make_mut(&mut self.head.migrations).incoming.retain(|(one, _)| one != of);
        self.decide_owner(effects, (step, of.source), &of.shard, of.seal);
    }

    /// For an injected bug: a part that comes after the takeover replaces the shard's records.
    #[cfg(kunci_inject)]
    fn receive_again(&mut self, effects: &mut Effects, part: &ShardPart) {
        if crate::injected::is(crate::injected::Bug::ImportTwice)
            && self.expected_part(&part.of) == Some(PartCursor::Decided)
        {
            self.clear(effects, &part.of.shard, None);
            part.records.iter().for_each(|record| self.take_record(effects, record, part, false));
        }
    }
}
