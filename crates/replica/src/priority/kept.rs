//! The frames that the nodes of a priority cluster sent in earlier releases: see tests/upgrade/README.md.

use super::block::Block;
use super::history::IndexedEntry;
use super::links::STANDING;
use super::standing::{NodeStanding, PriorityRole};
use super::stream::{ENTRY, FROM, IN_SYNC, STATE};
use crate::quorum::network::kept::{check_frames, frame, report};
use crate::raft_types::EntryBytes;
use kunci_types::{LogIndex, NodeId};

#[tokio::test]
async fn standings_and_entries_have_the_bytes_of_every_release() {
    let (node, index) = (NodeId::new(2), LogIndex::new(300));
    let entry: IndexedEntry = (index, EntryBytes("entry".into()));
    let roles = [
        PriorityRole::Follower { in_sync_with: Some(node) },
        PriorityRole::Promoting,
        PriorityRole::Leader,
        PriorityRole::HandingOver(node),
        PriorityRole::Merging,
    ];
    let standing =
        |role| NodeStanding { role, heard: Block(9), index, can_lead: true, hears: Some(NodeId::new(3)) };
    let mut frames =
        vec![frame(FROM, &index), frame(ENTRY, &entry), frame(STATE, &index), frame(IN_SYNC, &())];
    frames.extend(roles.map(|role| frame(STANDING, &(standing(role), report()))));

    check_frames("priority", &frames).await;
}
