//! Runs one native connection: matches responses to requests by their tags, and notices a silent server.

mod hello;

use super::choice::{Health, LinkId};
use super::cluster_view::ClusterView;
use super::framing::{Lines, TooLong};
use super::link_request::{Late, LinkOutcome, LinkRequest, Reply};
use super::link_status::LinkStatus;
use crate::error::problem_text;
use crate::lease::timing::LATE_ANSWER_WITHIN;
use crate::network::access_secret::AccessSecret;
use crate::network::call_error::CallError;
use crate::protocol::response::{Answered, Decision, is_wrong_cell};
use crate::protocol::wire;
use kunci_api::wire::native::{
    AnnouncedLeader, Answer, CellFields, Outcome, Request, Secret, ServerLine, SessionAnswer, Tag,
};
use kunci_api::wire::{Code, Problem};
use kunci_process::BoxedStream;
use kunci_process::{sleep_until, timeout};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::yield_now;
use tokio::time::Instant;

/// While an answer is missing, a ping is sent after this much silence.
const ASK_AFTER: Duration = Duration::from_secs(1);
/// On an idle connection, a ping is sent after this much silence.
const ASK_IDLE_AFTER: Duration = Duration::from_secs(15);
/// A server that doesn't answer a ping within this time counts as gone. On a slow network the limit is twice the time that its
/// welcome took, if that is longer.
const GONE_AFTER: Duration = Duration::from_millis(1_500);
/// The shorter limit for a ping that is sent because a request has timed out.
const DOUBTED_GONE_AFTER: Duration = Duration::from_millis(100);
/// While only late answers are read, how often to check whether any caller still waits for one.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The most unanswered requests on one connection, which is the protocol's limit.
const UNANSWERED_MAX: usize = 4_096;
/// The most bytes that wait to be written. Further requests have to wait.
const UNWRITTEN_BYTES_MAX: usize = 64 * 1024;
/// The most bytes to read at once.
const READ_BYTES: usize = 16 * 1024;
/// The tag of hellos and pings.
const OWN_TAG: u64 = 0;

#[derive(Debug)]
pub(super) enum ConversationEnd {
    /// The connection broke, for this reason.
    Broken(Arc<str>),
    /// The server is silent. Requests that were sent may still be answered.
    Silent(Arc<str>),
    /// The client is gone, so no more requests can come.
    Unwanted,
}

impl ConversationEnd {
    fn broken(why: impl Into<Arc<str>>) -> Self {
        Self::Broken(why.into())
    }
}

impl From<TooLong> for ConversationEnd {
    fn from(_: TooLong) -> Self {
        Self::broken("an answer longer than the protocol allows; check that the address is a kunci server")
    }
}

pub(super) struct Conversation {
    reader: ReadHalf<BoxedStream>,
    writer: WriteHalf<BoxedStream>,
    lines: Lines,
    unwritten: Vec<u8>,
    unanswered: BTreeMap<u64, Reply>,
    last_tag: u64,
    status: Arc<LinkStatus>,
    cluster_view: Arc<ClusterView>,
    /// The cluster that the welcome named.
    cluster: Option<String>,
    /// The id and address under which announcements are noted; `None` without a welcome, and once only late answers are read.
    link: Option<(LinkId, Arc<str>)>,
    secret: AccessSecret,
    /// The access token that this connection began with.
    shown: Option<Secret>,
    /// False when the node belongs to a priority cluster, which may give a lock two holders, and the client doesn't accept
    /// that.
    carries_acquires: bool,
    /// Set while a ping is unanswered: the time at which the server counts as gone.
    gone_at: Option<Instant>,
    /// Whether `run` has already returned that the server is silent.
    is_silent: bool,
    opened_at: Instant,
    /// Since when at least one request has been unanswered.
    busy_since: Instant,
}

impl Conversation {
    /// Carries requests and answers until the connection ends or falls silent. Then every caller without an answer
    /// is notified. A silent connection may go on.
    pub(super) async fn run(
        &mut self,
        first: Option<LinkRequest>,
        orders: &mut mpsc::Receiver<LinkRequest>,
    ) -> ConversationEnd {
        if let Some(order) = first {
            self.take(order);
        }
        let end = self.talk(orders).await;
        match &end {
            ConversationEnd::Unwanted => {}
            ConversationEnd::Silent(why) => self.report_no_answer_yet(why),
            ConversationEnd::Broken(why) => {
                for reply in std::mem::take(&mut self.unanswered).into_values() {
                    // A caller that has stopped waiting needs no answer.
                    let _ = reply.send(LinkOutcome::Failed(CallError::NoAnswer(why.clone())));
                }
            }
        }
        end
    }

