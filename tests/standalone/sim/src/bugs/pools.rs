//! Injected bugs in pools.

use super::InjectedBug;
use crate::plan::Plan;
use kunci_core::injected::{Bug, inject};
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "pool_takes_held_member",
        what: "a new request for any of a pool takes a member that is held",
        breaks: &["pool_one_holder"],
        aim: with_rare_faults,
        begin: || inject(Bug::PoolTakesHeldMember),
    },
    InjectedBug {
        name: "plain_passes_pool",
        what: "the waiters that need a member itself are served before earlier waiters of its pools",
        breaks: &["pool_order"],
        aim: with_rare_faults,
        begin: || inject(Bug::PlainPassesPool),
    },
    InjectedBug {
        name: "pool_member_forgotten",
        what: "the waiters of a pool aren't served when its last member becomes free",
        breaks: &["pool_starves"],
        aim: with_rare_faults,
        begin: || inject(Bug::PoolMemberForgotten),
    },
    InjectedBug {
        name: "pool_retry_takes_more",
        what: "the retry of a request that has got members of a pool is granted anew",
        breaks: &["pool_retry", "pool_one_holder"],
        aim: with_pools,
        begin: || inject(Bug::PoolRetryTakesMore),
    },
];

fn with_pools(plan: &mut Plan) {
    plan.has_pools = true;
    plan.has_old_data = false;
}

fn with_rare_faults(plan: &mut Plan) {
    with_pools(plan);
    plan.fault_every = Duration::from_secs(3);
}
