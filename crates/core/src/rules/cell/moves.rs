//! The source's side of a move: which slots move, the abort, and the drain.
//!
//! Below the feature level of live moves a shard is drained: it moves only when nothing of it is left.

use crate::records::cell::{
    CellNumber, CellRefusal, CellStanding, CellStep, MOVES_MAX, Move, MovePhase, PLACEMENTS_MAX,
    RESTORE_CLOSURE, Shard,
};
use crate::records::closure::ClosureRecord;
use crate::records::key::record::KeyEnd;
use crate::records::occupants::Occupants;
use crate::records::outcome::NamespaceBucket;
use crate::rules::effects::Effects;
use crate::rules::status::ListedResource;
use crate::rules::wait::WaitFailure;
use crate::state::store::usage::UsageOf;
use crate::state::table::LockTable;
use crate::state::view::View;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::ops::Bound;
use kunci_types::{ClosureId, ClusterTime, ResourceName, Revision, SlotRange};

impl LockTable {
    /// The parts of a shard that this cell owns, and that aren't on their way yet. A new part begins at each of `cuts`.
    ///
    /// # Errors
    /// When they can't move to that cell now.
    pub fn shards_to_move(
        &self,
        shard: &Shard,
        to: CellNumber,
        cuts: &[u16],
    ) -> Result<Vec<Shard>, CellRefusal> {
        let view = self.federation().ok_or(CellRefusal::NoFederation)?;
        match view.standing_of(to) {
            CellStanding::Member => {}
            CellStanding::Leaving => return Err(CellRefusal::Leaving),
            CellStanding::Removed => return Err(CellRefusal::UnknownCell),
        }
        if !view.is_confirmed() {
            return Err(CellRefusal::Unconfirmed);
        }
        let under_way: Vec<_> = view.moves.iter().filter(|one| one.shard.overlaps(shard)).collect();
        if under_way.iter().any(|one| one.to != to || matches!(one.phase, MovePhase::Aborting(_))) {
            return Err(CellRefusal::Moving);
        }
        let is_to_move = |slot: &u16| {
            let has_slot = |one: &&Move| (one.shard.slots.first()..=one.shard.slots.last()).contains(slot);
            let is_own = view.placements.of_slot(&shard.namespace, *slot).cell == view.me;
            is_own && to != view.me && !under_way.iter().any(has_slot)
        };
        let slots: Vec<u16> = (shard.slots.first()..=shard.slots.last()).filter(is_to_move).collect();
        let ranges = slots
            .chunk_by(|one, next| one + 1 == *next && !cuts.contains(next))
            .filter_map(|run| SlotRange::new(run[0], *run.last()?));
        let shards: Vec<_> = ranges.map(|slots| Shard { slots, ..shard.clone() }).collect();
        if shards.is_empty() {
            return Ok(shards);
        }
        self.check_none_is_closed(&shards)?;
        self.check_imports_in_log(&shard.namespace)?;
        if view.moves.len() + shards.len() > MOVES_MAX {
            return Err(CellRefusal::TooMany { what: "moves out of one cell", max: MOVES_MAX as u64 });
        }
        let is_placed = view.placements.of(&shard.namespace).iter().any(|one| one.epoch > Revision::ZERO);
        if !(is_placed && shard.slots == SlotRange::ALL) && view.placements.iter().count() >= PLACEMENTS_MAX {
            return Err(CellRefusal::TooMany { what: "placements", max: PLACEMENTS_MAX as u64 });
        }
        Ok(shards)
    }

    pub(super) fn shards_to_drain(&self, shard: &Shard, to: CellNumber) -> Result<Vec<Shard>, CellRefusal> {
        let shards = self.shards_to_move(shard, to, &[])?;
        let lasting = shards.first().and_then(|_| self.lasting_in(&shard.namespace));
        lasting.map_or(Ok(shards), |name| Err(CellRefusal::Lasting(name.clone())))
    }

    pub(crate) fn check_is_free(&self, shards: &[Shard], is_required: bool) -> Result<(), CellRefusal> {
        let held = shards.iter().filter(|_| is_required).find_map(|shard| self.held_in(shard).next());
        held.map_or(Ok(()), |name| Err(CellRefusal::Held(name.clone())))
    }

    pub(super) fn drain(&mut self, effects: &mut Effects, shard: Shard, to: CellNumber) {
        self.add_cell_event(effects, Revision::ZERO, (CellStep::Drained, to), Some(&shard));
        let queues = self.store.index().queues.iter_from(Bound::Included(&shard.namespace));
        let queues = queues.take_while(|(name, _)| name.as_str().starts_with(&shard.namespace));
        let queues = queues.filter(|(name, _)| shard.contains(name));
        let mut seen = BTreeSet::new();
        let waiting = queues.flat_map(|(_, queue)| queue.in_order());
        let waiting = waiting.filter(|terms| terms.locks.pool().is_none() || seen.insert(&terms.request));
        let waiting: Vec<_> = waiting.cloned().collect();
        self.change_federation(|view| {
            view.moves.push(Move { shard, to, phase: MovePhase::Draining, live: None });
        });
        for terms in &waiting {
            if let Some(waiter) = self.store.waiter(&terms.request).cloned() {
                self.end_wait(effects, &waiter, WaitFailure::Moving);
            }
        }
        // A waiter for several resources may have held up queues outside the shard.
        for terms in waiting.iter().filter(|terms| terms.locks.is_several()) {
            self.hand_off(effects, &terms.locks);
        }
    }