    /// Tells callers that no answer has come yet, so that they ask other nodes too.
    fn report_no_answer_yet(&mut self, why: &Arc<str>) {
        for (tag, reply) in std::mem::take(&mut self.unanswered) {
            let (later, late) = oneshot::channel();
            if reply.send(LinkOutcome::NotYet { why: why.clone(), late: Late(late) }).is_ok() {
                self.unanswered.insert(tag, later);
            }
        }
    }

    /// Takes no more requests, and forwards late answers, so that a slow network doesn't cost a lock that the
    /// server has renewed.
    pub(super) fn await_late_answers(mut self, why: &Arc<str>) {
        self.report_no_answer_yet(why);
        self.link = None;
        let listening = async move {
            loop {
                self.unanswered.retain(|_, reply| !reply.is_closed());
                if self.unanswered.is_empty() {
                    return;
                }
                match timeout(LOOK_EVERY, self.reader.read_buf(self.lines.buffer())).await {
                    Ok(Ok(0) | Err(_)) => return,
                    Ok(Ok(_)) if self.deliver_answers().is_err() => return,
                    Ok(Ok(_)) | Err(_) => {}
                }
            }
        };
        kunci_process::spawn(timeout(LATE_ANSWER_WITHIN, listening));
    }

    async fn talk(&mut self, orders: &mut mpsc::Receiver<LinkRequest>) -> ConversationEnd {
        let mut doubts = self.status.doubts();
        let mut silence = pin!(sleep_until(self.silent_at()));
        loop {
            self.lines.buffer().reserve(READ_BYTES);
            let silent_at = self.silent_at();
            // The timer is set again when it rings too early, because setting it for each answer would cost more.
            if silent_at < silence.deadline() || silence.is_elapsed() {
                silence.as_mut().reset(silent_at);
            }
            let has_room = self.has_room();
            tokio::select! {
                biased;
                read = self.reader.read_buf(self.lines.buffer()) => match read {
                    Ok(0) => return ConversationEnd::broken("closed by the server"),
                    Ok(_) => {
                        self.mark_heard();
                        if let Err(end) = self.deliver_answers() { return end }
                    }
                    Err(error) => return ConversationEnd::broken(error.to_string()),
                },
                written = self.writer.write(&self.unwritten), if !self.unwritten.is_empty() => match written {
                    Ok(0) => return ConversationEnd::broken("closed by the server"),
                    Ok(count) => drop(self.unwritten.drain(..count)),
                    Err(error) => return ConversationEnd::broken(error.to_string()),
                },
                order = orders.recv(), if has_room => match order {
                    None => return ConversationEnd::Unwanted,
                    Some(order) => {
                        // Answers wake many callers at once, and their next requests go out in one write.
                        yield_now().await;
                        self.take_with(order, orders);
                    }
                },
                () = silence.as_mut() => if let Some(end) = self.handle_silence() { return end },
                sent_at = doubted(&mut doubts) => if self.confirm_silence_since(sent_at) {
                    self.ping(DOUBTED_GONE_AFTER);
                },
            }
        }
    }

    fn has_room(&self) -> bool {
        self.unwritten.len() < UNWRITTEN_BYTES_MAX && self.unanswered.len() < UNANSWERED_MAX
    }

    /// Also takes the other requests that wait, so that all go out in one write.
    fn take_with(&mut self, order: LinkRequest, orders: &mut mpsc::Receiver<LinkRequest>) {
        self.take(order);
        while self.has_room()
            && let Ok(order) = orders.try_recv()
        {
            self.take(order);
        }
    }

    fn take(&mut self, order: LinkRequest) {
        // A request whose caller has gone isn't sent. This keeps a renewal from following the release of its lease.
        if order.reply.is_closed() || order.claim.as_ref().is_some_and(|claim| !claim.take()) {
            return;
        }
        if self.unanswered.is_empty() {
            self.busy_since = kunci_process::now();
        }
        let LinkRequest { request, reply, .. } = order;
        if !self.carries_acquires && request.needs_quorum() {
            let refused = Answered::Decided(Decision::Refused(Box::new(Problem::best_effort())));
            return LinkRequest::answer(reply, LinkOutcome::Answered(refused));
        }
        let Some(line) = request.into_line(self.last_tag + 1) else {
            let why = "only HTTP can carry this".into();
            return LinkRequest::answer(reply, LinkOutcome::Failed(CallError::NotSent(why)));
        };
        self.last_tag += 1;
        line.write(&mut self.unwritten);
        self.unanswered.insert(self.last_tag, reply);
    }

    fn mark_heard(&mut self) {
        self.status.mark_heard();
        if self.gone_at.take().is_some() {
            self.status.set(Health::Up);
        }
    }

