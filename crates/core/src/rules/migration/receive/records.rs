//! Adds one record of another cell to this table, with its times in this cell's time.

use crate::records::cell::ShardPart;
use crate::records::countdown::{Countdown, Grace};
use crate::records::holding::{GrantDelivery, Holding, HoldingKind};
use crate::records::key::record::{KeyEnd, KeyRecord};
use crate::records::migration::ShardRecord;
use crate::records::request::{Attachment, LeaseTerms, Waiter};
use crate::records::znode::{Znode, ZnodeChange, parent_of};
use crate::rules::effects::Effects;
use crate::state::table::LockTable;
use kunci_types::{ClusterTime, ResourceName};
use triomphe::Arc;

impl LockTable {
    /// With `is_after_loss` the record may be out of date, and is treated as one of a backup.
    pub(super) fn take_record(
        &mut self,
        effects: &mut Effects,
        record: &ShardRecord,
        part: &ShardPart,
        is_after_loss: bool,
    ) {
        match record.clone() {
            ShardRecord::Holding(holding) => {
                let holding = self.own_holding(holding, part.now);
                holding.terms.locks.resources().iter().for_each(|name| self.drop_channel_key(name));
                match holding.lease() {
                    Some(_) if is_after_loss => self.put_holding(&self.delay_of_holding(&holding)),
                    Some(_) => self.enter_lease(&holding),
                    None => self.put_holding(&holding),
                }
            }
            ShardRecord::Waiter(_) if is_after_loss => {}
            ShardRecord::Waiter(waiter) => self.put_waiter(self.own_waiter(waiter, part.now)),
            ShardRecord::Key(key) => {
                let key = self.own_key(key, part.now);
                self.drop_channel_key(&key.name);
                if is_after_loss {
                    let skipped = self.head.revision.get().saturating_sub(part.of.seal.get());
                    self.put_restored(self.restored_key(&key, skipped));
                } else {
                    self.store.set_key(&key.name.clone(), Some(&Arc::new(key)));
                }
            }
            #[cfg(kunci_inject)]
            ShardRecord::Job(_) if crate::injected::is(crate::injected::Bug::JobStaysInMove) => {}
            ShardRecord::Job(mut job) => {
                (job.seen.0, job.forget_at) = (self.now(), self.own_time(job.forget_at, part.now));
                self.store.put_job(if is_after_loss {
                    job.restored(self.now(), self.feature_level())
                } else {
                    *job
                });
            }
            ShardRecord::Znode(znode) => self.take_znode(effects, znode, part.now),
        }
    }

    /// Only such a key can be where a record arrives.
    fn drop_channel_key(&mut self, name: &ResourceName) {
        if self.store.key(name).is_some() {
            self.store.set_key(name, None);
        }
    }

    /// Its holder couldn't extend it during the seal, so it gets the failover grace.
    fn own_countdown(&self, theirs: Countdown, their_now: ClusterTime) -> Countdown {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::MovedLeaseEndsEarly) {
            return Countdown {
                until: self.now().plus_ms(theirs.until.ms_since(their_now).div_ceil(2)),
                ..theirs
            };
        }
        let until = self.own_time(theirs.until, their_now);
        let graced = self.now().plus_ms(self.head.policy.failover_grace_ms.min(theirs.ttl.as_ms()));
        if theirs.grace == Grace::Unused && graced > until {
            return Countdown { until: graced, grace: Grace::Used, ..theirs };
        }
        Countdown { until, ..theirs }
    }

    fn own_holding(&self, holding: Holding, their_now: ClusterTime) -> Holding {
        let Some(mut lease) = holding.lease() else {
            return Holding { until: self.own_time(holding.until, their_now), ..holding };
        };
        let Countdown { until, grace, .. } = self
            .own_countdown(Countdown { until: holding.until, ttl: lease.ttl, grace: lease.grace }, their_now);
        (lease.grace, lease.delivery) = (grace, GrantDelivery::Confirmed);
        lease.granted_at = self.own_past_time(lease.granted_at, their_now);
        lease.hold_until = self.own_time(lease.hold_until, their_now);
        Holding {
            terms: self.own_terms(holding.terms, holding.token.get()),
            token: holding.token,
            until,
            kind: HoldingKind::Lease(lease),
        }
    }

    fn own_waiter(&self, mut waiter: Waiter, their_now: ClusterTime) -> Waiter {
        if let Attachment::Detached { until } = &mut waiter.attachment {
            *until = self.own_time(*until, their_now);
        }
        Waiter {
            since: self.own_past_time(waiter.since, their_now),
            until: self.own_time(waiter.until, their_now),
            terms: self.own_terms(waiter.terms, waiter.place.get()),
            ..waiter
        }
    }

    /// A caller may have used one request id in both cells.
    fn own_terms(&self, mut terms: Arc<LeaseTerms>, unique: u64) -> Arc<LeaseTerms> {
        if self.store.request(&terms.request).is_some() {
            Arc::make_mut(&mut terms).request = terms.request.renamed(unique);
        }
        terms
    }

    fn own_key(&self, mut key: KeyRecord, their_now: ClusterTime) -> KeyRecord {
        if let KeyEnd::Time(countdown) = &mut key.end {
            *countdown = self.own_countdown(*countdown, their_now);
        }
        KeyRecord { created_at: self.own_past_time(key.created_at, their_now), ..key }
    }

    /// Children are counted as they arrive, so that the tree is whole after each part. All else in a `Stat` stays.
    fn take_znode(&mut self, effects: &mut Effects, mut znode: Znode, their_now: ClusterTime) {
        znode.stat.child_count = 0;
        znode.ends_at = znode.ends_at.map(|at| self.own_time(at, their_now));
        let name = znode.name.clone();
        if name.as_str() == name.namespace_str() {
            self.store.edit_znode(ZnodeChange::Created, znode, (self.next_revision(), self.now()));
            self.add_znode_event(effects, name, ZnodeChange::Created);
        } else if let Some(mut parent) = self.store.records().znodes.get(parent_of(name.as_str())).cloned() {
            parent.stat.child_count += 1;
            self.store.restore_znode(parent);
            self.store.restore_znode(znode);
        }
    }
}
