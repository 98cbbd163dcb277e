//! Relays the lines of one native connection between its client and the node, subject to the injected faults.
//!
//! Lines aren't changed. A line that can't be parsed goes to the node, which answers it.

mod open_requests;

use crate::answers::{AnswerFault, LockOp, refusal};
use crate::journal::NotedRequest;
use crate::locked;
use crate::proxy::FaultProxy;
use kunci_api::wire::native::{
    Answer, At, BadLine, ClientLine, GRANT_LINE_BYTES_MAX, Op, Request, ServerLine, SessionAnswer, SessionOp,
};
use kunci_api::wire::{Code, Problem, SessionRequest};
use open_requests::{Asked, Echo, OpenRequests};
use std::io;
use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};

/// How long a client may keep sending after the last response. Closing with unread input would lose that response.
const LAST_BYTES_WITHIN: Duration = Duration::from_secs(1);
/// How long a write to a client that reads nothing may take, as at a node.
const WRITE_WITHIN: Duration = Duration::from_secs(10);

/// What the two directions of a connection share.
struct LineRelay<'a> {
    proxy: &'a FaultProxy,
    open: Mutex<OpenRequests>,
    /// Notified when the proxy itself has refused a request, so that this answer is sent to the client.
    refused: Notify,
}

/// Serves a connection to its end.
pub(crate) async fn serve(
    from_client: impl AsyncRead + Unpin,
    to_client: OwnedWriteHalf,
    proxy: &FaultProxy,
) -> io::Result<()> {
    let (from_node, mut to_node) = proxy.connect().await?.into_split();
    let relay = LineRelay { proxy, open: Mutex::default(), refused: Notify::new() };
    // The node closes a connection that begins with silence, and a fault may hold back the client's first line. So the proxy
    // sends a ping of its own first.
    locked(&relay.open).add((Asked::Lock(Request::Ping.subject()), None), NotedRequest::OF_PROXY)?;
    to_node.write_all(b"P\n").await?;

    let mut requests = pin!(relay.pass_requests(from_client, to_node));
    let mut answers = pin!(relay.pass_answers(from_node, to_client));
    tokio::select! {
        // A client may close its own side and go on reading.
        ended = &mut requests => {
            ended?;
            answers.await
        }
        ended = &mut answers => {
            ended?;
            timeout(LAST_BYTES_WITHIN, requests).await?
        }
    }
}

