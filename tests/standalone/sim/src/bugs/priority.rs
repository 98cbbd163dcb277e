//! Bugs of the priority cluster.

use super::InjectedBug;
use crate::plan::{Plan, PriorityTrial};
use kunci_replica::injected::{Bug, inject_bug};
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "block_not_on_disk",
        what: "a node serves from its block of tokens before that is on its disk",
        breaks: &["p1_tokens_once", "p2_tokens_grow"],
        aim: |plan| aim_at(plan, PriorityTrial::PowerLoss),
        begin: || inject_bug(Bug::BlockNotOnDisk),
    },
    InjectedBug {
        name: "tokens_go_on",
        what: "a new leader goes on behind the last token that it has seen",
        breaks: &["p1_tokens_once", "p2_tokens_grow"],
        aim: |plan| aim_at(plan, PriorityTrial::LastNode),
        begin: || inject_bug(Bug::TokensGoOn),
    },
    InjectedBug {
        name: "empty_node_promotes",
        what: "a node without a state takes the lead",
        breaks: &["p1_tokens_once", "p2_tokens_grow"],
        aim: |plan| aim_at(plan, PriorityTrial::Emptied),
        begin: || inject_bug(Bug::EmptyNodePromotes),
    },
    InjectedBug {
        name: "hand_over_without_waiting",
        what: "a successor takes over before it has the leader's last entry",
        breaks: &["p5_hand_over"],
        aim: |plan| aim_at(plan, PriorityTrial::HandOver),
        begin: || inject_bug(Bug::HandOverWithoutWaiting),
    },
    InjectedBug {
        name: "nobody_steps_down",
        what: "two leaders that meet both go on",
        breaks: &["p7_one_leader"],
        aim: |plan| aim_at(plan, PriorityTrial::Partition),
        begin: || inject_bug(Bug::NobodyStepsDown),
    },
    InjectedBug {
        name: "smaller_token_stays",
        what: "a merge keeps the lease with the smaller token",
        breaks: &["larger_token_stays"],
        aim: |plan| aim_at(plan, PriorityTrial::Partition),
        begin: || kunci_core::injected::inject(kunci_core::injected::Bug::SmallerTokenStays),
    },
    InjectedBug {
        name: "both_turns_stay",
        what: "a merge keeps the leaders of an etcd election from both sides",
        breaks: &["larger_token_stays"],
        aim: |plan| aim_at(plan, PriorityTrial::Partition),
        begin: || kunci_core::injected::inject(kunci_core::injected::Bug::BothTurnsStay),
    },
];

fn aim_at(plan: &mut Plan, trial: PriorityTrial) {
    *plan = Plan { nodes: 3, storm: Duration::from_secs(5), ..plan.clone().by_priority() };
    plan.priority.iter_mut().for_each(|priority| priority.trial = trial);
}
