//! One connection for entries or heartbeats. It tracks the outstanding answers, and decides when the member is silent.
//!
//! Requests are numbered: the answer to one must never count for a later one, since to the library it proves that this node led
//! when the later one was sent.

use super::super::frames::{
    ANSWER_BYTES_MAX, APPEND, FrameStream, IN_FLIGHT_BYTES_MAX, IN_FLIGHT_MAX, REFUSED, frames,
};
use crate::raft_types::encoding::{Encode as _, Encoded};
use crate::raft_types::{LogId, TypeConfig};
use futures::StreamExt;
use kunci_process::{timeout, timeout_at};
use kunci_transport::{DialError, Frame, FrameWriter, Frames, PeerConnection};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use std::collections::VecDeque;
use std::io;
use std::time::Duration;
use tokio::time::Instant;

/// Large requests get extra time: as much as their bytes take at this rate, that of a slow network.
const SLOW_BYTES_PER_MILLI: usize = 4 << 10;

/// An open connection to a member. It is unusable after an error, and after an answer other than success.
pub(super) struct AppendLink {
    answers: FrameStream,
    writer: FrameWriter,
    /// The requests whose answers are still to come, oldest first.
    owed: VecDeque<PendingAnswer>,
    owed_bytes: usize,
    /// How many of the oldest answers in `owed` nobody waits for.
    unwanted: usize,
    next_number: u64,
    /// When the last answer came, or else when the oldest request in `owed` was sent.
    progress: Instant,
    /// How long the member may owe an answer to a small request.
    silent_max: Duration,
}

struct PendingAnswer {
    number: u64,
    bytes: usize,
    /// The request's first entry, if it has any.
    first_entry: Option<LogId>,
    sent_at: Instant,
}

/// An answer, and what is known of its request.
pub(super) struct Answered {
    pub(super) answer: AppendResult<TypeConfig>,
    pub(super) took: Duration,
    pub(super) had_entries: bool,
}

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub(super) enum Broken {
    #[error(transparent)]
    Connect(#[from] DialError),
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("the member closed the connection before it answered")]
    Closed,
    #[error("the member refuses entries: {0}")]
    Refused(String),
    #[error("the member has owed an answer for {time:?}")]
    Silent {
        time: Duration,
        /// The oldest entry that it hasn't acknowledged.
        entry: Option<LogId>,
    },
}

impl AppendLink {
    pub(super) fn over(connection: PeerConnection, silent_max: Duration) -> Self {
        let Frames { reader, writer } = connection.into_frames();
        Self {
            answers: frames(reader, ANSWER_BYTES_MAX),
            writer,
            owed: VecDeque::new(),
            owed_bytes: 0,
            unwanted: 0,
            next_number: 0,
            progress: kunci_process::now(),
            silent_max,
        }
    }

    /// Has the answers to all requests so far passed over.
    pub(super) fn passing_over_owed(self) -> Self {
        Self { unwanted: self.owed.len(), ..self }
    }

    /// Whether no answer is waited for.
    pub(super) fn is_idle(&self) -> bool {
        self.owed.len() == self.unwanted
    }

    /// Whether another request may go out now.
    pub(super) fn has_room(&self) -> bool {
        self.owed.len() < IN_FLIGHT_MAX && self.owed_bytes < IN_FLIGHT_BYTES_MAX
    }

    /// Sends a request. Answers aren't read during the write. The other end buffers as many as can be outstanding, so this can't
    /// deadlock.
    pub(super) async fn send(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), Broken> {
        let frame = Frame::holding(APPEND, &(self.next_number, request.to_form()))?;
        let (bytes, first_entry) = (frame.body.len(), request.entries.first().map(|entry| entry.log_id));
        let is_first = self.owed.is_empty();
        let sent_at = kunci_process::now();
        self.owed.push_back(PendingAnswer { number: self.next_number, bytes, first_entry, sent_at });
        self.owed_bytes += bytes;
        self.next_number += 1;
        timeout(self.time_allowed(), self.writer.send(&frame)).await.map_err(|_| self.silence())??;
        if is_first {
            self.progress = kunci_process::now();
        }
        Ok(())
    }

    /// Waits for the next answer. While none is to come, it waits for the connection to end. Cancel-safe.
    pub(super) async fn answer(&mut self) -> Result<Answered, Broken> {
        while self.unwanted > 0 {
            // After a refusal the other end answers nothing more.
            self.any_answer().await?.answer.map_err(|_| Broken::Closed)?;
            self.unwanted -= 1;
        }
        self.any_answer().await
    }

    async fn any_answer(&mut self) -> Result<Answered, Broken> {
        let frame = if self.owed.is_empty() {
            self.answers.next().await
        } else {
            let deadline = self.progress + self.time_allowed();
            timeout_at(deadline, self.answers.next()).await.map_err(|_| self.silence())?
        };
        let frame = frame.ok_or(Broken::Closed)??;
        let (number, Encoded(answer)): (u64, _) = match frame.kind {
            APPEND => frame.value()?,
            REFUSED => return Err(Broken::Refused(frame.value()?)),
            kind => return Err(malformed(format!("an answer of kind {kind}, expected {APPEND}"))),
        };
        let answered = self.owed.pop_front_if(|oldest| oldest.number == number);
        let answered =
            answered.ok_or_else(|| malformed(format!("the answer to request {number} is out of turn")))?;
        self.owed_bytes -= answered.bytes;
        self.progress = kunci_process::now();
        Ok(Answered {
            answer,
            took: self.progress - answered.sent_at,
            had_entries: answered.first_entry.is_some(),
        })
    }

    /// How long the member may be silent with the requests that are in flight.
    fn time_allowed(&self) -> Duration {
        self.silent_max + Duration::from_millis((self.owed_bytes / SLOW_BYTES_PER_MILLI) as u64)
    }

    fn silence(&self) -> Broken {
        Broken::Silent {
            time: self.time_allowed(),
            entry: self.owed.iter().find_map(|owed| owed.first_entry),
        }
    }
}

fn malformed(what: String) -> Broken {
    io::Error::new(io::ErrorKind::InvalidData, what).into()
}
