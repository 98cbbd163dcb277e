//! The warnings for operators in the cluster's status, for each replication mode.

use kunci_api::wire::{NoticeBody, VerdictWarning};
use kunci_replica::{BLOCKS_A_DAY_MAX, MemberStatus, NodeRole, NodeStatus, PendingChange};
use kunci_types::ReplicationMode;
use std::collections::BTreeMap;

/// With fewer voters than this, the loss of one is the loss of the quorum.
const VOTERS_MIN: usize = 3;
pub(super) const NO_LEADER: &str = "this node knows no leader";

/// What an operator should look at among the members.
pub(super) fn of_members(status: &NodeStatus) -> Vec<NoticeBody> {
    let down = status.members.iter().filter(|member| !member.healthy).map(|MemberStatus { id, .. }| {
        let message = format!("node {id} isn't heard of, or its disk doesn't answer");
        VerdictWarning::NodeDown.notice(message).of_node(id.get())
    });
    let of_mode = match status.replication {
        ReplicationMode::Quorum => of_quorum(status),
        ReplicationMode::Priority => of_priority(status),
    };
    let others = of_mode.into_iter().chain(differing(&status.members)).chain(unfinished_upgrade(status));
    down.chain(others.map(|message| VerdictWarning::Members.notice(message))).collect()
}

/// The status' own field `warnings`, which has no codes.
pub(super) fn texts(status: &NodeStatus, of_members: &[NoticeBody]) -> Vec<String> {
    let no_leader = status.leader.is_none().then(|| NO_LEADER.to_owned());
    no_leader.into_iter().chain(of_members.iter().map(|warning| warning.message.clone())).collect()
}

/// The next step of an unfinished upgrade.
fn unfinished_upgrade(status: &NodeStatus) -> Option<String> {
    let mut versions: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (id, version) in
        status.members.iter().filter_map(|member| Some((member.id, member.version.as_ref()?)))
    {
        versions.entry(&version.number).or_default().push(format!("node {id}"));
    }
    if versions.len() > 1 {
        let each: Vec<_> =
            versions.iter().map(|(version, ids)| format!("{version} on {}", ids.join(" and "))).collect();
        return Some(format!(
            "the nodes run different releases, {}: finish the upgrade, or go back",
            each.join(", ")
        ));
    }
    let known =
        status.members.iter().map(|member| Some(member.version.as_ref()?.feature_level)).min().flatten()?;
    (known > status.feature_level).then(|| {
        format!(
            "all nodes know feature level {known}, and level {} is in force: once you won't go back to the release before, run \
             `kunci cluster raise-level`",
            status.feature_level
        )
    })
}

fn of_priority(status: &NodeStatus) -> Vec<String> {
    let mut warnings = Vec::new();
    let zone = status.members.first().and_then(|member| member.zone.as_ref());
    if let Some(zone) = zone.filter(|_| status.members.iter().all(|member| member.zone.as_ref() == zone)) {
        warnings.push(format!("all nodes are in one zone, {zone}: it takes them down together"));
    }
    if status.blocks_today >= BLOCKS_A_DAY_MAX {
        warnings.push(format!(
            "{} or more blocks of tokens were begun within 24 hours, one for each change of leader, and their number is limited: look \
             for a node that restarts, or a network that breaks",
            status.blocks_today
        ));
    }
    warnings
}

