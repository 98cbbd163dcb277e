//! How many bytes each record counts for the policy's `state_bytes_max`.
//!
//! The figures follow from the lengths of texts alone, so they are equal on every replica. They are a little above what the
//! record and its indexes take in memory when it shares nothing with others; `tests/standalone/model/snapshot_cost.rs` measures that.
//!
//! From its creation, a record counts for the largest form that it can take: a waiter for its lease, a lease for its delay and
//! its outcome, and a key for a value of 1 KiB. So no renewal, release, hand-off or expiry needs room, and a change of a key
//! only if its value grows beyond that.

use crate::records::feature_level::FeatureLevel;
use crate::records::job::{EndedRun, Job, JobStart};
use crate::records::request::LeaseTerms;
use crate::records::znode::{Znode, ZnodeClaim};
use kunci_types::{CallerName, KeyValue, Owner, ResourceName, Schedule};

/// The record of an ended request, or of a cancel whose request hasn't arrived, plus the usage counter of its network.
pub(crate) const OUTCOME_BYTES: u64 = 128;
/// The part of [`OUTCOME_BYTES`] that is for the counter.
const NETWORK_BYTES: u64 = 64;
/// The terms of a request, its record, its deadline and the usage counters of its network, without strings.
const TERMS_BYTES: u64 = 352;
/// One resource of a lease or delay, plus the usage counter of its namespace, without strings.
const RESOURCE_BYTES: u64 = 416;
/// The B-tree of a resource's additional holders. Its first node has room for eleven, and may remain with only one holder left.
const JOINT_BYTES: u64 = 1_152;
/// The extra bytes of a waiter over its lease, for each resource. It is charged for a whole queue, since it may be alone in it.
const QUEUE_BYTES: u64 = 832;
/// A member of a waiter's pool, with its place in the index of queues, without strings. The waiter may be alone with its list.
const MEMBER_BYTES: u64 = 384;
/// The place of a lease or a waiter in the index of its session.
const IN_SESSION_BYTES: u64 = 96;
/// A key and its places in the indexes, without texts.
const KEY_BYTES: u64 = 896;
/// A znode and its places in the indexes, without texts. An ephemeral one counts as a key too.
const ZNODE_BYTES: u64 = 512;
/// A job and its places in the indexes, without texts.
const JOB_BYTES: u64 = 896;
/// One run in the history of a job, without texts.
const RUN_BYTES: u64 = 160;
/// The start that a standby keeps, and its place in the index of ends by the time of day, without texts.
const START_BYTES: u64 = 320;
/// How often a name may be stored: in the record, in its namespace's usage counter, and in an index key left by an earlier
/// record.
const NAME_COPIES: u64 = 3;
/// An exclusive lease whose texts have the usual length: a request id, an owner, and the copies of a short name.
pub(crate) const USUAL_LEASE_BYTES: u64 = TERMS_BYTES + RESOURCE_BYTES + OUTCOME_BYTES + 128;

/// So many ended requests, which came from so many networks.
pub(crate) fn of_outcomes(count: u64, networks: u64, feature_level: FeatureLevel) -> u64 {
    let is_shared = feature_level >= FeatureLevel::SHARED_COUNTERS;
    count * (OUTCOME_BYTES - NETWORK_BYTES) + NETWORK_BYTES * if is_shared { networks } else { count }
}

/// A lock-delay, or resources that stay closed after a release.
pub(crate) fn of_delay(terms: &LeaseTerms) -> u64 {
    let metadata = terms.metadata.as_ref().map_or(0, |metadata| metadata.as_str().len());
    let texts = terms.request.byte_count() + terms.owner.as_str().len() + metadata;
    let resources = RESOURCE_BYTES * terms.locks.count() as u64
        + terms.locks.resources().iter().map(of_name).sum::<u64>();
    let joint = if terms.locks.mode().is_exclusive() { 0 } else { JOINT_BYTES };
    TERMS_BYTES + texts as u64 + resources + joint
}

/// A current lease with its request.
pub(crate) fn of_lease(terms: &LeaseTerms) -> u64 {
    of_delay(terms) + OUTCOME_BYTES + terms.session.map_or(0, |_| IN_SESSION_BYTES)
}

/// A request that waits.
pub(crate) fn of_waiter(terms: &LeaseTerms) -> u64 {
    let names = terms.locks.resources().len() as u64;
    // The waiters of one pool share a queue, and another tree finds that queue.
    of_lease(terms)
        + if terms.locks.pool().is_some() {
            3 * QUEUE_BYTES + MEMBER_BYTES * names
        } else {
            QUEUE_BYTES * names
        }
}

/// A key. One transaction can replace it by a key of another owner and caller, so the longest possible names are counted for
/// both.
pub(crate) fn of_key(name: &ResourceName) -> u64 {
    KEY_BYTES + (KeyValue::BYTES_MAX + Owner::BYTES_MAX + CallerName::BYTES_MAX) as u64 + of_name(name)
}

/// The record of a job, with the longest owners of its current run, last success and last failure. Its history counts as it grows. A
/// run needs no room for that, because its lease has counted more.
pub(crate) fn of_job(job: &Job) -> u64 {
    let of_cause = |ended: &EndedRun| ended.cause.as_ref().map_or(0, |cause| cause.as_str().len() as u64);
    let of_run = |ended: &EndedRun| RUN_BYTES + ended.run.owner.as_str().len() as u64 + of_cause(ended);
    let history: u64 = job.history.iter().flat_map(|runs| runs.iter()).map(of_run).sum();
    let texts =
        of_schedule(&job.schedule) + job.last_failure.as_ref().map_or(0, of_cause) + of_name(&job.name);
    JOB_BYTES + 3 * Owner::BYTES_MAX as u64 + history + texts
}

/// What a standby adds to [`of_waiter`] from feature level 10.
pub(crate) fn of_start(start: &JobStart) -> u64 {
    START_BYTES + of_schedule(&start.options.schedule)
}

fn of_schedule(schedule: &Schedule) -> u64 {
    schedule.calendar().map_or(0, |calendar| (calendar.cron().len() + calendar.tz().len()) as u64)
}

/// What a value adds to [`of_key`].
pub(crate) fn of_value(value: &KeyValue) -> u64 {
    value.as_bytes().len().saturating_sub(KeyValue::BYTES_MAX) as u64
}

/// A znode with its data.
pub(crate) fn of_znode(znode: &Znode) -> u64 {
    // Any other claim has further places in the indexes.
    let copies = if znode.claim == ZnodeClaim::Parent { 1 } else { 2 };
    copies * (ZNODE_BYTES + of_name(&znode.name)) + u64::from(znode.stat.data_bytes) + znode.acl.bytes()
}

fn of_name(name: &ResourceName) -> u64 {
    NAME_COPIES * name.as_str().len() as u64
}