    pub(super) fn advance(&mut self, effects: &mut Effects, shard: &Shard) {
        let moves = self.federation().map(|view| view.moves.as_slice()).unwrap_or_default();
        let Some(at) = moves.iter().position(|one| one.shard == *shard && self.view().can_advance(one))
        else {
            return;
        };
        let Move { to, phase, .. } = moves[at];
        let phase = if phase == MovePhase::Draining && self.seals_at(shard, self.now()) > self.now() {
            MovePhase::Empty(self.now())
        } else {
            MovePhase::Sealed(self.add_cell_event(
                effects,
                Revision::ZERO,
                (CellStep::Sealed, to),
                Some(shard),
            ))
        };
        self.change_federation(|view| view.moves[at].phase = phase);
    }

    pub(super) fn abort(&mut self, effects: &mut Effects, shard: &Shard) {
        let mut kept = Vec::new();
        for one in self.federation().map(|view| view.moves.clone()).unwrap_or_default() {
            match one.phase.seal() {
                _ if !one.shard.overlaps(shard) => kept.push(one),
                #[cfg(kunci_inject)]
                Some(_) if crate::injected::is(crate::injected::Bug::UnsealOnTimeout) => {}
                // The target may have taken over, so only its decision ends the seal.
                Some(seal) => kept.push(Move { phase: MovePhase::Aborting(seal), ..one }),
                None => drop(self.add_cell_event(
                    effects,
                    Revision::ZERO,
                    (CellStep::Aborted, one.to),
                    Some(&one.shard),
                )),
            }
        }
        self.change_federation(|view| view.moves = kept);
    }

    /// When a shard that has been empty `since` can be sealed: once its requests are forgotten, and the holders of a lost
    /// cluster have stopped.
    fn seals_at(&self, shard: &Shard, since: ClusterTime) -> ClusterTime {
        let may_remember = self.may_remember(&shard.namespace);
        #[cfg(kunci_inject)]
        let may_remember = may_remember && !crate::injected::is(crate::injected::Bug::SealBeforeRetryWindow);
        let forgotten_at = since.plus_ms(if may_remember { self.head.policy.retry_window_ms } else { 0 });
        let opens_at = |closure: &ClosureRecord| closure.until.unwrap_or(ClusterTime::from_ms(u64::MAX));
        self.restore_closure().map_or(forgotten_at, |closure| forgotten_at.max(opens_at(closure)))
    }

    /// Whether the table may have a record of a namespace, ended requests included.
    pub(crate) fn may_remember(&self, namespace: &str) -> bool {
        let whose = UsageOf::Namespace(NamespaceBucket::of(&ResourceName::from_log(namespace)));
        self.state_bytes_of(whose) > 0 || self.store.index().usage.cancel_bytes(whose) > 0
    }

    pub(crate) fn restore_closure(&self) -> Option<&ClosureRecord> {
        self.head.closures.get(&ClosureId::from_log(RESTORE_CLOSURE))
    }

    /// The names that keep a shard from moving. Keys and znodes count in all slots, since a spread namespace can't have them.
    pub(super) fn held_in<'a>(&'a self, shard: &'a Shard) -> impl Iterator<Item = &'a ResourceName> {
        let is_in = |(name, occupants): &(&ResourceName, &Occupants)| {
            occupants.key().is_some() || shard.contains(name)
        };
        let znode = self.store.records().znodes.get(&shard.namespace).filter(|znode| znode.is_created());
        self.occupied_in(&shard.namespace)
            .filter(is_in)
            .map(|(name, _)| name)
            .chain(znode.map(|znode| &znode.name))
    }

    /// A key or znode of the namespace that stays until it is deleted.
    fn lasting_in<'a>(&'a self, namespace: &'a str) -> Option<&'a ResourceName> {
        let znode = self.store.records().znodes.get(namespace);
        let znode =
            znode.filter(|znode| znode.is_created() && !znode.is_container && znode.stat.session.is_none());
        let mut keys = self.occupied_in(namespace).filter_map(|(_, occupants)| occupants.key());
        let key = if self.keys_without_end() > 0 { keys.find(|key| key.end == KeyEnd::Never) } else { None };
        znode.map(|znode| &znode.name).or(key.map(|key| &key.name))
    }

    fn occupied_in<'a>(
        &'a self,
        namespace: &'a str,
    ) -> impl Iterator<Item = (&'a ResourceName, &'a Occupants)> {
        let records = self.store.records();
        let itself = records.occupied_from(namespace).next().filter(|(name, _)| name.as_str() == namespace);
        let below = records.occupied_from(&format!("{namespace}/"));
        itself.into_iter().chain(below.take_while(move |(name, _)| name.namespace_str() == namespace))
    }
}

impl View<'_> {
    /// Whether [`CellCommand::Advance`](super::CellCommand::Advance) would change the phase of a move.
    pub fn can_advance(&self, one: &Move) -> bool {
        let is_due = one.phase == MovePhase::Draining || self.ms_until_seal(one) == Some(0);
        is_due && self.held_in(&one.shard).next().is_none()
    }

    /// How long an empty shard still waits for its seal at most, in ms.
    pub fn ms_until_seal(&self, one: &Move) -> Option<u64> {
        let MovePhase::Empty(since) = one.phase else { return None };
        Some(self.seals_at(&one.shard, since).ms_since(self.now()))
    }

    /// The resources that keep a shard from moving; at most `limit`.
    pub fn holders_in(&self, shard: &Shard, limit: usize) -> Vec<ListedResource> {
        self.held_in(shard).take(limit).map(|name| self.listed(name)).collect()
    }
}
