//! Serves one native connection: when it is read, when it is written, and how it ends.

mod requests;

use super::batch::RequestBatch;
use super::calls::{Call, CallEnd, CallProgress, WaitEnds, alone, own_name, until_end};
use super::connections::{NativeConnections, at};
use super::ends::Ends;
use super::lines::{LineBuffer, READ_BYTES};
use super::measured::measured;
use super::members::MemberWatch;
use super::memory::NativeMemory;
use super::order::{AnswerOrder, AnswerSlot, DueAnswer, Echo};
use super::output::NativeOutput;
use super::proof::ProofWatch;
use super::waiters::{Waiter, Waiters};
use crate::net::streams::{ClientStream, close};
use crate::routing::redirect::{Peer, cell_fields, changed};
use crate::service::{CallSource, Changed, Refused};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use kunci_api::wire::native::{
    Answer, ClientLine, Outcome, ServerLine, SessionAnswer, SessionOp, Subject, Tag,
};
use kunci_api::wire::{Code, Problem, SessionBody};
use kunci_process::sleep_until;
use kunci_replica::{Lead, Position};
use kunci_types::ClientAddress;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// How long a connection may still send requests when the node stops.
const LINGER: Duration = Duration::from_millis(100);
/// The timer's interval when no deadline is pending.
const NOT_SOON: Duration = Duration::from_secs(60 * 60);

/// Serves a connection to its end.
pub(super) async fn serve(stream: impl ClientStream, shared: &NativeConnections) {
    let name = match own_name() {
        Ok(name) => name,
        Err(error) => {
            tracing::error!(%error, "the system gives no randomness for a connection's name");
            return;
        }
    };
    let credentials = shared.limits.proof.credentials(None, stream.identities());
    let source = CallSource {
        address: stream.peer_address().map(ClientAddress::from),
        credentials,
        ..CallSource::default()
    };
    let peer = Peer { name, source };
    let mut connection = Connection::new(&stream, shared, peer);
    let ended = connection.run().await;
    let reading = connection.reading;
    drop(connection);
    match (ended, reading) {
        (Ok(()), Reading::ToTheEnd) => {}
        (Ok(()), Reading::On | Reading::Stopped) => close(&stream).await,
        (Err(error), _) => tracing::debug!(%error, "a native connection broke"),
    }
}

/// Whether a connection is still read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reading {
    On,
    /// No longer read, though the peer may still send.
    Stopped,
    /// Read to its end.
    ToTheEnd,
}

struct Connection<'a, S> {
    stream: &'a S,
    shared: &'a NativeConnections,
    peer: Peer,
    reading: Reading,
    lines: LineBuffer,
    /// Whether all complete lines that were received have been processed.
    is_drained: bool,
    bad_lines: u32,
    /// Whether a request was refused as late. Further ones may be too, so the connection ends once it is idle.
    was_late: bool,
    /// A request that is held back until there is a leader, and its deadline.
    held: Option<(ClientLine, Instant)>,
    changes: Option<watch::Receiver<Lead>>,
    calls: FuturesUnordered<Call>,
    waiters: Waiters,
    memory: NativeMemory,
    /// The requests that will be started once all lines of this turn are taken.
    batch: RequestBatch,
    order: AnswerOrder<Option<CallEnd>>,
    output: NativeOutput,
    /// Notifications about this connection's leases that ended without a release.
    ends: Ends,
    members: MemberWatch,
    /// Watches whether the peer's credentials are still valid.
    proof: ProofWatch,
    wait_ends: WaitEnds,
    /// When the node stops: until when requests are still read.
    stopping: Option<Instant>,
    /// When the first byte of the current, incomplete line arrived.
    line_began: Option<Instant>,
    last_active: Instant,
    /// When the socket was last read, which counts as the arrival time of the requests in the buffer.
    read_at: Instant,
}

impl<'a, S: ClientStream> Connection<'a, S> {
    fn new(stream: &'a S, shared: &'a NativeConnections, peer: Peer) -> Self {
        let now = kunci_process::now();
        Self {
            stream,
            shared,
            peer,
            reading: Reading::On,
            lines: LineBuffer::default(),
            is_drained: true,
            bad_lines: 0,
            was_late: false,
            held: None,
            changes: None,
            calls: FuturesUnordered::new(),
            waiters: Waiters::default(),
            memory: NativeMemory::new(stream.memory()),
            batch: RequestBatch::default(),
            order: AnswerOrder::default(),
            output: NativeOutput::default(),
            ends: Ends::default(),
            members: MemberWatch::default(),
            proof: ProofWatch::default(),
            wait_ends: WaitEnds { left: CancellationToken::new(), stop: shared.stop.clone() },
            stopping: None,
            line_began: None,
            last_active: now,
            read_at: now,
        }
    }

