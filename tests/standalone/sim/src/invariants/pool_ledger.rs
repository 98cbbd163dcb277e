//! Follows the requests for pools through the log, and checks each entry. Of the lock table it only reads who is attached, and
//! which names are closed.
//!
//! - `pool_one_holder`: no member is granted while a lease holds it, or while it is closed.
//! - `pool_order`: no member is granted past an earlier waiter that lists it, and that is attached.
//! - `pool_starves`: no attached waiter is left for which enough members are free.
//! - `pool_retry`: a request gets one lease, of its count of its members, and each answer names those.
#![cfg_attr(not(kunci_inject), expect(dead_code, reason = "only the nodes' hooks report entries"))]

use crate::report::RarePath;
use crate::simulation::Simulation;
use crate::workload::POOLS;
use kunci_core::LockTable;
use kunci_core::command::Command;
use kunci_core::event::{EventKind, ResourceChange};
use kunci_core::reply::{AcquireReply, AppliedEntry, Grant, Repeated, Reply};
use kunci_types::{FencingToken, LockSet, LogIndex, Owner, RequestId, ResourceName};
use std::collections::{BTreeMap, BTreeSet};

/// The requests so far. Each has an owner of its own.
#[derive(Default)]
pub(crate) struct PoolLedger {
    applied: LogIndex,
    lists: BTreeMap<Owner, LockSet>,
    /// In order of arrival.
    waiting: Vec<Owner>,
    holders: BTreeMap<ResourceName, FencingToken>,
    leases: BTreeMap<FencingToken, (Owner, Vec<ResourceName>)>,
    /// The attached waiters before the request that is being granted.
    ahead: Vec<Owner>,
    first_tokens: BTreeMap<RequestId, FencingToken>,
    /// The waiters that were attached after the last entry, and the names that were closed then.
    attached: BTreeSet<Owner>,
    closed: BTreeSet<ResourceName>,
}

impl PoolLedger {
    /// Checks an entry when the first node has applied it.
    pub(super) fn check_entry(
        &mut self,
        sim: &Simulation,
        index: LogIndex,
        commands: &[Command],
        results: &AppliedEntry,
        table: &LockTable,
    ) {
        if index <= self.applied {
            return;
        }
        self.applied = index;
        for command in commands {
            if let Command::Acquire(acquire) = command
                && acquire.locks.first().as_str().starts_with(POOLS)
            {
                self.lists.insert(acquire.owner.clone(), acquire.locks.clone());
                // It may have been detached earlier in this entry.
                self.attached.remove(&acquire.owner);
            }
        }
        let members: BTreeSet<_> = self.lists.values().flat_map(LockSet::resources).cloned().collect();
        let queues = members.iter().flat_map(|name| table.view().queue(name));
        let attached: BTreeSet<_> =
            queues.filter(|waiter| waiter.attached).map(|waiter| waiter.owner).collect();
        let closed: BTreeSet<_> =
            members.into_iter().filter(|name| table.view().status(name).closure.is_some()).collect();
        self.attached.retain(|owner| attached.contains(owner));
        let is_reopened = results.events.iter().any(|event| matches!(event.kind, EventKind::Opened { .. }));
        self.closed.retain(|name| closed.contains(name) && !is_reopened);
        for event in &results.events {
            if let EventKind::Resource { resource, owner, change, .. } = &event.kind
                && resource.as_str().starts_with(POOLS)
            {
                self.take(sim, resource, owner, change);
            }
        }
        (self.attached, self.closed) = (attached, closed);
        self.check_answers(sim, commands, results);
        if !table.is_behind() {
            self.check_waiters(sim, table);
        }
    }

    fn take(&mut self, sim: &Simulation, resource: &ResourceName, owner: &Owner, change: &ResourceChange) {
        match change {
            ResourceChange::Queued => return self.waiting.push(owner.clone()),
            ResourceChange::Granted { token, .. } => self.grant(sim, resource, owner, *token),
            ResourceChange::TimedOut | ResourceChange::Cancelled | ResourceChange::Dropped => {}
            _ => {
                self.holders.remove(resource);
                return;
            }
        }
        self.waiting.retain(|other| other != owner);
    }

    fn grant(&mut self, sim: &Simulation, member: &ResourceName, owner: &Owner, token: FencingToken) {
        let said = format!("{member} was granted to {owner} with token {token}");
        if let Some(other) = self.holders.insert(member.clone(), token) {
            sim.broken("pool_one_holder", || format!("{said}, while token {other} held it"));
        }
        if self.closed.contains(member) {
            sim.broken("pool_one_holder", || format!("{said}, while it was closed"));
        }
        let names = &mut self.leases.entry(token).or_insert_with(|| (owner.clone(), Vec::new())).1;
        names.push(member.clone());
        // The waiters before it are known only at its first event, with which it leaves the queue.
        if names.len() == 1 {
            let earlier = self.waiting.iter().take_while(|other| *other != owner);
            self.ahead = earlier.filter(|other| self.attached.contains(*other)).cloned().collect();
        }
        if let Some(passed) = self.ahead.iter().find(|other| self.lists[*other].resources().contains(member))
        {
            sim.broken("pool_order", || format!("{said}, past {passed}"));
        }
    }

    fn check_answers(&mut self, sim: &Simulation, commands: &[Command], results: &AppliedEntry) {
        for (command, reply) in commands.iter().zip(&results.replies) {
            if let (Command::Acquire(acquire), Reply::Acquire(AcquireReply::Granted(grant))) =
                (command, &reply.value)
                && acquire.locks.is_of_pool()
            {
                self.check_grant(sim, grant);
                sim.counts().add_path(RarePath::PoolRepeated, u64::from(grant.repeated == Repeated::Yes));
                let first = *self.first_tokens.entry(acquire.request_id.clone()).or_insert(grant.token);
                if first != grant.token {
                    sim.broken("pool_retry", || {
                        format!("{} got token {first}, and {} at its retry", acquire.owner, grant.token)
                    });
                }
            }
        }
        for answer in &results.answers {
            if let AcquireReply::Granted(grant) = &answer.reply.value {
                self.check_grant(sim, grant);
            }
        }
    }

    fn check_grant(&self, sim: &Simulation, grant: &Grant) {
        let Some((owner, names)) = self.leases.get(&grant.token) else { return };
        let list = &self.lists[owner];
        let is_whole =
            names.len() == list.count() && names.iter().all(|name| list.resources().contains(name));
        if !is_whole || grant.chosen.as_deref() != list.pool().map(|_| &names[..]) {
            sim.broken("pool_retry", || {
                format!("{owner} asked for {list:?}, holds {names:?}, and was told {:?}", grant.chosen)
            });
        }
    }

    fn check_waiters(&self, sim: &Simulation, table: &LockTable) {
        let mut needed = BTreeSet::new();
        for owner in self.waiting.iter().filter(|owner| self.attached.contains(*owner)) {
            let is_free = |name: &&ResourceName| {
                let is_taken =
                    self.holders.contains_key(*name) || table.view().status(name).lock_delay_ms.is_some();
                !is_taken && !self.closed.contains(*name)
            };
            let list = &self.lists[owner];
            let free: Vec<_> =
                list.resources().iter().filter(|name| needed.insert(*name)).filter(is_free).collect();
            if free.len() >= list.count() {
                sim.broken("pool_starves", || {
                    format!("{owner} still waits for {list:?}, although {free:?} are free for it")
                });
            }
        }
    }
}
