//! Records the responses that the Redis and etcd clients got. All times are µs of simulated time.

use super::import_record::ImportRecord;
use super::znode_record::ZnodeRecord;
use crate::workload::Belief;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The largest rate error of the cluster's clock that kunci tolerates, in millionths.
const RATE_PPM: u64 = 500;

/// The record of all clients of keys; empty in a run without them.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyRecord {
    /// The life of every Redis key and every session that was asked for and not refused.
    pub(crate) lives: BTreeMap<LifeOf, PromisedLife>,
    /// Every lock that a client was granted.
    pub(crate) holds: Vec<KeyHold>,
    /// Every answer that tells of the state of a name.
    pub(crate) sightings: Vec<Sighting>,
    /// Every watch that began.
    pub(crate) watches: Vec<WatchRecord>,
    /// Calls that got no answer in time: the client, when its connection last worked, and when it gave up.
    pub(crate) silences: Vec<(String, Range<u64>)>,
    /// The leases that programs with the product's own client believed they held, each with the time at which they were asked.
    pub(crate) beliefs: Vec<(u64, Belief)>,
    /// Every answer to an `INCR` of the one counter.
    pub(crate) counts: Vec<Count>,
    /// Every answer to `TIME`, in µs.
    pub(crate) times: Vec<Count>,
    /// Each Redlock client with a time in which it was sure of the one lock.
    pub(crate) redlocks: Vec<(String, Range<u64>)>,
    /// The part of the ZooKeeper clients.
    pub(crate) znodes: ZnodeRecord,
    /// The part of the operator who imports.
    pub(crate) imports: ImportRecord,
}

/// A number that a client got from the counter or the clock.
#[derive(Clone, Debug)]
pub(crate) struct Count {
    pub(crate) who: String,
    pub(crate) number: i64,
    pub(crate) during_us: Range<u64>,
}

/// Something with a lifetime. No value and no session is used twice.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LifeOf {
    /// The Redis key with this value.
    Value(String),
    /// A session, and with it all its keys.
    Session(u64),
}

/// What a client knows of how long a key or a session lasts.
#[derive(Clone, Debug)]
pub(crate) struct PromisedLife {
    /// Each call that begins or extends it asks for this time.
    pub(crate) ttl_ms: u64,
    /// When it was first asked for.
    pub(crate) asked_us: u64,
    /// The key or session can't expire before this time.
    pub(crate) sure_until_us: u64,
    /// The most remaining time that an answer reported.
    pub(crate) left_ms_max: u64,
    /// When its client began to revoke the session.
    pub(crate) ending_us: u64,
    /// When its client first learned that the session is over.
    pub(crate) notified_over_us: Option<u64>,
    /// When the last answer came to a call that began or extended it.
    extended_us: u64,
    /// The number of unanswered calls, which may yet extend it.
    unanswered: u32,
}

/// A key as a client saw it, or a lease as a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SeenKey {
    pub(crate) name: String,
    pub(crate) value: String,
    /// `None` if the answer doesn't tell it.
    pub(crate) token: Option<u64>,
    /// `None` also if the answer doesn't tell it.
    pub(crate) session: Option<u64>,
}

/// A lock that a client was granted.
#[derive(Clone, Debug)]
pub(crate) struct KeyHold {
    pub(crate) who: String,
    /// The key's name, or that of its queue.
    pub(crate) lock: String,
    pub(crate) key: SeenKey,
    pub(crate) life: LifeOf,
    /// When the call began that created the key.
    pub(crate) asked_us: u64,
    /// When the client knew that it holds the lock.
    pub(crate) answered_us: u64,
    /// When the client began to delete the key.
    pub(crate) ending_us: u64,
}

/// The names of a read or a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NameSet {
    One(String),
    Prefix(String),
}

/// Which of the keys under a prefix a read asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RangePick {
    All,
    Oldest,
    /// The newest one whose token is at most this.
    NewestUpTo(u64),
}

/// What an answer says of its names.
#[derive(Clone, Debug)]
pub(crate) enum KeyClaim {
    /// These are the keys, in order of name.
    Keys(RangePick, Vec<SeenKey>),
    /// No key has this value.
    Lacks(String),
    /// The name has a key, whose value is unknown.
    Taken,
}

