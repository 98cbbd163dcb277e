//! The frame kinds and size limits of the `append` and `ask` connections, and the checks of what a peer sends on them.
//!
//! ```text
//! append   caller APPEND (number, request)   other end, in the same order   APPEND (number, answer)
//! ask      caller kind (tag, question)      other end, in any order         kind (tag, answer)
//! both                                      other end, and then it closes   REFUSED text, or (tag, text)
//! ```

use crate::raft_types::{LogId, TypeConfig, Vote};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use kunci_process::timeout;
use kunci_transport::{Frame, FrameReader, FrameWriter};
use kunci_types::NodeId;
use openraft::raft::AppendEntriesRequest;
use std::io;
use std::time::Duration;

/// Entries, or none for a heartbeat, and the answer to them.
pub(super) const APPEND: u8 = 1;
/// A candidate asks for a vote.
pub(super) const VOTE: u8 = 2;
/// A member asks whether it would get a vote if it stood for election.
pub(super) const PRE_VOTE: u8 = 3;
/// A leader names its successor.
pub(super) const TRANSFER: u8 = 4;
/// A member's health report, answered with the reports of the others.
pub(super) const REPORT: u8 = 5;
/// The other end doesn't answer this, and says why.
pub(super) const REFUSED: u8 = 255;

/// The most bytes of an answer to an append.
pub(super) const ANSWER_BYTES_MAX: usize = 64 << 10;
/// The most bytes of a question or its answer: a report names every member.
pub(super) const ASK_BYTES_MAX: usize = 1 << 20;
/// The most requests of one connection that may wait for their answers.
pub(super) const IN_FLIGHT_MAX: usize = 64;
/// The most bytes of those waiting requests together. A single request may be larger.
pub(super) const IN_FLIGHT_BYTES_MAX: usize = 16 << 20;
/// A connection that is idle for this long is closed. Its owner opens another when it needs one.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(60);
/// The time limit for sending an answer. Answers are small, so a timeout means that the other end has stopped reading.
const ANSWER_LEAVES_WITHIN: Duration = Duration::from_secs(5);

/// The incoming frames; ends when the other end closes. Unlike a plain read, waiting for the next frame is cancel-safe.
pub(super) type FrameStream = BoxStream<'static, io::Result<Frame>>;

pub(super) fn frames(reader: FrameReader, body_bytes_max: usize) -> FrameStream {
    stream::try_unfold(reader, move |mut reader| async move {
        Ok(reader.read(body_bytes_max).await?.map(|frame| (frame, reader)))
    })
    .boxed()
}

pub(super) async fn send_answer(writer: &mut FrameWriter, frame: &Frame) -> io::Result<()> {
    in_time(writer.send(frame)).await
}

/// Cancels a write of answers that takes too long. The connection is unusable afterwards.
pub(super) async fn in_time(writing: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    match timeout(ANSWER_LEAVES_WITHIN, writing).await {
        Ok(written) => written,
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "the other end doesn't read its answers")),
    }
}

/// Splits the tag off a question or its answer.
pub(super) fn untag(frame: &Frame) -> io::Result<(u64, Frame)> {
    let (tag, rest) = postcard::take_from_bytes(&frame.body).map_err(|error| {
        io::Error::new(io::ErrorKind::InvalidData, format!("a frame without a tag: {error}"))
    })?;
    Ok((tag, Frame { kind: frame.kind, body: frame.body.slice_ref(rest) }))
}

/// Checks that node `from` may send a message with `vote`: a node sends messages only in its own name.
///
/// # Errors
/// When the vote is another node's.
pub(super) fn check_speaker(from: NodeId, vote: &Vote) -> Result<(), String> {
    let named = vote.leader_id.voted_for;
    if named == from {
        return Ok(());
    }
    Err(format!("node {from} speaks for node {named}"))
}

/// Whether the entries of a request can be what a leader sends. The library takes that for granted.
///
/// # Errors
/// Says what is wrong with them.
pub(super) fn check_append(from: NodeId, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), String> {
    check_speaker(from, &request.vote)?;
    if !request.vote.committed {
        return Err(format!("node {from} sends entries without having been elected"));
    }
    let mut before = request.prev_log_id;
    for entry in &request.entries {
        let (id, expected) = (entry.log_id, before.map_or(0, |before| before.index + 1));
        if id.index != expected {
            return Err(format!("node {from} sends entry {} where {expected} is expected", id.index));
        }
        if before.is_some_and(|before| id.leader_id < before.leader_id) {
            return Err(format!("node {from} sends entry {} with a term that goes back", id.index));
        }
        before = Some(id);
    }
    check_term(from, &request.vote, before)
}

/// Checks that the entry `last` isn't from a later term than that of the leader that sent it.
///
/// # Errors
/// Says which entry of which term.
pub(super) fn check_term(from: NodeId, vote: &Vote, last: Option<LogId>) -> Result<(), String> {
    match last {
        Some(last) if last.leader_id.term > vote.leader_id.term => Err(format!(
            "node {from} sends entry {} of term {} as leader of term {}",
            last.index, last.leader_id.term, vote.leader_id.term
        )),
        _ => Ok(()),
    }
}
