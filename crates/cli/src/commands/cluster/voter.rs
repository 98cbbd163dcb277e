//! Waits until the leader has promoted a new member from learner to voter, and prints the progress.

use super::args::VoterWaitArgs;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use kunci_api::ClusterBody;
use kunci_client::unstable::Calls;
use kunci_process::boot_now;
use kunci_types::NodeRole;
use std::time::Duration;
use tokio::time::sleep;

/// The pause between two questions to the cluster.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// The time between two messages about the progress.
const SAY_EVERY: Duration = Duration::from_secs(3);

/// A member that is to become a voter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Joined {
    pub(super) node_id: u64,
    /// How long to wait for it.
    pub(super) within: Duration,
}

/// Waits for the new member, unless the options say not to.
pub(super) async fn joined(
    calls: &Calls,
    node_id: u64,
    joining: &VoterWaitArgs,
    output: &Output,
) -> Result<(), Failure> {
    match joining.no_wait {
        true => Ok(()),
        false => until_voter(calls, Joined { node_id, within: joining.times.within }, output).await,
    }
}

/// Prints the state of the new member, and which member it replaces.
pub(super) fn tell(joining: &VoterWaitArgs, node_id: u64, replaces: Option<u64>) -> String {
    match (joining.no_wait, replaces) {
        (true, Some(old)) => {
            format!("node {node_id} is a learner; it takes the place of node {old} once it has caught up")
        }
        (true, None) => {
            format!("node {node_id} is a learner; it becomes a voter by itself once it has caught up")
        }
        (false, _) => is_voter(node_id, replaces),
    }
}

/// Says that a member is a voter, and which member it has replaced.
pub(super) fn is_voter(node_id: u64, replaces: Option<u64>) -> String {
    let place = replaces.map(|old| format!(", in the place of node {old}")).unwrap_or_default();
    format!("node {node_id} is a voter{place}")
}

/// Waits until a member is a voter, and prints its progress.
pub(super) async fn until_voter(calls: &Calls, joined: Joined, output: &Output) -> Result<(), Failure> {
    let Joined { node_id, within } = joined;
    let give_up_at = boot_now().plus(within);
    let mut say_at = boot_now().plus(SAY_EVERY);
    let mut was_there = false;
    loop {
        // An error is ignored: the asked node may be back in a moment, and the promotion continues meanwhile.
        let seen = calls.cluster().status().await.ok().map(|cluster| JoinProgress::of(&cluster, node_id));
        match seen {
            Some(JoinProgress::Voter) => return Ok(()),
            Some(JoinProgress::Learner { .. }) => was_there = true,
            // Until the member was seen once, the asked node may not know of it yet.
            Some(JoinProgress::Nothing) if was_there => {
                return Err(Failure::new(
                    Exit::Refused,
                    format!(
                        "node {node_id} was removed before it was a voter; `kunci cluster status` shows who is left"
                    ),
                ));
            }
            Some(JoinProgress::Nothing) | None => {}
        }
        let now = boot_now();
        if now >= give_up_at {
            return Err(Failure::new(
                Exit::Unknown,
                format!(
                    "node {node_id} is a member and not yet a voter after {within:?}; it becomes one by itself, and \
                     `kunci cluster status` shows when; repeat the same command to go on waiting"
                ),
            ));
        }
        if now >= say_at {
            say_at = now.plus(SAY_EVERY);
            output.say(&format!("node {node_id} {}", progress(seen)));
        }
        sleep(PAUSE).await;
    }
}

fn progress(seen: Option<JoinProgress>) -> String {
    match seen {
        Some(JoinProgress::Learner { applied, leader }) => {
            format!("is catching up: it has applied {applied} of {leader} log entries")
        }
        Some(JoinProgress::Nothing) => "isn't among the members yet".to_owned(),
        Some(JoinProgress::Voter) => "is a voter".to_owned(),
        None => "can't be looked at: no answer to GET /cluster right now".to_owned(),
    }
}

/// The state of a member as the asked node knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JoinProgress {
    Nothing,
    Learner { applied: u64, leader: u64 },
    Voter,
}

impl JoinProgress {
    fn of(cluster: &ClusterBody, node_id: u64) -> Self {
        let node = |id: u64| cluster.nodes.iter().find(|node| node.id == id);
        let applied = |id| node(id).map_or(0, |node| node.applied_index);
        match node(node_id) {
            None => Self::Nothing,
            // The role alone isn't enough: a new member can become leader before the change of members is complete.
            Some(node)
                if node.pending.is_some() || NodeRole::parse(&node.role) == Some(NodeRole::Learner) =>
            {
                Self::Learner { applied: applied(node_id), leader: cluster.leader.map_or(0, applied) }
            }
            Some(_) => Self::Voter,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cluster::status::tests::{cluster, node};

    #[test]
    fn a_new_member_is_first_unknown_then_a_learner_then_a_voter() {
        let with = |role| cluster(vec![node(1, "leader", 90), node(4, role, 7)]);
        assert_eq!(JoinProgress::of(&with("learner"), 3), JoinProgress::Nothing);
        assert_eq!(JoinProgress::of(&with("learner"), 4), JoinProgress::Learner { applied: 7, leader: 90 });
        for role in ["follower", "candidate", "leader"] {
            assert_eq!(JoinProgress::of(&with(role), 4), JoinProgress::Voter, "{role}");
        }
    }

    #[test]
    fn a_new_member_that_leads_is_no_voter_until_the_change_is_over() {
        let mut elected = node(4, "leader", 90);
        elected.pending = Some("becomes_voter".into());
        let seen = JoinProgress::of(&cluster(vec![node(1, "follower", 90), elected]), 4);
        assert!(matches!(seen, JoinProgress::Learner { .. }), "{seen:?}");
    }
}
