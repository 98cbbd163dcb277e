//! The frames that earlier releases sent: see tests/upgrade/README.md.
//!
//! Most bodies are the consensus library's types as serde writes them, so a new version of that library can change them unseen.

use super::frames::{APPEND, PRE_VOTE, REFUSED, REPORT, TRANSFER, VOTE};
use super::snapshot_link::{ANSWER, OFFER, ReceiverAnswer, SnapshotOffer, piece};
use crate::members::member_report::{MemberReport, MemberReports, StateDigest};
use crate::raft_types::{
    Entry, EntryBytes, LogId, Membership, Payload, SnapshotMeta, StoredMembership, TypeConfig, Vote,
};
use kunci_harness::releases;
use kunci_transport::{Frame, Member, NodeVersion, PeerConnection};
use kunci_types::{LogIndex, NodeId};
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendError, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use tokio::io::AsyncReadExt as _;

const NODE: NodeId = NodeId::new(2);

/// The paths of the file `name` that was saved for each release. With `KEEP_RELEASE`, this release's file is first written from
/// `bytes`.
fn kept_files(name: &str, bytes: &[u8]) -> Vec<PathBuf> {
    if let Some(release) = releases::to_write() {
        std::fs::write(release.join("frames").join(name), bytes).unwrap();
    }
    releases::all().into_iter().map(|release| release.join("frames").join(name)).collect()
}

/// Fails unless these frames are sent as the same bytes as by every release.
pub(crate) async fn check_frames(name: &str, frames: &[Frame]) {
    let (here, mut there) = tokio::io::duplex(1 << 16);
    let mut connection = PeerConnection::over(Box::new(here)).into_frames();
    for frame in frames {
        connection.writer.send(frame).await.unwrap();
    }
    drop(connection);
    let mut bytes = Vec::new();
    there.read_to_end(&mut bytes).await.unwrap();
    for file in kept_files(name, &bytes) {
        assert!(
            std::fs::read(&file).unwrap() == bytes,
            "{} has other bytes than are sent now",
            file.display()
        );
    }
}

/// A frame whose value is read back as it was written.
pub(crate) fn frame<T: Serialize + DeserializeOwned>(kind: u8, value: &T) -> Frame {
    let frame = Frame::holding(kind, value).unwrap();
    assert_eq!(Frame::holding(kind, &frame.value::<T>().unwrap()).unwrap(), frame);
    frame
}

fn member() -> Member {
    Member {
        peer: "db2:7401".to_owned(),
        address: "db2:7400".to_owned(),
        zone: Some("two".to_owned()),
        priority: 7,
        replaces: Some(NodeId::new(1)),
        certificate_of: Some(NodeId::new(1)),
        tls: true,
        must_prove: false,
        version: NodeVersion { number: "0.1.0".to_owned(), feature_level: 1 },
    }
}

pub(crate) fn report() -> MemberReport {
    let digest = Some(StateDigest { index: LogIndex::new(290), hash: u128::MAX / 3 });
    MemberReport {
        member: member(),
        applied_index: LogIndex::new(300),
        storage_low: true,
        disk_stuck: false,
        digest,
        last_entry: Some(id(301)),
    }
}

fn membership() -> Membership {
    Membership::new(vec![BTreeSet::from([NODE])], BTreeMap::from([(NODE, member())])).unwrap()
}

fn id(index: u64) -> LogId {
    LogId::new_term_index(5, index)
}

#[tokio::test]
async fn appends_have_the_bytes_of_every_release() {
    let vote = Vote::new_committed(5, NODE);
    let payloads =
        [Payload::Blank, Payload::Normal(EntryBytes("entry".into())), Payload::Membership(membership())];
    let entries =
        (301..).zip(payloads).map(|(index, payload)| Entry { log_id: id(index), payload }).collect();
    let request = AppendEntriesRequest::<TypeConfig> {
        vote,
        prev_log_id: Some(id(300)),
        entries,
        leader_commit: Some(id(299)),
    };
    let answers: [StreamAppendResult<TypeConfig>; 3] = [
        Ok(Some(id(303))),
        Err(StreamAppendError::Conflict(id(300))),
        Err(StreamAppendError::HigherVote(vote)),
    ];
    let mut frames = vec![frame(APPEND, &(9_u64, request)), frame(REFUSED, &"why".to_owned())];
    frames.extend(answers.map(|answer| frame(APPEND, &(9_u64, answer))));

    check_frames("append", &frames).await;
}

#[tokio::test]
async fn questions_have_the_bytes_of_every_release() {
    let (vote, last) = (Vote::new(6, NODE), Some(id(300)));
    let reports = MemberReports { leader: Some(NODE), members: BTreeMap::from([(NODE, report())]) };
    let transferred: TransferLeaderResponse<TypeConfig> = Ok(());
    let frames = [
        frame(PRE_VOTE, &(9_u64, VoteRequest::<TypeConfig>::new(vote, last))),
        frame(VOTE, &(9_u64, VoteResponse::<TypeConfig>::new(vote, last, true))),
        frame(TRANSFER, &(9_u64, TransferLeaderRequest::<TypeConfig>::new(vote, NodeId::new(3), last))),
        frame(TRANSFER, &(9_u64, transferred)),
        frame(REPORT, &(9_u64, report())),
        frame(REPORT, &(9_u64, reports)),
    ];

    check_frames("ask", &frames).await;
}

#[tokio::test]
async fn a_snapshot_is_sent_with_the_bytes_of_every_release() {
    let vote = Vote::new_committed(5, NODE);
    let last_membership = StoredMembership::new(Some(id(7)), membership());
    let offer = SnapshotOffer {
        vote,
        meta: SnapshotMeta { last_log_id: Some(id(300)), last_membership },
        bytes: 70_000,
    };
    let answers = [
        ReceiverAnswer::From(1),
        ReceiverAnswer::Taken(2),
        ReceiverAnswer::Working,
        ReceiverAnswer::Done(SnapshotResponse::new(vote)),
        ReceiverAnswer::Failed("why".to_owned()),
    ];
    let mut frames = vec![frame(OFFER, &offer), piece(1, b"piece")];
    frames.extend(answers.map(|answer| frame(ANSWER, &answer)));

    check_frames("snapshot", &frames).await;
}
