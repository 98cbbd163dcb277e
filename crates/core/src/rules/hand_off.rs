//! The hand-off: after every change that may free a resource, its waiters are granted in queue order until one can't be.
//!
//! Invariants:
//!
//! 1. Only a waiter with an open call is granted.
//! 2. No waiter is granted after its wait is over.
//! 3. A waiter that is granted gets the lease id and the mode that it asked for, and its session if it has one.
//! 4. After a hand-off, no waiter that could be granted still waits, unless its queue is left to the next entries.
//!    `check_resource` asserts this.

use crate::broken::broken;
use crate::records::feature_level::FeatureLevel;
use crate::records::key::KeyView;
use crate::records::reply::AcquireReply;
use crate::records::request::WaiterRole;
use crate::records::session::SessionEnding;
use crate::records::znode::parent_of;
use crate::records::znode::recipe::semaphore_of;
use crate::rules::effects::Effects;
use crate::rules::grant::LeaseBeginning;
use crate::rules::wait::WaitFailure;
use crate::state::table::LockTable;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Bound;
use kunci_types::{LockSet, ResourceName};

impl LockTable {
    /// Serves the queues of these resources, and checks their invariants. Returns how many waiters it has answered.
    pub(crate) fn hand_off(&mut self, effects: &mut Effects, locks: &LockSet) -> usize {
        // A queue instead of recursion: waits for several resources can form a chain of any length.
        let mut further = VecDeque::new();
        let mut answers = 0;
        let unleased = self.unleased_members(locks);
        let resources = unleased.as_deref().unwrap_or(locks.resources());
        for resource in resources {
            answers += self.serve_queue(effects, resource, &mut further);
        }
        while let Some(resource) = further.pop_front() {
            answers += self.serve_queue(effects, &resource, &mut further);
        }
        resources.iter().for_each(|resource| self.check_resource(resource));
        answers
    }

    /// The members of a pool in whose queues a waiter of that pool can hold somebody up.
    fn unleased_members(&self, locks: &LockSet) -> Option<Vec<ResourceName>> {
        Some(self.store.index().queues.unleased(locks.pool()?, 0).cloned().collect())
    }

    /// As [`Self::hand_off`], for the name of a deleted ephemeral znode, its parent's and its semaphore's.
    pub(crate) fn hand_off_znode(&mut self, effects: &mut Effects, name: ResourceName) -> usize {
        self.keep_place(effects, &name);
        let parent = ResourceName::from_log(parent_of(name.as_str()));
        let semaphore = semaphore_of(name.as_str())
            .filter(|_| self.feature_level() >= FeatureLevel::RECIPES)
            .map(ResourceName::from_log);
        [name, parent].into_iter().chain(semaphore).map(|name| self.hand_off(effects, &name.into())).sum()
    }

    /// As [`Self::hand_off`], for deleted keys in order of name. There may be thousands, and mostly nobody waits for any.
    pub(crate) fn hand_off_deleted(&mut self, effects: &mut Effects, keys: &[KeyView]) {
        let Some((first, last)) = keys.first().zip(keys.last()) else { return };
        if self.next_awaited(Bound::Included(&first.name)).is_some_and(|name| *name <= last.name) {
            keys.iter().for_each(|key| _ = self.hand_off(effects, &key.name.clone().into()));
        }
    }

    /// The first resource from a bound on that has a queue, a gate or a kept place.
    fn next_awaited(&self, from: Bound<&ResourceName>) -> Option<&ResourceName> {
        let (index, rest) = (self.store.index(), (from, Bound::Unbounded));
        let queued =
            index.queues.iter_from(from.map(ResourceName::as_str)).next().map(|(resource, _)| resource);
        let gated = index.tree.gated.range::<ResourceName, _>(rest).next().map(|(resource, _)| resource);
        let kept = index.tree.kept_places.range::<ResourceName, _>(rest).next().map(|(resource, _)| resource);
        let kept = kept.filter(|_| self.feature_level() >= FeatureLevel::ONE_LOCK_PER_NAME);
        queued.into_iter().chain(gated).chain(kept).min()
    }