fn of_quorum(status: &NodeStatus) -> Vec<String> {
    let (learners, voters): (Vec<_>, Vec<_>) =
        status.members.iter().partition(|member| member.role == NodeRole::Learner);
    let mut warnings = Vec::new();
    let count = voters.len();
    if count < VOTERS_MIN {
        warnings.push(match count {
            1 => "the cluster has 1 voter, so it stops if that node fails; add two more".to_owned(),
            _ => format!("the cluster has {count} voters, so it stops if one fails; 3 voters survive that"),
        });
    } else if count.is_multiple_of(2) {
        let (spare, fewer) = ((count - 1) / 2, count - 1);
        warnings
            .push(format!("{count} voters go on without {spare}, as {fewer} would: an odd number is better"));
    }
    let mut zones: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for voter in &voters {
        if let Some(zone) = voter.zone.as_deref() {
            zones.entry(zone).or_default().push(voter.id.to_string());
        }
    }
    for (zone, ids) in zones.iter().filter(|(_, ids)| ids.len() > 1) {
        warnings.push(format!(
            "nodes {} are voters in one zone, {zone}: it takes them down together",
            ids.join(" and ")
        ));
    }
    for member in &status.members {
        let id = member.id;
        match member.pending {
            Some(PendingChange::Joins) => warnings.push(format!("node {id} is being taken in, and is no member yet")),
            Some(PendingChange::Leaves) => warnings.push(format!(
                "node {id} is being taken out: leave it running, since its vote counts until that is committed"
            )),
            Some(PendingChange::BecomesVoter) | None => {}
        }
    }
    for learner in learners.iter().filter(|learner| learner.pending != Some(PendingChange::Joins)) {
        let (id, applied, last) = (learner.id, learner.applied_index, status.applied_index);
        warnings.push(format!(
            "node {id} is a learner and still catching up: it has {applied} of {last} entries"
        ));
    }
    warnings
}