    fn deliver_answers(&mut self) -> Result<(), ConversationEnd> {
        let Self { lines, unanswered, cluster_view, cluster, link, secret, shown, .. } = self;
        lines.take_all(|line| {
            let (tag, answered) = match wire::read(line).map_err(ConversationEnd::broken)? {
                Some(ServerLine::Members(members, _)) => {
                    cluster_view.record_members(cluster.as_deref(), members);
                    if let (Some((id, address)), Some(leader)) = (&link, AnnouncedLeader::parse(line)) {
                        cluster_view.record_announcement(*id, address, leader);
                    }
                    return Ok(());
                }
                Some(ServerLine::Lock(Answer { outcome: Outcome::Ended(ended), tag: None, .. }, _)) => {
                    cluster_view.report_end(wire::ended(&ended));
                    return Ok(());
                }
                Some(ServerLine::Lock(answer, session)) => {
                    (answer.tag, Answered::of(answer.outcome, session))
                }
                Some(ServerLine::OfCell(
                    Answer { outcome: Outcome::Refused(problem), tag, .. },
                    CellFields::Owner(owner),
                )) if is_wrong_cell(&problem) => {
                    cluster_view.mark_as_cell();
                    (tag, Answered::Decided(Decision::Redirected(problem, owner)))
                }
                Some(ServerLine::OfCell(answer, _)) => (answer.tag, Answered::of(answer.outcome, None)),
                Some(ServerLine::Session(SessionAnswer { outcome, tag, .. })) => match outcome {
                    Ok(body) => (tag, Answered::Decided(Decision::Session(Box::new(body)))),
                    Err(outcome) => (tag, Answered::of(outcome, None)),
                },
                // A kind of line that this client doesn't know.
                _ => return Ok(()),
            };
            match (tag.map(Tag::get), answered) {
                // Nothing was applied, and a new connection sends the newer access token.
                (_, Answered::Decided(Decision::Refused(problem)))
                    if problem.code == Code::Unauthenticated
                        && secret.reload_after_refusal(shown.as_ref()) =>
                {
                    return Err(ConversationEnd::broken("its access token was replaced"));
                }
                (Some(OWN_TAG), _) => {}
                (Some(tag), answered) => {
                    if let Some(reply) = unanswered.remove(&tag) {
                        let _ = reply.send(LinkOutcome::Answered(answered));
                    }
                }
                // An error response without a tag is about the whole connection, which is closed then.
                (None, Answered::Decided(Decision::Refused(problem))) => {
                    return Err(ConversationEnd::broken(problem_text(&problem)));
                }
                (None, _) => {}
            }
            Ok(())
        })
    }

    /// When to act if the server stays silent: send a ping, or count the server as gone if a ping is already unanswered.
    fn silent_at(&self) -> Instant {
        let is_idle = self.unanswered.is_empty() && self.unwritten.is_empty();
        match self.gone_at {
            _ if self.is_silent => kunci_process::now() + LATE_ANSWER_WITHIN,
            Some(gone_at) => gone_at,
            None if is_idle => self.status.heard() + ASK_IDLE_AFTER,
            None => self.status.heard().max(self.busy_since) + ASK_AFTER,
        }
    }

    fn handle_silence(&mut self) -> Option<ConversationEnd> {
        if kunci_process::now() < self.silent_at() {
            return None;
        }
        if self.gone_at.is_some() {
            self.is_silent = true;
            return Some(ConversationEnd::Silent("the server accepts and doesn't answer".into()));
        }
        self.ping(GONE_AFTER);
        None
    }

    /// Sends a ping. The server has to answer something within this time.
    fn ping(&mut self, within: Duration) {
        if self.gone_at.is_none() {
            wire::write(Request::Ping, OWN_TAG, &mut self.unwritten);
        }
        let gone_at = kunci_process::now() + within.max(self.status.answers_within());
        self.gone_at = Some(self.gone_at.map_or(gone_at, |before| before.min(gone_at)));
    }

    /// Whether this connection was already open at `sent_at`, and nothing was heard since. If not, marks it as up again.
    fn confirm_silence_since(&self, sent_at: Instant) -> bool {
        let is_mute = sent_at >= self.opened_at && self.status.heard() <= sent_at;
        if !is_mute {
            self.status.set(Health::Up);
        }
        is_mute
    }
}

/// Waits until a request has timed out while the server was silent, and returns when that request was sent.
async fn doubted(doubts: &mut watch::Receiver<Option<Instant>>) -> Instant {
    while doubts.changed().await.is_ok() {
        if let Some(sent_at) = *doubts.borrow_and_update() {
            return sent_at;
        }
    }
    // All handles are gone, so no request can time out any more.
    std::future::pending().await
}
