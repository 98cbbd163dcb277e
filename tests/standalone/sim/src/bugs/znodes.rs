//! Injected bugs in the ZooKeeper protocol.

use super::InjectedBug;
use crate::plan::Plan;
use kunci_core::injected::{Bug, inject};
use kunci_replica::injected::{self as replica, inject_bug};
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "response_before_notification",
        what: "a response to a ZooKeeper client doesn't wait for the notifications of earlier changes",
        breaks: &["znode_watches"],
        aim: with_znodes,
        begin: || inject(Bug::ResponseBeforeNotification),
    },
    InjectedBug {
        name: "watch_set_late",
        what: "a ZooKeeper watch misses the changes that its node sees between the read and its response",
        breaks: &["znode_watches"],
        aim: with_znodes,
        begin: || inject(Bug::WatchSetLate),
    },
    InjectedBug {
        name: "old_connection_writes",
        what: "a connection may still write after its ZooKeeper session was resumed on another",
        breaks: &["znode_writes"],
        aim: with_znodes,
        begin: || inject(Bug::OldConnectionWrites),
    },
    InjectedBug {
        name: "ping_without_quorum",
        what: "a node answers ZooKeeper's pings although it can't extend the session",
        breaks: &["znode_doubts_first"],
        aim: |plan| {
            with_znodes(plan);
            plan.storm = Duration::from_secs(60);
        },
        begin: || inject(Bug::PingWithoutQuorum),
    },
    InjectedBug {
        name: "gate_unseen",
        what: "a ZooKeeper contender that has to wait for a native lock sees nobody before it",
        breaks: &["znode_one_holder"],
        aim: with_znodes,
        begin: || inject(Bug::GateUnseen),
    },
    InjectedBug {
        name: "semaphore_unseen",
        what: "the znodes of a semaphore don't keep a native client from its name",
        breaks: &["znode_one_holder"],
        aim: with_znodes,
        begin: || inject(Bug::SemaphoreUnseen),
    },
    InjectedBug {
        name: "lease_beside_etcd_queue",
        what: "the keys that queue for an etcd lock don't keep other protocols from its name",
        breaks: &["znode_one_holder"],
        aim: with_rivals,
        begin: || inject(Bug::LeaseBesideEtcdQueue),
    },
    InjectedBug {
        name: "closed_place_not_kept",
        what: "a ZooKeeper contender that leaves a closed lock gives the next one its turn",
        breaks: &["znode_closures"],
        aim: with_rivals,
        begin: || inject(Bug::ClosedPlaceNotKept),
    },
    InjectedBug {
        name: "acl_ignored",
        what: "the ACL of a znode permits everything",
        breaks: &["znode_writes"],
        aim: with_znodes,
        begin: || inject(Bug::AclIgnored),
    },
    InjectedBug {
        name: "local_read_goes_back",
        what: "a node answers a session's read from its own state before it has applied that session's write",
        breaks: &["znode_order"],
        aim: |plan| {
            with_znodes(plan);
            plan.has_local_reads = true;
        },
        begin: || inject_bug(replica::Bug::LocalReadGoesBack),
    },
];

/// These bugs show while the cluster serves, so faults are rare here.
fn with_znodes(plan: &mut Plan) {
    plan.has_znodes = true;
    plan.has_local_reads = false;
    plan.fault_every = Duration::from_secs(5);
}

fn with_rivals(plan: &mut Plan) {
    with_znodes(plan);
    (plan.upgrades, plan.has_old_data) = (false, false);
}