/// Warns of members that treat clients differently, so that one admits a client that another refuses.
fn differing(members: &[MemberStatus]) -> Vec<String> {
    type Setting = (fn(&MemberStatus) -> bool, &'static str, &'static str);
    const SETTINGS: [Setting; 2] = [
        (|member| member.tls, "clients talk over TLS with", "in plain text with"),
        (|member| member.must_prove, "clients have to prove who they are to", "needn't to"),
    ];
    let differs = |(is_set, with, without): Setting| {
        // A member's settings aren't known before it has been heard from.
        let heard = members.iter().filter(|member| !member.address.is_empty());
        let (set, unset): (Vec<_>, Vec<_>) = heard.partition(|member| is_set(member));
        let ids = |members: &[&MemberStatus]| {
            members.iter().map(|member| format!("node {}", member.id)).collect::<Vec<_>>().join(" and ")
        };
        let is_mixed = !set.is_empty() && !unset.is_empty();
        is_mixed.then(|| format!("{with} {}, and {without} {}: start them alike", ids(&set), ids(&unset)))
    };
    SETTINGS.into_iter().filter_map(differs).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kunci_core::FeatureLevel;
    use kunci_replica::{DiskState, NodeVersion};
    use kunci_types::{ClusterTime, LogIndex, NodeId, Revision};

    fn member(id: NodeId, role: NodeRole, zone: Option<&str>) -> MemberStatus {
        MemberStatus {
            id,
            role,
            pending: None,
            peer: String::new(),
            address: format!("n{id}:7400"),
            zone: zone.map(str::to_owned),
            priority: 0,
            tls: false,
            must_prove: false,
            version: Some(NodeVersion { number: "0.1.0".to_owned(), feature_level: FeatureLevel::FIRST }),
            healthy: true,
            disk: Some(DiskState::Ok),
            applied_index: LogIndex::new(7),
        }
    }

    fn warnings(status: &NodeStatus) -> Vec<String> {
        texts(status, &of_members(status))
    }

    #[test]
    fn storage_is_low_if_the_leader_or_too_many_voters_lack_space() {
        for (replication, low, is_low) in [
            (ReplicationMode::Quorum, &[1][..], false),
            (ReplicationMode::Quorum, &[0], true),
            (ReplicationMode::Quorum, &[1, 2], true),
            (ReplicationMode::Priority, &[0], true),
            (ReplicationMode::Priority, &[1, 2], false),
        ] {
            let mut members = three();
            low.iter().for_each(|at| members[*at].disk = Some(DiskState::Low));
            assert_eq!(NodeStatus { replication, ..status(members) }.is_storage_low(), is_low, "{low:?}");
        }
    }

    fn of(members: Vec<MemberStatus>) -> Vec<String> {
        warnings(&status(members))
    }

    fn status(members: Vec<MemberStatus>) -> NodeStatus {
        NodeStatus {
            replication: ReplicationMode::Quorum,
            blocks_today: 0,
            node_id: NodeId::new(1),
            cluster_id: kunci_replica::random_cluster_id().unwrap(),
            role: NodeRole::Leader,
            leader: Some(NodeId::new(1)),
            serving: true,
            applied_index: LogIndex::new(9),
            revision: Revision::ZERO,
            cluster_time: ClusterTime::START,
            feature_level: FeatureLevel::FIRST,
            ids_used: NodeId::new(4),
            counts: Default::default(),
            members,
        }
    }

    fn three() -> Vec<MemberStatus> {
        [(1, NodeRole::Leader, "a"), (2, NodeRole::Follower, "b"), (3, NodeRole::Follower, "c")]
            .map(|(id, role, zone)| member(NodeId::new(id), role, Some(zone)))
            .into()
    }

    #[test]
    fn three_healthy_voters_in_three_zones_cause_no_warning() {
        assert_eq!(of(three()), [""; 0]);
    }

    #[test]
    fn what_an_operator_should_look_at_is_named() {
        let mut shared = three();
        shared[2].zone = Some("a".to_owned());
        assert_eq!(of(shared), ["nodes 1 and 3 are voters in one zone, a: it takes them down together"]);

        let mut mixed = three();
        mixed[0].tls = true;
        mixed[2].tls = true;
        assert_eq!(
            of(mixed),
            ["clients talk over TLS with node 1 and node 3, and in plain text with node 2: start them alike"]
        );

        let mut down = three();
        down[1].healthy = false;
        assert_eq!(of(down), ["node 2 isn't heard of, or its disk doesn't answer"]);

        let mut four = three();
        four.push(member(NodeId::new(4), NodeRole::Follower, None));
        assert_eq!(of(four), ["4 voters go on without 1, as 3 would: an odd number is better"]);

        let mut learning = three();
        learning.push(member(NodeId::new(4), NodeRole::Learner, Some("a")));
        assert_eq!(of(learning), ["node 4 is a learner and still catching up: it has 7 of 9 entries"]);

        let mut changing = three();
        changing[2].pending = Some(PendingChange::Leaves);
        changing.push(MemberStatus {
            pending: Some(PendingChange::Joins),
            ..member(NodeId::new(4), NodeRole::Learner, None)
        });
        assert_eq!(
            of(changing),
            [
                "node 3 is being taken out: leave it running, since its vote counts until that is committed",
                "node 4 is being taken in, and is no member yet",
            ]
        );

        let alone = of(vec![member(NodeId::new(1), NodeRole::Leader, None)]);
        assert_eq!(alone, ["the cluster has 1 voter, so it stops if that node fails; add two more"]);
    }

    #[test]
    fn an_upgrade_is_named_until_its_level_is_in_force() {
        let next = Some(NodeVersion { number: "0.2.0".to_owned(), feature_level: FeatureLevel::new(2) });
        let mut members = three();
        members[1].version.clone_from(&next);
        assert_eq!(
            of(members.clone()),
            [
                "the nodes run different releases, 0.1.0 on node 1 and node 3, 0.2.0 on node 2: finish the upgrade, or go back"
            ]
        );

        (members[0].version, members[2].version) = (next.clone(), None);
        assert_eq!(of(members.clone()), [""; 0], "node 3 may not know the level");

        members[2].version = next;
        assert!(
            of(members.clone())[0].starts_with("all nodes know feature level 2, and level 1 is in force")
        );
        assert_eq!(warnings(&NodeStatus { feature_level: FeatureLevel::new(2), ..status(members) }), [""; 0]);
    }

    #[test]
    fn a_priority_cluster_gets_no_advice_about_a_quorum() {
        let of = |members, blocks_today| {
            warnings(&NodeStatus { replication: ReplicationMode::Priority, blocks_today, ..status(members) })
        };
        let mut two = three();
        two.truncate(2);
        assert_eq!(of(two.clone(), 99), [""; 0]);
        assert!(of(two.clone(), 100)[0].starts_with("100 or more blocks of tokens were begun"));

        two[1].zone = Some("a".to_owned());
        assert_eq!(of(two.clone(), 0), ["all nodes are in one zone, a: it takes them down together"]);

        two[0].tls = true;
        two[1] = MemberStatus { address: String::new(), zone: None, healthy: false, ..two[1].clone() };
        assert_eq!(of(two, 0), ["node 2 isn't heard of, or its disk doesn't answer"]);
    }
}
