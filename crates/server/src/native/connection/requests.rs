//! Takes requests from a connection's input, a limited number at a time, and starts, delays or refuses each.

use super::Connection;
use crate::native::calls::{
    CallEnd, about_session, alone, hello_from, no_cluster, pong, unreadable, until_end, without_cluster,
};
use crate::native::lines::ReceivedLine;
use crate::native::order::{AnswerSlot, Echo};
use crate::native::proof::ProofWatch;
use crate::net::streams::ClientStream;
use crate::routing::late;
use crate::routing::redirect::{RequestRoute, route_of};
use crate::service::{Change, Refused, Service};
use crate::trace::Trace;
use kunci_api::wire::native::{Acquire, BadLine, ClientLine, Hello, Line, Request, SessionOp, Tag, WaitFor};
use kunci_api::wire::{
    AcquireArguments, Cancelled, Code, Problem, Proof, ReleaseArguments, Renewed, SessionProof,
    SessionRequest,
};
use kunci_types::{Metadata, Owner, Wait};
use tokio::time::Instant;

/// The most lines taken at a time, before other connections get their turn.
const LINES_AT_ONCE: usize = 128;
/// While the peer hasn't read this many bytes, no further request of it is processed.
const UNREAD_BYTES_MANY: usize = 64 << 10;
/// While the node is short of memory, so many responses may wait behind those of waiters.
const HELD_BACK_MAX: usize = 8;