    async fn run(&mut self) -> io::Result<()> {
        let stream = self.stream;
        let mut closed = pin!(stream.closed_by_peer());
        let mut stopped = pin!(self.shared.stop.cancelled());
        let mut timer = pin!(sleep_until(kunci_process::now() + NOT_SOON));
        loop {
            self.take_lines();
            self.take_ends()?;
            self.shared.measures.sent.add(self.output.flush(stream)?);
            // Check for room only now: the responses that were just sent have made some, and nothing else would wake this task
            // for it.
            if !self.is_drained && self.has_room() {
                yield_now().await;
                continue;
            }
            if self.is_stuck() {
                self.stop_reading();
                continue;
            }
            debug_assert!(
                self.order.len() == 0 || !self.calls.is_empty() || !self.waiters.is_empty(),
                "L2: no call will answer a request"
            );
            if self.is_over() {
                return Ok(());
            }
            self.rest();
            let due = self.due();
            // A timer that fires too early is set again then. Most deadlines are never reached.
            if due < timer.deadline() || timer.is_elapsed() {
                timer.as_mut().reset(due);
            }
            tokio::select! {
                biased;
                () = stopped.as_mut(), if self.stopping.is_none() => self.node_stops(),
                () = closed.as_mut(), if !self.wait_ends.left.is_cancelled() => self.peer_left(),
                () = timer.as_mut() => self.look_at_time()?,
                Some(ended) = self.calls.next(), if !self.calls.is_empty() => self.end(ended)?,
                Some(waiter) = self.waiters.next(), if !self.waiters.is_empty() => self.resume(waiter),
                news = self.ends.next(self.shared) => {
                    self.output.push(&news);
                    self.check_unread()?;
                }
                line = self.members.next(self.shared, &self.peer.source) => self.output.push_members(line),
                ready = poll_fn(|cx| stream.poll_writable(cx)), if self.output.len() > 0 => ready?,
                () = changed(self.changes.as_mut()), if self.held.is_some() => {}
                () = self.proof.lost(self.shared, &self.peer.source) => self.proof_ended(),
                // Polled last, so that a peer that floods the connection can't starve the other branches.
                ready = poll_fn(|cx| stream.poll_readable(cx)), if self.is_to_be_read() => {
                    ready?;
                    // A few long lines are a backlog too, so a large read also lets other connections go first.
                    if self.read()? >= READ_BYTES / 2 {
                        yield_now().await;
                    }
                }
            }
        }
    }

    /// Stops taking requests. Waits end without a response, decided responses are sent, and the connection ends.
    fn stop_reading(&mut self) {
        self.reading = Reading::Stopped;
        self.lines.clear();
        self.held = None;
        self.wait_ends.left.cancel();
    }

    /// Queues a response that is already known, in its proper order.
    fn answer(&mut self, subject: Echo, tag: Option<Tag>, end: CallEnd) {
        let place = self.order.enter(subject, tag).since(self.read_at);
        self.answer_due(place, Some(end));
    }

    fn answer_due(&mut self, place: AnswerSlot, end: Option<CallEnd>) {
        measured(&self.shared.measures, &place, end.as_ref(), self.last_active);
        let mut due = self.order.end(place, end);
        while let Some(DueAnswer { subject, tag, end }) = due {
            due = if tag.is_none() { self.order.next_due(&subject) } else { None };
            match (subject, end) {
                (Echo::Lock(subject), Some(CallEnd::Granted(lease))) => {
                    self.ends.of_grant(self.shared, &subject, &lease.answer.value);
                    self.output.push_grant(&subject, tag, lease);
                }
                (Echo::Lock(subject), Some(CallEnd::Other(outcome, position))) => {
                    self.queue_answer(Some(subject), tag, (outcome, position));
                }
                (Echo::Session(op), Some(CallEnd::Session(answer))) => {
                    self.ends.of_session(self.shared, &answer.body);
                    self.queue_session_answer(op, tag, Ok(answer.body), answer.position);
                }
                (Echo::Session(op), Some(CallEnd::Other(outcome, position))) => {
                    self.queue_session_answer(op, tag, Err(outcome), position);
                }
                (_, end) => debug_assert!(end.is_none(), "L2: a request has the answer of another kind"),
            }
        }
    }

    fn queue_session_answer(
        &mut self,
        op: SessionOp,
        tag: Option<Tag>,
        outcome: Result<SessionBody, Outcome>,
        position: Position,
    ) {
        self.output.push_line(&ServerLine::Session(SessionAnswer { op, outcome, at: at(position), tag }));
    }

    fn queue_answer(
        &mut self,
        subject: Option<Subject>,
        tag: Option<Tag>,
        (outcome, position): (Outcome, Position),
    ) {
        self.proof.of_answer(self.shared, subject.as_ref(), &outcome);
        self.ends.of_answer(&outcome);
        self.members.of_answer(&outcome);
        let answer = Answer { subject, outcome, at: at(position), tag };
        match self.shared.service.get().and_then(|service| cell_fields(service, &answer)) {
            Some(fields) => self.output.push_line(&ServerLine::OfCell(answer, fields)),
            None => self.output.push(&answer),
        }
    }

