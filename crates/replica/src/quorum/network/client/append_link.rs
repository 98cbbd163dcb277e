//! A persistent connection for entries or heartbeats. It tracks the outstanding answers, and decides when the connection is
//! dead.
//!
//! The library opens a stream for each heartbeat and drops it after one heartbeat interval. An answer may take longer: the
//! other end answers in order, and only when its disk has what came before. So a dropped stream leaves answers outstanding,
//! the next stream skips them, and the connection lives on. Requests are numbered: the answer to one must never count for a
//! later one, since to the library it proves that this node led when the later one was sent.

use super::super::confirmations::{Confirmations, ProofRound};
use super::super::frames::{
    ANSWER_BYTES_MAX, APPEND, FrameStream, IN_FLIGHT_BYTES_MAX, IN_FLIGHT_MAX, REFUSED, frames,
};
use super::address_of;
use crate::raft_types::TypeConfig;
use crate::raft_types::encoding::{Encode as _, Encoded};
use futures::StreamExt;
use futures::future::BoxFuture;
use kunci_process::{timeout, timeout_at};
use kunci_transport::{DialError, Dialer, Frame, FrameWriter, Frames, PeerConnection, Purpose};
use kunci_types::{NodeId, RaftTerm};
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use std::collections::VecDeque;
use std::io;
use std::time::Duration;
use tokio::time::Instant;

/// A member that owes an answer and is silent for this long counts as gone. Longer than a slow sync of its disk.
const SILENT_MAX: Duration = Duration::from_secs(1);
/// Large requests get extra time: as much as their bytes take at this rate, that of a slow network.
const SLOW_BYTES_PER_MILLI: usize = 4 << 10;

type Request = AppendEntriesRequest<TypeConfig>;

/// One persistent connection to a member, opened on first use.
pub(super) struct AppendLink {
    dialer: Dialer,
    to: NodeId,
    address: String,
    confirmations: Confirmations,
    state: LinkState,
}

enum LinkState {
    Down,
    /// The attempt outlives the stream that began it, because a handshake with a distant node may take longer than a heartbeat.
    Connecting(BoxFuture<'static, Result<PeerConnection, DialError>>),
    Up(OpenLink),
}

struct OpenLink {
    answers: FrameStream,
    writer: FrameWriter,
    /// The requests whose answers are still to come, oldest first.
    owed: VecDeque<PendingAnswer>,
    owed_bytes: usize,
    next_number: u64,
    /// When the last answer came, or else when the oldest request in `owed` was sent.
    progress: Instant,
    /// Set while a frame is being written. If the write is cancelled, the frame is only partly sent.
    is_writing: bool,
}

struct PendingAnswer {
    number: u64,
    bytes: usize,
    round: ProofRound,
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
    /// The member sent nothing for this long.
    #[error("the member has owed an answer for {0:?}")]
    Silent(Duration),
}

impl AppendLink {
    pub(super) fn new(dialer: Dialer, to: NodeId, address: String, confirmations: Confirmations) -> Self {
        Self { dialer, to, address, confirmations, state: LinkState::Down }
    }

    pub(super) fn dialer(&self) -> &Dialer {
        &self.dialer
    }

    pub(super) fn to(&self) -> NodeId {
        self.to
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.state, LinkState::Up(_))
    }

    /// Answers that are still to come.
    pub(super) fn owed(&self) -> usize {
        match &self.state {
            LinkState::Up(up) => up.owed.len(),
            LinkState::Down | LinkState::Connecting(_) => 0,
        }
    }

    /// Whether another request may go out now.
    pub(super) fn has_room(&self) -> bool {
        match &self.state {
            LinkState::Up(up) => up.owed.len() < IN_FLIGHT_MAX && up.owed_bytes < IN_FLIGHT_BYTES_MAX,
            LinkState::Down | LinkState::Connecting(_) => true,
        }
    }

    pub(super) fn drop_connection(&mut self) {
        self.state = LinkState::Down;
    }

    /// Drops a connection that a new stream can't use: one with a partly written frame, or that has been silent for too long.
    pub(super) fn tidy(&mut self) {
        if let LinkState::Up(up) = &self.state
            && (up.is_writing || up.deadline().is_some_and(|deadline| deadline <= kunci_process::now()))
        {
            self.drop_connection();
        }
    }

    /// Sends a request, connecting before if need be.
    ///
    /// # Errors
    /// The connection is dropped then.
    pub(super) async fn send(&mut self, request: &Request, rpc_timeout: Duration) -> Result<(), Broken> {
        let round = self.confirmations.round(RaftTerm::new(request.vote.leader_id.term));
        let up = self.connected().await?;
        let sent = up.send(request, round, rpc_timeout).await;
        if sent.is_err() {
            self.drop_connection();
        }
        sent
    }