impl LineRelay<'_> {
    async fn pass_requests(
        &self,
        client: impl AsyncRead + Unpin,
        mut node: OwnedWriteHalf,
    ) -> io::Result<()> {
        let (mut client, mut bytes) = (BufReader::new(client), Vec::new());
        let mut begins_line = true;
        loop {
            bytes.clear();
            let read = read_line(&mut client, &mut bytes).await;
            // While a test has silenced the network, the node doesn't learn of the connection's end either.
            self.proxy.links.bytes_pass().await;
            if read? == 0 {
                return Ok(());
            }
            let is_for_node = match bytes.strip_suffix(b"\n") {
                Some(line) if begins_line => self.take_request(line).await?,
                _ => true,
            };
            begins_line = bytes.ends_with(b"\n");
            if is_for_node {
                node.write_all(&bytes).await?;
            }
        }
    }

    /// Notes a line of the client, and says whether the node is to get it.
    async fn take_request(&self, bytes: &[u8]) -> io::Result<bool> {
        let line = match ClientLine::parse(bytes) {
            Ok(line) => line,
            Err(BadLine { subject: None, .. }) => return Ok(true),
            // The bad line counts as an open request, so that the node's error for it isn't taken for the answer to the next
            // one.
            Err(BadLine { subject: Some(subject), tag, .. }) => {
                return locked(&self.open)
                    .add((Asked::Lock(subject), tag), NotedRequest::default())
                    .map(|()| true);
            }
        };
        let (echo, noted) = self.note(&line, bytes).await;
        let Some(AnswerFault::Refuse(code)) = noted.fault else {
            return locked(&self.open).add(echo, noted).map(|()| true);
        };
        let answer = self.refusal(&line, code);
        locked(&self.proxy.journal).answer(&noted, &answer);
        locked(&self.open).add_answered(echo, answer)?;
        self.refused.notify_one();
        Ok(false)
    }

    /// Waits until a request may pass. Returns what its response will repeat, and its fault and journal entries.
    async fn note(&self, line: &ClientLine, bytes: &[u8]) -> (Echo, NotedRequest) {
        match line {
            ClientLine::Lock(line, ..) => {
                let subject = line.request.subject();
                let resources = match &line.request {
                    Request::Acquire(acquire) => acquire.locks.resources(),
                    _ => subject.key.as_slice(),
                };
                let noted = match lock_op(subject.op).filter(|_| !line.request.is_policy_check()) {
                    Some(op) => self.proxy.note(op, resources, bytes).await,
                    None => NotedRequest::default(),
                };
                ((Asked::Lock(subject), line.tag), noted)
            }
            ClientLine::Session(request, tag) => {
                let noted = if let SessionRequest::Keep(_) = request {
                    self.proxy.note(LockOp::Renew, &[], bytes).await
                } else {
                    // A begin starts a session's time, so it must not overtake a move of the clock.
                    self.proxy.links.requests_pass().await;
                    NotedRequest::default()
                };
                ((Asked::Session(SessionOp::of(request)), *tag), noted)
            }
        }
    }

    fn refusal(&self, line: &ClientLine, code: Code) -> Vec<u8> {
        let position = self.proxy.service.position();
        let at = At { index: position.index.get(), place: position.place };
        let answer = match line {
            ClientLine::Lock(line, ..) => {
                let request_id = match &line.request {
                    Request::Acquire(acquire) => acquire.request_id.clone().map(String::from),
                    Request::Transfer(transfer) => transfer.request_id.clone().map(String::from),
                    _ => None,
                };
                let outcome = Problem { request_id, ..refusal(code) }.into();
                ServerLine::Lock(
                    Answer { subject: Some(line.request.subject()), outcome, at, tag: line.tag },
                    None,
                )
            }
            ClientLine::Session(request, tag) => {
                let (op, outcome) = (SessionOp::of(request), Err(refusal(code).into()));
                ServerLine::Session(SessionAnswer { op, outcome, at, tag: *tag })
            }
        };
        let mut bytes = Vec::new();
        answer.write(&mut bytes);
        bytes
    }

    async fn pass_answers(&self, node: OwnedReadHalf, mut client: OwnedWriteHalf) -> io::Result<()> {
        let (mut node, mut line) = (BufReader::new(node), Vec::new());
        let mut is_node_open = true;
        loop {
            let due = locked(&self.open).next_due();
            if !is_node_open && due.is_none() {
                return Ok(());
            }
            let mut unasked = None;
            tokio::select! {
                read = read_line(&mut node, &mut line), if is_node_open => {
                    is_node_open = read.is_ok_and(|count| count > 0);
                    unasked = self.take_answer(std::mem::take(&mut line));
                }
                () = self.refused.notified() => {}
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
            self.proxy.links.bytes_pass().await;
            let mut bytes = locked(&self.open).take_due();
            bytes.extend(unasked.into_iter().flatten());
            timeout(WRITE_WITHIN, client.write_all(&bytes)).await??;
        }
    }

    /// Matches a line from the node to its open request. Returns the line if it answers no request, as when a lease has ended.
    fn take_answer(&self, line: Vec<u8>) -> Option<Vec<u8>> {
        let echo = match ServerLine::parse(line.trim_ascii_end()) {
            Ok(ServerLine::Lock(Answer { subject: Some(subject), tag, .. }, _)) => {
                (Asked::Lock(subject), tag)
            }
            Ok(ServerLine::Session(SessionAnswer { op, tag, .. })) => (Asked::Session(op), tag),
            _ => return Some(line),
        };
        if let Some(noted) = locked(&self.open).answer(echo, &line) {
            locked(&self.proxy.journal).answer(&noted, &line);
            return None;
        }
        Some(line)
    }
}

/// Appends the rest of a line with its end, or the next part of a line that is too long. Safe to drop while it waits.
async fn read_line(from: &mut (impl AsyncBufRead + Unpin), line: &mut Vec<u8>) -> io::Result<usize> {
    from.take((GRANT_LINE_BYTES_MAX + "\r\n".len()) as u64).read_until(b'\n', line).await
}

fn lock_op(op: Op) -> Option<LockOp> {
    match op {
        Op::Acquire => Some(LockOp::Acquire),
        Op::Renew => Some(LockOp::Renew),
        Op::Release => Some(LockOp::Release),
        Op::Cancel => Some(LockOp::Cancel),
        Op::Transfer => Some(LockOp::Transfer),
        Op::Status => Some(LockOp::Status),
        Op::Hello | Op::Ping => None,
    }
}
