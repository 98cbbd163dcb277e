//! Records what the ZooKeeper clients heard and believed. All times are µs of simulated time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The record of all ZooKeeper clients; empty in a run without them.
#[derive(Clone, Debug, Default)]
pub(crate) struct ZnodeRecord {
    /// What each session heard on all its connections, in order.
    pub(crate) heard: BTreeMap<u64, Vec<ZnodeHeard>>,
    /// For each session, when its client would doubt if responses took no time. No node can promise more, because a response may
    /// be delayed.
    pub(crate) sure_until_us: BTreeMap<u64, u64>,
    /// The holds of the one lock.
    pub(crate) holds: Vec<ZnodeHold>,
    /// The times in which that lock was certainly closed.
    pub(crate) closed_us: Vec<Range<u64>>,
    /// The path of each create whose response was lost, and when its session was resumed.
    pub(crate) lost_creates: Vec<(String, u64)>,
    /// The path of each create that was refused, alone or with its `multi`.
    pub(crate) refused_creates: Vec<String>,
    /// The results of all reads in a federation, where a zxid doesn't say which state was read.
    pub(crate) sightings: Vec<ZnodeSighting>,
}

/// The result of a read in a federation.
#[derive(Clone, Debug)]
pub(crate) struct ZnodeSighting {
    /// The place of the cluster that has answered.
    pub(crate) place: usize,
    pub(crate) path: String,
    pub(crate) shown: ZnodeShown,
    pub(crate) during_us: Range<u64>,
}

/// A hold by a ZooKeeper client or by their native rival.
#[derive(Clone, Debug)]
pub(crate) struct ZnodeHold {
    /// The holder's znode, or the rival's name.
    pub(crate) by: String,
    pub(crate) token: u64,
    /// From the grant to the last moment at which the client could rely on it.
    pub(crate) sure_us: Range<u64>,
}

/// A frame from a node.
#[derive(Clone, Debug)]
pub(crate) enum ZnodeHeard {
    Notification(ZnodeEventType, String),
    Response {
        asked_us: u64,
        /// 0 if the client ignores it, as in the response to a ping.
        zxid: u64,
        read: Option<(String, ZnodeShown)>,
        sets: Option<(ZnodeWatch, String)>,
    },
    /// The response to a connect request.
    Connected,
    /// The response to `setWatches`.
    WatchesMoved {
        at_us: u64,
    },
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ZnodeShown {
    Missing,
    Stat {
        czxid: u64,
        mzxid: u64,
    },
    /// Their whole paths.
    Children(BTreeSet<String>),
}

/// A kind of watch. `exists` sets a `Data` watch if it finds the znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ZnodeWatch {
    Data,
    Exists,
    Children,
}

/// The type of a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ZnodeEventType {
    Created,
    Deleted,
    Data,
    Children,
}

impl ZnodeWatch {
    /// In the order of `setWatches`.
    pub(crate) const ALL: [Self; 3] = [Self::Data, Self::Exists, Self::Children];
}

impl ZnodeEventType {
    /// In the order of their codes, from 1.
    pub(super) const ALL: [Self; 4] = [Self::Created, Self::Deleted, Self::Data, Self::Children];

    pub(crate) fn fires(self, watch: ZnodeWatch) -> bool {
        self == Self::Deleted || (self == Self::Children) == (watch == ZnodeWatch::Children)
    }
}