/// An answer that tells of the state of some names.
#[derive(Clone, Debug)]
pub(crate) struct Sighting {
    pub(crate) who: String,
    /// The place of the cluster that has answered.
    pub(crate) place: usize,
    pub(crate) during_us: Range<u64>,
    pub(crate) names: NameSet,
    pub(crate) claim: KeyClaim,
    /// The revision of that state; Redis' answers have none.
    pub(crate) revision: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct WatchRecord {
    pub(crate) who: String,
    pub(crate) names: NameSet,
    /// The first revision that it is about.
    pub(crate) from: u64,
    /// Each change with its revision, its name, and the key after it.
    pub(crate) changes: Vec<(u64, String, Option<SeenKey>)>,
    /// From its beginning until its client closed it; empty if it ended otherwise.
    pub(crate) open_us: Range<u64>,
}

/// The record while it is written. A clone is another handle to the same.
#[derive(Clone, Default)]
pub(in crate::workload) struct KeyHistory(Arc<Mutex<KeyRecord>>);

impl KeyHistory {
    pub(in crate::workload) fn lock(&self) -> MutexGuard<'_, KeyRecord> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl KeyRecord {
    /// Notes a call that begins or extends a life.
    pub(super) fn extending(&mut self, life: &LifeOf, ttl_ms: u64, now_us: u64) {
        let new = PromisedLife {
            ttl_ms,
            asked_us: now_us,
            sure_until_us: 0,
            left_ms_max: 0,
            ending_us: u64::MAX,
            notified_over_us: None,
            extended_us: 0,
            unanswered: 0,
        };
        self.lives.entry(life.clone()).or_insert(new).unanswered += 1;
    }

    /// Notes the answer to such a call: the life lasts `left_ms`, or it is over.
    pub(super) fn extended(&mut self, life: &LifeOf, during_us: Range<u64>, left_ms: Option<u64>) {
        let Some(life) = self.lives.get_mut(life) else { return };
        life.unanswered -= 1;
        if let Some(left_ms) = left_ms {
            life.extended_us = during_us.end;
            life.lasts(during_us.start, left_ms);
        }
    }

    /// The time until which a hold certainly lasted. A successful extension proves that the key existed until then.
    pub(crate) fn sure_until_us(&self, hold: &KeyHold) -> u64 {
        let life = self.lives.get(&hold.life);
        life.map_or(0, |life| life.sure_until_us.min(life.ending_us).min(hold.ending_us))
    }

    /// The life of a key that somebody saw; `None` for a lease.
    pub(crate) fn life_of(&self, key: &SeenKey) -> Option<&PromisedLife> {
        self.lives.get(&key.session.map_or_else(|| LifeOf::Value(key.value.clone()), LifeOf::Session))
    }
}

impl PromisedLife {
    /// Records a remaining time that an answer reported. It is counted from the start of the call, with a margin because cluster
    /// time has whole milliseconds.
    pub(super) fn lasts(&mut self, began_us: u64, left_ms: u64) {
        let left_us = left_ms.saturating_sub(1) * 1_000;
        self.sure_until_us = self.sure_until_us.max(began_us + left_us - left_us * RATE_PPM / 1_000_000);
        self.left_ms_max = self.left_ms_max.max(left_ms);
    }

    /// The latest time at which it expires, if the cluster's clock runs; `None` while a call may yet extend it.
    pub(crate) fn due_by_us(&self) -> Option<u64> {
        (self.unanswered == 0).then_some(self.extended_us + self.ttl_ms * 1_000)
    }
}

impl SeenKey {
    /// Whether both can be the same key, as far as each is known.
    pub(crate) fn fits(&self, other: &Self) -> bool {
        let agree = |one: Option<u64>, other: Option<u64>| one.zip(other).is_none_or(|(a, b)| a == b);
        (&self.name, &self.value) == (&other.name, &other.value)
            && agree(self.token, other.token)
            && agree(self.session, other.session)
    }
}

impl NameSet {
    pub(crate) fn covers(&self, name: &str) -> bool {
        match self {
            Self::One(one) => one == name,
            Self::Prefix(prefix) => name.starts_with(prefix),
        }
    }
}

impl KeyClaim {
    /// Whether it is true of names that have exactly these keys, in order of name.
    pub(crate) fn is_true_of(&self, there: &[&SeenKey]) -> bool {
        let (pick, shown) = match self {
            Self::Keys(pick, shown) => (*pick, shown),
            Self::Lacks(value) => return there.iter().all(|key| key.value != *value),
            Self::Taken => return !there.is_empty(),
        };
        let there = there.iter().copied();
        let picked: Vec<&SeenKey> = match pick {
            RangePick::All => there.collect(),
            RangePick::Oldest => there.min_by_key(|key| key.token).into_iter().collect(),
            RangePick::NewestUpTo(token) => {
                there.filter(|key| key.token <= Some(token)).max_by_key(|key| key.token).into_iter().collect()
            }
        };
        picked.len() == shown.len() && picked.iter().zip(shown).all(|(picked, shown)| picked.fits(shown))
    }
}

impl Sighting {
    /// The keys that it shows.
    pub(crate) fn keys(&self) -> &[SeenKey] {
        match &self.claim {
            KeyClaim::Keys(_, keys) => keys,
            KeyClaim::Lacks(_) | KeyClaim::Taken => &[],
        }
    }

    /// Whether it says that this key isn't there.
    pub(crate) fn denies(&self, key: &SeenKey) -> bool {
        self.names.covers(&key.name)
            && match &self.claim {
                KeyClaim::Keys(RangePick::All, keys) => !keys.iter().any(|seen| seen.fits(key)),
                KeyClaim::Lacks(value) => *value == key.value,
                KeyClaim::Keys(..) | KeyClaim::Taken => false,
            }
    }
}
