//! Reads the keys and leases of an old etcd, and finds out whether they are still used.
//!
//! Leases are copied with their ids and a full TTL. So a holder keeps its lock, and nobody else gets it while a holder that
//! hasn't come back may believe in it.

mod connection;
mod lease;

use super::address::OldAddress;
use super::old_server::{
    LOOK_EVERY, OldActivity, OldContents, OldServer, QUIET_FOR, WATCH_MAX, shown_key, warn_unrenewed,
};
use crate::exit::Failure;
use crate::output::Output;
use connection::OldEtcdConnection;
use kunci_api::import::{Base64Bytes, EtcdItem, ImportItem, LeaseItem};
use kunci_compat::etcd::wire::{
    EmptyMessage, Kv, LeaseLeasesResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, RangeRequest,
    RangeResponse,
};
use kunci_process::{now, since};
use lease::WatchedLease;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;
use tokio::time::Instant;

const PAGE_KEYS: i64 = 500;
const TIME_TO_LIVE: &str = "Lease/LeaseTimeToLive";

pub(super) struct OldEtcd {
    address: OldAddress,
    prefixes: Vec<String>,
    connection: OldEtcdConnection,
    revision: i64,
    keys: BTreeMap<Vec<u8>, Kv>,
    /// The leases of the keys.
    leases: BTreeMap<i64, WatchedLease>,
    idle_leases: Vec<ImportItem>,
    /// How long the first keep-alive of a lease is waited for.
    watch_max: Duration,
    switched_at: Option<Instant>,
}

impl OldEtcd {
    pub(super) fn read(address: OldAddress, prefixes: Vec<String>) -> Result<Self, Failure> {
        let connection = OldEtcdConnection::open(&address).map_err(|error| address.failure(&error))?;
        let (keys, leases, idle_leases) = Default::default();
        let mut old = Self {
            address,
            prefixes,
            connection,
            revision: 0,
            keys,
            leases,
            idle_leases,
            watch_max: WATCH_MAX,
            switched_at: None,
        };
        old.look().map(|_| old)
    }

    /// All keys at one revision; `None` if that is the revision of the last read.
    fn read_keys(&mut self) -> io::Result<Option<BTreeMap<Vec<u8>, Kv>>> {
        let (mut keys, mut revision) = (BTreeMap::new(), 0);
        for prefix in &self.prefixes {
            // No byte of UTF-8 is 255. The range from 0 to 0 has all keys.
            let (key, range_end) = match prefix.as_bytes() {
                [stem @ .., last] => (prefix.clone().into(), [stem, &[last + 1]].concat()),
                [] => (vec![0], vec![0]),
            };
            let mut next = Some(key);
            while let Some(key) = next {
                let request = RangeRequest {
                    key,
                    range_end: range_end.clone(),
                    limit: PAGE_KEYS,
                    revision,
                    ..RangeRequest::default()
                };
                let page: RangeResponse = self.connection.call("KV/Range", request)?;
                if revision == 0 {
                    revision = page.header.unwrap_or_default().revision;
                }
                if revision == self.revision {
                    return Ok(None);
                }
                next = page.kvs.last().filter(|_| page.more).map(|last| [&last.key[..], &[0]].concat());
                keys.extend(page.kvs.into_iter().map(|kv| (kv.key.clone(), kv)));
            }
        }
        self.revision = revision;
        Ok(Some(keys))
    }

    /// Returns a key that a client has put or deleted since the last read.
    fn update_keys(&mut self) -> io::Result<Option<Vec<u8>>> {
        let Some(mut keys) = self.read_keys()? else { return Ok(None) };
        let mut changed =
            keys.values().find(|kv| self.keys.get(&kv.key) != Some(kv)).map(|kv| kv.key.clone());
        for (key, kv) in std::mem::take(&mut self.keys) {
            match self.leases.get(&kv.lease).map(|lease| lease.end.start).filter(|end| *end <= now()) {
                _ if keys.contains_key(&key) => {}
                // Its holder couldn't renew it, and no waiter there has seen it end.
                Some(end) if self.switched_at.is_some_and(|at| at < end) => drop(keys.insert(key, kv)),
                Some(_) => {}
                None => changed = Some(key),
            }
        }
        self.keys = keys;
        Ok(changed)
    }

    /// Returns a lease that was renewed since the last read.
    fn update_leases(&mut self) -> io::Result<Option<i64>> {
        let ids: BTreeSet<_> = self.keys.values().map(|kv| kv.lease).filter(|id| *id != 0).collect();
        self.leases.retain(|id, _| ids.contains(id));
        let (began, requests) = (now(), ids.iter().map(|id| LeaseTimeToLiveRequest { id: *id, keys: false }));
        let answers = self.connection.call_each(TIME_TO_LIVE, requests);
        let (read, mut renewed) = (began..now(), None);
        for (id, answer) in ids.into_iter().zip(answers) {
            let LeaseTimeToLiveResponse { ttl, granted_ttl, .. } = answer?;
            // During an election, etcd may say that a lease never ends.
            let [left, ttl] = [ttl.min(granted_ttl), granted_ttl]
                .map(|seconds| seconds.clamp(0, u32::MAX.into()).cast_unsigned());
            match self.leases.get_mut(&id) {
                Some(lease) if left == 0 => lease.record_last_second(),
                Some(lease) => renewed = lease.record(left, &read).then_some(id).or(renewed),
                None if ttl > 0 => drop(self.leases.insert(id, WatchedLease::new(ttl, left, &read))),
                None => {}
            }
        }
        Ok(renewed)
    }