    /// Serves one queue, and adds to `further` the other resources whose queues have changed by that.
    fn serve_queue(
        &mut self,
        effects: &mut Effects,
        resource: &ResourceName,
        further: &mut VecDeque<ResourceName>,
    ) -> usize {
        let mut answers = 0;
        while let Some(waiter) = self.next_in_turn(resource).cloned() {
            #[cfg(kunci_inject)]
            if crate::injected::loses_wake_up(self.head.revision, answers) {
                break;
            }
            // The waiter's deadline may have passed before any entry ended its wait.
            if let Some(failure) = WaitFailure::by_time(&waiter, self.now()) {
                effects.step();
                self.end_wait(effects, &waiter, failure);
                further.extend(
                    waiter.terms.locks.resources().iter().filter(|other| *other != resource).cloned(),
                );
                answers += 1;
                continue;
            }
            // So may its session's.
            if let Some(id) = waiter.terms.session.filter(|id| self.is_session_over(*id)) {
                effects.step();
                let cancelled = self.mark_ended(effects, id, SessionEnding::Expired);
                further.extend(cancelled.iter().flat_map(LockSet::resources).cloned());
                answers += cancelled.len();
                continue;
            }
            let Some(attempt) = waiter.attempt() else { broken("I6: the head of a queue is detached") };
            let beginning = LeaseBeginning::Acquired { attempt, waited_since: Some(waiter.since) };
            assert!(waiter.until > self.now(), "a waiter for {resource} is granted after its wait is over");
            let asked = (waiter.terms.lease_id, waiter.terms.locks.mode(), waiter.terms.session);
            let unleased = self.unleased_members(&waiter.terms.locks);
            let mut grant = self.begin_lease(effects, self.terms_in_turn(waiter.terms), beginning);
            if let WaiterRole::Standby { start, .. } = waiter.role {
                self.begin_run(resource, start.as_deref(), &mut grant);
            }
            assert!(
                (grant.lease_id, grant.mode, grant.session.map(|session| session.id)) == asked,
                "a waiter for {resource} gets another lease than it asked for"
            );
            // A waiter of a pool leaves the queues of the members that it doesn't get, which may include this one.
            let is_got = |member: &ResourceName| {
                grant.chosen.as_ref().is_none_or(|got| got.binary_search(member).is_ok())
            };
            further.extend(unleased.into_iter().flatten().filter(|member| !is_got(member)));
            let is_taken = grant.mode.is_exclusive() && is_got(resource);
            effects.answer(attempt, AcquireReply::Granted(grant), self.head.revision);
            answers += 1;
            if is_taken {
                break;
            }
        }
        answers + self.free_kept_places(effects, resource) + self.open_gates(effects, resource, further)
    }

    /// Serves the queues of all resources whose names are `from` or later. If they are too many for one entry, the next entries
    /// continue. New requests can't overtake the waiters meanwhile, since the waiters are first in their queues.
    pub(crate) fn hand_off_from(&mut self, effects: &mut Effects, from: &str) {
        if self.head.pending_hand_off.as_ref().is_none_or(|pending| from < pending.as_str()) {
            self.head.pending_hand_off = Some(ResourceName::from_log(from));
        }
        self.continue_hand_offs(effects);
    }

    pub(crate) fn continue_hand_offs(&mut self, effects: &mut Effects) {
        let Some(mut from) = self.head.pending_hand_off.clone().map(Bound::Included) else { return };
        loop {
            self.head.pending_hand_off = self.next_awaited(from.as_ref()).cloned();
            let Some(resource) = self.head.pending_hand_off.clone().filter(|_| effects.hand_offs.take())
            else {
                return;
            };
            let answers = self.hand_off(effects, &resource.clone().into());
            effects.hand_offs.count_answers(answers);
            from = Bound::Excluded(resource);
        }
    }
}
