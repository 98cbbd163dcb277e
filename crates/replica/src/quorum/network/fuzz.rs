//! The entry points of the fuzz target `peer_frame`, built only with `--cfg fuzzing`.
//!
//! No input may make a reader panic, and a decoded value must mean the same after it is encoded again.

use super::frames::{ANSWER_BYTES_MAX, APPEND, check_append, check_term, untag};
use super::messages::Candidacy;
use super::snapshot_link::{self, SnapshotOffer, offset_and_bytes};
use crate::members::FOUNDER;
use crate::members::member_report::MemberReports;
use crate::raft_types::encoding::Encoded;
use crate::raft_types::{Payload, TypeConfig};
use bytes::Bytes;
use kunci_core::command::Entry;
use kunci_process::files::at_once;
use kunci_transport::{Frame, PeerConnection};
use openraft::raft::{AppendEntriesRequest, AppendResult, TransferLeaderRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::Cursor;

/// The first bytes of a connection, and the frames after them.
pub fn stream(bytes: &[u8]) {
    kunci_transport::fuzz::hello(bytes);
    let connection = PeerConnection::over(Box::new(Cursor::new(bytes.to_vec())));
    let mut frames = connection.into_frames();
    while let Ok(Some(frame)) = at_once(frames.reader.read(ANSWER_BYTES_MAX)) {
        body(frame.kind, &frame.body);
    }
}

/// Decodes the body of a frame as each type of connection would. `kind` selects the message type.
pub fn body(kind: u8, body: &[u8]) {
    let frame = Frame { kind, body: Bytes::copy_from_slice(body) };
    match kind {
        b'a' => {
            let Some((_, Encoded(request))) =
                read::<(u64, Encoded<AppendEntriesRequest<TypeConfig>>)>(&frame)
            else {
                return;
            };
            drop(check_append(request.vote.leader_id.voted_for, &request));
            for entry in request.entries {
                if let Payload::Normal(bytes) = entry.payload {
                    drop(Entry::decode(&bytes.0));
                }
            }
        }
        b'r' => drop(read::<(u64, Encoded<AppendResult<TypeConfig>>)>(&frame)),
        b'v' => drop(tagged::<Candidacy>(&frame).map(|asked| asked.into_request(Some(FOUNDER)))),
        b't' => drop(tagged::<Encoded<TransferLeaderRequest<TypeConfig>>>(&frame)),
        b'p' => drop(tagged::<MemberReports>(&frame)),
        b'w' => drop(tagged::<String>(&frame)),
        b'o' => {
            let Some(offer) = read::<SnapshotOffer>(&frame) else { return };
            drop(check_term(offer.vote.leader_id.voted_for, &offer.vote, offer.meta.last_log_id));
        }
        b'd' => drop(read::<snapshot_link::ReceiverAnswer>(&frame)),
        b's' => drop(offset_and_bytes(&frame)),
        APPEND..=u8::MAX | 0 => drop(untag(&frame)),
    }
}

fn tagged<T: Serialize + DeserializeOwned>(frame: &Frame) -> Option<T> {
    read(&untag(frame).ok()?.1)
}

/// Decodes a value, encodes it, and decodes it again.
fn read<T: Serialize + DeserializeOwned>(frame: &Frame) -> Option<T> {
    let value: T = frame.value().ok()?;
    let written = Frame::holding(frame.kind, &value).ok()?;
    let again: T = written.value().ok()?;
    assert_eq!(Frame::holding(frame.kind, &again).ok()?, written);
    Some(value)
}