    /// The connection, made if need be. If this is cancelled, the next call continues the same attempt.
    async fn connected(&mut self) -> Result<&mut OpenLink, Broken> {
        // If an attempt that an earlier stream began fails, try once more: its failure may be old.
        let mut may_go_on = matches!(self.state, LinkState::Connecting(_));
        if matches!(self.state, LinkState::Down) {
            self.begin();
        }
        while let LinkState::Connecting(connecting) = &mut self.state {
            let connected = connecting.await;
            self.state = LinkState::Down;
            match connected {
                Ok(connection) => self.state = LinkState::Up(OpenLink::over(connection)),
                Err(_) if may_go_on => self.begin(),
                Err(error) => return Err(error.into()),
            }
            may_go_on = false;
        }
        match &mut self.state {
            LinkState::Up(up) => Ok(up),
            LinkState::Down | LinkState::Connecting(_) => Err(Broken::Closed),
        }
    }

    fn begin(&mut self) {
        let (dialer, to) = (self.dialer.clone(), self.to);
        let address = address_of(&self.dialer, to, &self.address).into_owned();
        let connecting = async move { dialer.connect(to, &address, Purpose::Append).await };
        self.state = LinkState::Connecting(Box::pin(connecting));
    }

    /// Waits for the next answer. While none is to come, it waits for the connection to end. Cancel-safe.
    ///
    /// # Errors
    /// The connection is dropped then.
    pub(super) async fn answer(&mut self) -> Result<StreamAppendResult<TypeConfig>, Broken> {
        let LinkState::Up(up) = &mut self.state else { return Err(Broken::Closed) };
        let answer = up.answer().await.map(|(answer, round)| {
            if !matches!(answer, Err(StreamAppendError::HigherVote(_))) {
                self.confirmations.note(self.to, round);
            }
            answer
        });
        // After a conflict or a higher vote the other end takes nothing more on this connection.
        if !matches!(answer, Ok(Ok(_))) {
            self.drop_connection();
        }
        answer
    }
}

impl OpenLink {
    fn over(connection: PeerConnection) -> Self {
        let Frames { reader, writer } = connection.into_frames();
        Self {
            answers: frames(reader, ANSWER_BYTES_MAX),
            writer,
            owed: VecDeque::new(),
            owed_bytes: 0,
            next_number: 0,
            progress: kunci_process::now(),
            is_writing: false,
        }
    }

    /// Answers aren't read during the write. The other end buffers as many as can be outstanding, so this can't deadlock.
    async fn send(
        &mut self,
        request: &Request,
        round: ProofRound,
        rpc_timeout: Duration,
    ) -> Result<(), Broken> {
        let number = self.next_number;
        let frame = Frame::holding(APPEND, &(number, request.to_form()))?;
        let bytes = frame.body.len();
        let within = allowed(self.owed_bytes + bytes, rpc_timeout);
        self.is_writing = true;
        timeout(within, self.writer.send(&frame)).await.map_err(|_| Broken::Silent(within))??;
        self.is_writing = false;
        if self.owed.is_empty() {
            self.progress = kunci_process::now();
        }
        self.next_number += 1;
        self.owed.push_back(PendingAnswer { number, bytes, round });
        self.owed_bytes += bytes;
        Ok(())
    }

    /// The next answer, with the `ProofRound` in which its request was sent. That says which proofs of leadership it counts for.
    async fn answer(&mut self) -> Result<(StreamAppendResult<TypeConfig>, ProofRound), Broken> {
        let frame = match self.deadline() {
            Some(deadline) => {
                let silent = || Broken::Silent(deadline.saturating_duration_since(self.progress));
                timeout_at(deadline, self.answers.next()).await.map_err(|_| silent())?
            }
            None => self.answers.next().await,
        };
        let frame = frame.ok_or(Broken::Closed)??;
        if frame.kind == REFUSED {
            return Err(Broken::Refused(frame.value()?));
        }
        let (number, Encoded(answer)): (u64, _) = match frame.kind {
            APPEND => frame.value()?,
            kind => return Err(malformed(format!("an answer of kind {kind}, expected {APPEND}"))),
        };
        let expected = self.owed.pop_front().filter(|expected| expected.number == number);
        let expected =
            expected.ok_or_else(|| malformed(format!("the answer to request {number} is out of turn")))?;
        self.owed_bytes -= expected.bytes;
        self.progress = kunci_process::now();
        Ok((answer, expected.round))
    }

    /// Until when the next answer must be here, if one is to come.
    fn deadline(&self) -> Option<Instant> {
        (!self.owed.is_empty()).then(|| self.progress + allowed(self.owed_bytes, Duration::ZERO))
    }
}

fn malformed(what: String) -> Broken {
    io::Error::new(io::ErrorKind::InvalidData, what).into()
}

/// How long the other end may be silent while `bytes` are in flight. `rpc_timeout` is the library's limit, usually one heartbeat
/// interval. That is shorter than a slow sync, so it is used only if it exceeds `SILENT_MAX`.
fn allowed(bytes: usize, rpc_timeout: Duration) -> Duration {
    SILENT_MAX.max(rpc_timeout) + Duration::from_millis((bytes / SLOW_BYTES_PER_MILLI) as u64)
}