    /// Queues the responses of all calls that have finished.
    fn take_ends(&mut self) -> io::Result<()> {
        loop {
            // What isn't ready yet is polled again later by this connection's task.
            while let Some(Some(ended)) = self.calls.next().now_or_never() {
                self.end(ended)?;
            }
            if self.waiters.is_empty() {
                return Ok(());
            }
            if self.stopping.is_some() || self.wait_ends.left.is_cancelled() {
                self.waiters.wake_all();
            }
            let Some(Some(waiter)) = self.waiters.next().now_or_never() else { return Ok(()) };
            self.resume(waiter);
        }
    }

    /// Starts the call that answers a waiter whose wait ends.
    fn resume(&mut self, (slot, waiting): Waiter) {
        let (shared, ends) = (self.shared.clone(), self.wait_ends.clone());
        let end = async move { until_end(shared.service.get()?, Changed::Queued(waiting), &ends).await };
        self.calls.push(alone(slot, end));
    }

    /// How many requests have no response yet, and don't wait in a queue.
    fn in_progress(&self) -> usize {
        self.order.len() - self.waiters.len()
    }

    fn end(&mut self, CallProgress { ended, later, queued }: CallProgress) -> io::Result<()> {
        self.last_active = kunci_process::now();
        self.calls.extend(later);
        if let Some(service) = self.shared.service.get() {
            queued.into_iter().for_each(|waiter| self.waiters.park(service, waiter));
        }
        self.output.reserve(ended.len());
        for (place, end) in ended {
            self.answer_due(place, end);
        }
        self.check_unread()
    }

    fn check_unread(&self) -> io::Result<()> {
        if self.output.len() > self.shared.limits.unread_bytes_max {
            self.shared.measures.unread.count();
            return Err(io::Error::other("the peer doesn't read its answers: too many bytes wait for it"));
        }
        Ok(())
    }

    /// Returns the number of bytes that came.
    fn read(&mut self) -> io::Result<usize> {
        self.last_active = kunci_process::now();
        self.read_at = self.last_active;
        // `None` is a spurious wake-up.
        let Some(count) = self.lines.read_from(self.stream, self.memory.read_bytes_max())? else {
            return Ok(0);
        };
        if count == 0 {
            self.peer_left();
            self.reading = Reading::ToTheEnd;
        }
        self.shared.measures.received.add(count as u64);
        Ok(count)
    }

    /// Handles a peer that has closed its side: its waiters count as disconnected. Its other requests are still carried out and
    /// answered.
    fn peer_left(&mut self) {
        self.wait_ends.left.cancel();
    }

    /// The peer's credentials are no longer valid.
    fn proof_ended(&mut self) {
        let detail = "what this connection proved itself with isn't in force any more: say H with another access token";
        let Refused { problem, position } = *self.shared.refuse(Problem::new(Code::Unauthenticated, detail));
        self.queue_answer(None, None, (problem.into(), position));
        self.stop_reading();
    }

    fn node_stops(&mut self) {
        self.stopping = Some(kunci_process::now() + LINGER);
    }

    fn is_to_be_read(&self) -> bool {
        self.reading == Reading::On && self.is_drained
    }

    fn is_over(&self) -> bool {
        let is_taken =
            (self.reading != Reading::On || self.was_late) && self.is_drained && self.held.is_none();
        is_taken && self.order.len() == 0 && self.output.len() == 0
    }

    /// Whether no request is in progress. A waiting request counts as in progress.
    fn is_idle(&self) -> bool {
        self.order.len() == 0 && self.output.len() == 0 && self.held.is_none()
    }

    /// Frees the buffers that the connection doesn't need while it waits.
    fn rest(&mut self) {
        if self.calls.is_empty() {
            self.output.give_back();
        }
        let buffer_bytes = self.lines.shrink() + self.output.capacity();
        self.memory.settle(self.in_progress(), self.waiters.len(), buffer_bytes);
        let has_begun = self.is_drained && self.lines.has_begun();
        self.line_began = has_begun.then(|| self.line_began.unwrap_or_else(kunci_process::now));
    }

    /// When something is due next.
    fn due(&self) -> Instant {
        let limits = &self.shared.limits;
        let dues = [
            self.held.as_ref().map(|(_, until)| *until),
            self.output.blocked_since().map(|since| since + limits.write_within),
            self.line_began.map(|began| began + limits.line_within),
            self.is_idle().then(|| self.last_active + limits.idle_within),
            self.stopping.filter(|_| self.reading == Reading::On),
        ];
        dues.into_iter().flatten().min().unwrap_or_else(|| kunci_process::now() + NOT_SOON)
    }

    fn look_at_time(&mut self) -> io::Result<()> {
        let (limits, now) = (&self.shared.limits, kunci_process::now());
        let is_over = |since: Option<Instant>, within| since.is_some_and(|since| now >= since + within);
        if is_over(self.output.blocked_since(), limits.write_within) {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer doesn't read its answers"));
        }
        let is_half_a_line = is_over(self.line_began, limits.line_within);
        let is_idle_for_long = self.is_idle() && is_over(Some(self.last_active), limits.idle_within);
        if is_half_a_line || is_idle_for_long || is_over(self.stopping, Duration::ZERO) {
            self.stop_reading();
        }
        Ok(())
    }
}
