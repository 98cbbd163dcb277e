//! Metrics of leadership, membership and elections.

use crate::metrics::row::{Row, Section, Unit, label};
use kunci_replica::{MemberStatus, NodeRole, NodeStatus, PendingChange};
use kunci_types::ReplicationMode;

pub(super) const SECTION: Section = Section { title: "Leadership", rows: ROWS, below: "" };

/// The cluster's members, without nodes that are still being added.
fn members(status: &NodeStatus) -> impl Iterator<Item = &MemberStatus> {
    status.members.iter().filter(|member| member.pending != Some(PendingChange::Joins))
}

const ROWS: &[Row] = &[
    Row::gauge(
        "kunci_agreement",
        &[label("agreement", "`quorum`, `priority`")],
        "1 for the replication mode in this node's settings, 0 for the other. `priority` is best effort.",
        |from, out| {
            for replication in ReplicationMode::ALL {
                out.under(&[("agreement", replication.as_str())], (from.replication == replication).into());
            }
        },
    ),
    Row::gauge("kunci_leads", &[], "1 while this node leads and serves.", |from, out| {
        let leads = from.member.iter().map(|member| member.status.leader == Some(member.status.node_id));
        leads.for_each(|leads| out.add_flag(leads));
    }),
    Row::gauge(
        "kunci_serving",
        &[],
        "1 while requests about locks are answered, by this node or by a leader that it knows.",
        |from, out| out.add_flag(from.member.as_ref().is_some_and(|member| member.status.serving)),
    ),
    Row::gauge(
        "kunci_role",
        &[label("role", "`leader`, `follower`, `candidate`, `learner`")],
        "1 for the role that this node has, 0 for the others.",
        |from, out| {
            let Some(member) = &from.member else { return };
            for role in NodeRole::ALL {
                out.under(&[("role", role.as_str())], (member.status.role == role).into());
            }
        },
    ),
    Row::gauge(
        "kunci_term",
        &[],
        "The Raft term, which grows with each election. In a priority cluster it identifies the leader's block of tokens.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.readings.term.get()));
        },
    ),
    Row::gauge("kunci_members", &[], "Members of the cluster, as far as this node knows.", |from, out| {
        let members = from.member.iter().map(|member| members(&member.status).count());
        members.for_each(|members| out.one(u64::try_from(members).unwrap_or(u64::MAX)));
    }),
    Row::gauge(
        "kunci_members_healthy",
        &[],
        "Members that responded recently and whose disk works, as far as this node knows.",
        |from, out| {
            let Some(member) = &from.member else { return };
            let healthy = members(&member.status).filter(|member| member.healthy).count();
            out.one(u64::try_from(healthy).unwrap_or(u64::MAX));
        },
    ),
    Row::counter(
        "kunci_digests_compared_total",
        &[],
        "Comparisons of this node's state with other members': one a minute while the state changes.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.service.measures().digests_compared.get()));
        },
    ),
    Row::counter(
        "kunci_digests_differed_total",
        &[],
        "Comparisons that found a different state. If a majority agrees on a different state, the node stops instead.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.service.measures().digests_differed.get()));
        },
    ),
    Row::counter(
        "kunci_member_log_losses_total",
        &[],
        "How often this node, as the leader, found that a member had lost stored entries, as by a start from an old copy of its \
         data directory.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.service.measures().member_log_losses.get()));
        },
    ),
    Row::counter(
        "kunci_elections_total",
        &[],
        "Elections with a winner that this node has seen.",
        |from, out| from.member.iter().for_each(|member| out.one(member.service.measures().elections.get())),
    ),
    Row::counter(
        "kunci_leader_changes_total",
        &[],
        "How often this node saw leadership move to another node.",
        |from, out| {
            from.member.iter().for_each(|member| out.one(member.service.measures().leader_changes.get()));
        },
    ),
    Row::counter(
        "kunci_merges_total",
        &[],
        "How often two leaders of a priority cluster met and merged their leases. Until then a lock may have had two holders.",
        |from, out| from.member.iter().for_each(|member| out.one(member.service.measures().merges.get())),
    ),
    Row::histogram(
        "kunci_election_duration_seconds",
        &[],
        "Length of each period in which this node knew of no serving leader.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.spread(&[], Unit::Micros, &member.service.measures().election));
        },
    ),
    Row::gauge(
        "kunci_without_leader_seconds",
        &[],
        "How long this node has now been without a known leader; 0 while it knows one.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.labelled(&[], member.readings.without_leader.as_secs_f64()));
        },
    ),
    Row::histogram(
        "kunci_takeover_duration_seconds",
        &[],
        "How long it took from this node's election until it served.",
        |from, out| {
            let members = from.member.iter();
            members.for_each(|member| out.spread(&[], Unit::Micros, &member.service.measures().takeover));
        },
    ),
];