    /// A program may keep one lease for all its later locks. A user who may not list the leases finds none.
    fn read_idle_leases(&self) -> Vec<ImportItem> {
        let all: LeaseLeasesResponse =
            self.connection.call("Lease/LeaseLeases", EmptyMessage {}).unwrap_or_default();
        let requests = all.leases.iter().map(|lease| LeaseTimeToLiveRequest { id: lease.id, keys: true });
        let leases = self
            .connection
            .call_each::<LeaseTimeToLiveResponse>(TIME_TO_LIVE, requests)
            .into_iter()
            .flatten();
        let idle = leases.filter(|lease| lease.keys.is_empty() && lease.granted_ttl > 0);
        idle.map(|lease| ImportItem::Lease(lease_item(lease.id, lease.granted_ttl.cast_unsigned()))).collect()
    }

    fn is_silent(&self, lease: &WatchedLease) -> bool {
        lease.is_overdue() || lease.is_unrenewed_for(self.watch_max)
    }

    fn shown_lease(&self, id: i64) -> String {
        let key = self.keys.values().find(|kv| kv.lease == id);
        format!("the lease of {}", shown_key(key.map_or(&[], |kv| &kv.key)))
    }
}

impl OldServer for OldEtcd {
    fn contents(&self, _: Instant) -> OldContents {
        let items = self.keys.values().filter_map(|kv| {
            Some(ImportItem::Etcd(EtcdItem {
                key: Base64Bytes(kv.key.clone()),
                value: Base64Bytes(kv.value.clone()),
                create_revision: kv.create_revision.cast_unsigned(),
                mod_revision: kv.mod_revision.cast_unsigned(),
                puts: kv.version.cast_unsigned(),
                attached_to: if kv.lease == 0 {
                    None
                } else {
                    Some(lease_item(kv.lease, self.leases.get(&kv.lease)?.ttl))
                },
            }))
        });
        let ttls = || self.leases.values().map(|lease| lease.ttl);
        let mixed = ttls().min().zip(ttls().max()).filter(|(shortest, longest)| *longest > 2 * shortest);
        let note = mixed.map(|(shortest, longest)| {
            format!("leases last from {shortest}s to {longest}s: the pause lasts until each has missed a keep-alive, so holders of short ones may give up")
        });
        OldContents {
            items: items.collect(),
            idle_leases: self.idle_leases.clone(),
            unread: Vec::new(),
            token_floor: self.revision.cast_unsigned(),
            notes: Vec::from_iter(note),
        }
    }

    fn watch(&mut self, duration: Option<Duration>, output: &Output) -> Result<(), Failure> {
        let (began, first) = (now(), Vec::from_iter(self.leases.keys().copied()));
        self.watch_max = duration.unwrap_or(WATCH_MAX);
        while since(began) < duration.unwrap_or_default()
            || first
                .iter()
                .filter_map(|id| self.leases.get(id))
                .any(|lease| !lease.was_renewed() && !self.is_silent(lease))
        {
            std::thread::sleep(2 * LOOK_EVERY);
            self.look()?;
        }
        if let Some((id, _)) =
            self.leases.iter().find(|(_, lease)| !lease.was_renewed() && self.is_silent(lease))
        {
            warn_unrenewed(&self.shown_lease(*id), since(began), output);
        }
        Ok(())
    }

    fn resume_after_switch(&mut self) -> Result<Duration, Failure> {
        self.connection =
            OldEtcdConnection::open(&self.address).map_err(|error| self.address.failure(&error))?;
        (self.switched_at, self.idle_leases) = (Some(now()), self.read_idle_leases());
        Ok(QUIET_FOR)
    }

    fn look(&mut self) -> Result<OldActivity, Failure> {
        let changed = self.update_keys().map_err(|error| self.address.failure(&error))?;
        let renewed = self.update_leases().map_err(|error| self.address.failure(&error))?;
        Ok(match (changed, renewed, self.leases.iter().find(|(_, lease)| !self.is_silent(lease))) {
            (Some(key), ..) => OldActivity::Used(format!("{} has changed", shown_key(&key))),
            (_, Some(id), _) => OldActivity::Used(format!("{} is kept alive", self.shown_lease(id))),
            (.., Some((id, _))) => {
                OldActivity::Undecided(format!("until {} misses a keep-alive", self.shown_lease(*id)))
            }
            (None, None, None) => OldActivity::Unused,
        })
    }
}

fn lease_item(number: i64, seconds: u64) -> LeaseItem {
    LeaseItem { number, ttl_ms: seconds.saturating_mul(1_000) }
}
