//! The source begins a live move, seals it, and unbinds its records from this cell.

use super::pages::NamePage;
use crate::records::cell::{CellNumber, CellStanding, CellStep, Misplaced, Move, MovePhase, Shard};
use crate::records::reply::{AcquireRefusal, AcquireReply};
use crate::records::request::{Attachment, Returnable, Waiter};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use alloc::sync::Arc;
use alloc::vec::Vec;
use kunci_types::{Attempt, ResourceName, Revision};

impl LockTable {
    pub(super) fn begin_live_move(&mut self, effects: &mut Effects, shard: Shard, to: CellNumber) {
        let began = self.add_cell_event(effects, Revision::ZERO, (CellStep::Began, to), Some(&shard));
        self.change_federation(|view| {
            let live = view.cell(to).map(|cell| cell.cluster);
            view.moves.push(Move { shard, to, phase: MovePhase::Copying(began), live });
        });
    }

    /// Whether a live move may be sealed. The closure of a restore stays in its cell, so its names must too.
    pub fn may_seal(&self) -> bool {
        self.restore_closure().is_none()
    }

    pub(super) fn seal_live_move(&mut self, effects: &mut Effects, began: Revision) {
        let Some(view) = self.federation().filter(|_| self.may_seal()).cloned() else { return };
        let Some(at) = view.moves.iter().position(|one| one.phase == MovePhase::Copying(began)) else {
            return;
        };
        let Move { shard, to, .. } = &view.moves[at];
        let Some(target) = view.cell(*to).filter(|cell| cell.standing == CellStanding::Member) else {
            return;
        };
        if self.may_remember(&shard.namespace) {
            Arc::make_mut(&mut self.head.migrations).relayed.insert(shard.namespace.clone());
        }
        let phase = MovePhase::Sealed(self.add_cell_event(
            effects,
            Revision::ZERO,
            (CellStep::Sealed, *to),
            Some(shard),
        ));
        self.change_federation(|view| {
            (view.moves[at].phase, view.moves[at].live) = (phase, Some(target.cluster));
        });
    }

    /// Whether this cell passes renewals, releases, cancels and transfers of a resource on to its owner.
    pub fn relays(&self, name: &ResourceName) -> bool {
        self.head.migrations.relayed.contains(name.namespace_str())
    }

    /// The next names of a sealed shard that have to be unbound before its first part is sent.
    pub fn bound_names(&self, shard: &Shard, after: Option<&ResourceName>) -> NamePage {
        if self.session_lease_count() == 0 && self.waiter_count() == 0 {
            return NamePage { names: Vec::new(), next: None };
        }
        self.page(&shard.namespace, after, |name| {
            shard.contains(name)
                && (self.holdings_at(name).any(|holding| holding.session().is_some())
                    || self
                        .waiters_at(name)
                        .any(|waiter| waiter.terms.session.is_some() || open_call(waiter).is_some()))
        })
    }

    pub(super) fn unbind(&mut self, effects: &mut Effects, name: &ResourceName) {
        if self.misplaced(name) != Some(Misplaced::Moving) {
            return;
        }
        self.take_out_of_sessions(effects, name);
        for waiter in self.waiters_at(name).cloned().collect::<Vec<_>>() {
            let Some(attempt) = open_call(&waiter) else { continue };
            // This answer has the request id, so any client can come back.
            effects.answer(attempt, AcquireReply::Refused(AcquireRefusal::Moving), self.head.revision);
            self.put_waiter(Waiter { attachment: Attachment::MOVED, returnable: Returnable::Yes, ..waiter });
        }
    }
}

fn open_call(waiter: &Waiter) -> Option<Attempt> {
    waiter.attempt().filter(|_| waiter.attachment != Attachment::MOVED)
}