impl<S: ClientStream> Connection<'_, S> {
    /// Starts requests while there are some and the limits allow it, but not so many at once that other connections
    /// wait.
    pub(super) fn take_lines(&mut self) {
        if let Some((line, until)) = self.held.take() {
            self.take(line, Some(until));
        }
        self.is_drained = false;
        for _ in 0..LINES_AT_ONCE {
            // Without input no memory is needed, and the connection must go on being read.
            let may_go_on = if self.lines.has_begun() { self.has_room() } else { self.is_within_limits() };
            if !may_go_on {
                break;
            }
            let Some(came) = self.lines.next(|| self.memory.has_room_for_pool()) else {
                self.is_drained = true;
                break;
            };
            // Any further bytes belong to the next line, whose time limit starts anew.
            self.line_began = None;
            match came {
                ReceivedLine::Line(line) => self.take(line, None),
                ReceivedLine::Bad(bad) => self.refuse(bad),
                ReceivedLine::MoreOfTheSame => self.count_bad_line(),
            }
        }
        self.start_batch();
    }

    /// Whether another request may be taken.
    pub(super) fn has_room(&mut self) -> bool {
        self.is_within_limits()
            && (self.memory.reserve_requests(self.in_progress() + 1)
                || (self.is_at_rest() && self.in_progress() < HELD_BACK_MAX))
    }

    /// Whether only the end of a wait could make room for its next request, which may be a renewal. Ask [`Self::has_room`] first.
    pub(super) fn is_stuck(&self) -> bool {
        !self.is_drained && self.lines.has_begun() && self.is_within_limits() && self.is_at_rest()
    }

    fn is_within_limits(&self) -> bool {
        self.held.is_none()
            && self.order.len() < self.shared.limits.in_flight_max
            && self.output.len() < UNREAD_BYTES_MANY
    }

    /// Whether no request is being carried out, and all responses that are due have been sent.
    fn is_at_rest(&self) -> bool {
        self.calls.is_empty() && self.batch.is_empty() && self.output.len() == 0
    }

    /// Starts a request. `waited` is its deadline, if it was already held back to wait for a leader.
    fn take(&mut self, line: ClientLine, waited: Option<Instant>) {
        let (subject, request, tag) = match &line {
            ClientLine::Lock(Line { request, tag }, ..) => {
                (Echo::Lock(request.subject()), Some(request), *tag)
            }
            ClientLine::Session(request, tag) => (Echo::Session(SessionOp::of(request)), None, *tag),
        };
        if let (ProofWatch::Unwelcomed, Some(Request::Acquire(_))) = (&self.proof, request) {
            return self.refuse_unwelcomed(subject, tag);
        }
        let mut relayed = None;
        if !matches!(request, Some(Request::Hello(_) | Request::Ping))
            && let Some(service) = self.shared.service.get()
        {
            match route_of(service, &line, &self.peer, waited) {
                RequestRoute::Here => {}
                RequestRoute::Relayed(why) => relayed = Some(why),
                RequestRoute::Later(until) => {
                    self.held = Some((line, until));
                    self.changes.get_or_insert_with(|| {
                        let mut changes = service.lead_changes();
                        // The leader may have changed just before this subscription, so check once more.
                        changes.mark_changed();
                        changes
                    });
                    return;
                }
                RequestRoute::Elsewhere(answer) => return self.answer(subject, tag, CallEnd::at(*answer)),
            }
        }
        self.changes = None;
        if let Some(Request::Acquire(acquire)) = request
            && let Some(problem) = self.refusal_of(acquire)
        {
            let Refused { problem, position } = *self.shared.refuse(problem);
            return self.answer(subject, tag, CallEnd::at((problem.into(), position)));
        }
        if let Some(Request::Hello(Hello { token: Some(token), .. })) = request {
            // Start the pending batch first, so that earlier requests run with the credentials that the client had then.
            self.start_batch();
            self.peer.source.credentials =
                self.shared.limits.proof.credentials(Some(token.reveal()), self.stream.identities());
            self.proof = ProofWatch::default();
        }
        self.proof.begin(self.shared, &self.peer.source);
        let mut place = self.order.enter(subject, tag);
        // The metrics would show each check as the release of a lost lease.
        if !request.is_some_and(Request::is_policy_check) {
            place = place.since(self.read_at);
        }
        let shared = self.shared;
        match (shared.service.get(), line) {
            (Some(service), ClientLine::Lock(Line { request, .. }, session, metadata)) => {
                if let Some(why) = relayed {
                    return self.calls.extend(self.batch.relayed.take(
                        (service, &self.peer),
                        why,
                        place,
                        request,
                    ));
                }
                self.ends.of_request(shared, &request);
                self.begin(service, place, request, session, metadata);
            }
            (Some(service), ClientLine::Session(request, _)) => {
                self.begin_about_session(service, place, request);
            }
            (None, ClientLine::Lock(line, ..)) => {
                self.answer_due(place, Some(without_cluster(shared, &line.request)));
            }
            (None, ClientLine::Session(..)) => self.answer_due(place, Some(no_cluster(shared))),
        }
    }

    /// Refuses an acquire that is late, or for whose wait the node has no memory.
    fn refusal_of(&mut self, Acquire { wait, request_id, .. }: &Acquire) -> Option<Problem> {
        if request_id.is_none()
            && let Some(problem) = self.stream.input().and_then(|input| late::refusal(&input.delay()))
        {
            self.was_late = true;
            return Some(problem);
        }
        if *wait == WaitFor::Once {
            return None;
        }
        let why = self.memory.reserve_waiters(self.order.len() + 1).err()?;
        let request_id = request_id.as_ref().map(ToString::to_string);
        Some(Problem { request_id, ..Problem::new(Code::Overloaded, why.to_string()) })
    }

    fn begin_about_session(&mut self, service: &Service, place: AnswerSlot, mut request: SessionRequest) {
        match &mut request {
            SessionRequest::Begin { owner, .. } => {
                owner.get_or_insert_with(|| self.peer.name.clone());
            }
            // Start the pending batch first, so that the end doesn't overtake a release that keeps its resource closed.
            SessionRequest::End(_) => self.start_batch(),
            SessionRequest::Keep(_) | SessionRequest::List(..) | SessionRequest::EndGuarded(_) => {}
        }
        self.calls.push(alone(place, about_session(service.clone(), request, self.peer.source.clone())));
    }

    /// Adds a request to the batch, or starts it alone.
    fn begin(
        &mut self,
        service: &Service,
        place: AnswerSlot,
        request: Request,
        session: Option<SessionProof>,
        metadata: Option<Metadata>,
    ) {
        let trace = self.followed(&request);
        let owner = |given: Option<Owner>| given.unwrap_or_else(|| self.peer.name.clone());
        let expected = || LINES_AT_ONCE.min(1 + self.lines.count());
        let change = match request {
            Request::Acquire(Acquire {
                locks, ttl, wait, request_id, owner: given, lock_delay, job, ..
            }) => {
                let wait = match wait {
                    WaitFor::Once => Wait::Try,
                    WaitFor::UpToMs(ms) => Wait::UpToMs(ms),
                    // The end of its period limits a standby's wait.
                    WaitFor::AsLongAsAllowed if job.is_some() => Wait::UpToMs(Wait::NO_LIMIT_MS),
                    WaitFor::AsLongAsAllowed => service.wait_without_limit(request_id.as_ref()),
                };
                let owner = owner(given);
                Change::Acquire(
                    AcquireArguments { locks, owner, request_id, ttl, wait, lock_delay, metadata, job },
                    None,
                    session,
                )
            }
            Request::Release { key, proof, close_for, cause } => {
                Change::Release(key, ReleaseArguments { proof, close_for, cause }, session)
            }
            Request::Cancel { key, request_id, owner: given } => {
                Change::Cancel(key, Cancelled { owner: owner(given), request_id })
            }
            Request::Transfer(asked) => Change::Transfer(asked),
            Request::Renew { key, lease_id, ttl } => {
                let renewed = Renewed { resource: key, proof: Proof::LeaseId(lease_id), ttl };
                return self.batch.renewals.push(place, renewed, expected);
            }
            Request::Status { key } => return self.batch.statuses.push(place, key, expected),
            Request::Hello(hello) => {
                let (shared, service, from) =
                    (self.shared.clone(), service.clone(), self.peer.source.clone());
                let welcome = async move { Some(hello_from(&shared, &service, &hello, &from).await) };
                return self.calls.push(alone(place, welcome));
            }
            Request::Ping => {
                let pong = pong(self.shared);
                return self.calls.push(alone(place, std::future::ready(Some(pong))));
            }
        };
        let Some(trace) = trace else { return self.batch.changes.push(place, change, expected) };
        // Start the pending batch first, so that changes take effect in the order of their lines.
        self.start_batch();
        let (service, from, ends) = (service.clone(), self.peer.source.clone(), self.wait_ends.clone());
        self.calls.push(alone(place, async move {
            let work =
                async { until_end(&service, Box::pin(service.change(change, &from)).await, &ends).await };
            trace.follow("a request came over the native protocol", work).await
        }));
    }

    /// The trace of a request that changes something, if the request is sampled.
    fn followed(&self, request: &Request) -> Option<Trace> {
        let traces = &self.shared.traces;
        match request {
            Request::Acquire(Acquire { key, .. }) => traces.picked("acquire", key),
            Request::Release { key, .. } => traces.picked("release", key),
            Request::Cancel { key, .. } => traces.picked("cancel", key),
            Request::Transfer(asked) => traces.picked("transfer", &asked.resource),
            Request::Renew { .. } | Request::Status { .. } | Request::Hello(_) | Request::Ping => None,
        }
    }

    /// Starts the current batch.
    fn start_batch(&mut self) {
        if let Some(service) = self.shared.service.get() {
            self.calls.extend(self.batch.begin(service, &self.peer.source).into_iter().flatten());
            self.calls.extend(self.batch.relayed.begin(service, &self.peer.source, self.ends.sender()));
        }
    }

    /// Answers a line that can't be read.
    fn refuse(&mut self, bad: BadLine) {
        let BadLine { subject, tag, why } = bad;
        let end = unreadable(self.shared, &why);
        match subject {
            Some(subject) => self.answer(Echo::Lock(subject), tag, CallEnd::at(end)),
            None => self.queue_answer(None, tag, end),
        }
        if why.ends_connection() {
            self.stop_reading();
        } else if why.breaks_grammar() {
            self.count_bad_line();
        }
    }

    fn count_bad_line(&mut self) {
        self.bad_lines += 1;
        if self.bad_lines == self.shared.limits.bad_lines_max {
            self.shared.measures.bad_lines.count();
        }
        if self.bad_lines >= self.shared.limits.bad_lines_max {
            self.stop_reading();
        }
    }

    /// Refuses an acquire of a client whose hello was refused, and which so wasn't told that the cluster is best effort (may give
    /// a lock two holders). Once its access token is valid, the connection is closed, so that the client reconnects and is told.
    fn refuse_unwelcomed(&mut self, subject: Echo, tag: Option<Tag>) {
        let proven =
            self.shared.service.get().and_then(|service| service.proven_here(&self.peer.source.credentials));
        if proven.is_some() {
            return self.stop_reading();
        }
        let detail = "the hello of this connection was refused: expected an access token that is in force";
        let Refused { problem, position } = *self.shared.refuse(Problem::new(Code::Unauthenticated, detail));
        self.answer(subject, tag, CallEnd::at((problem.into(), position)));
    }
}
