//! A small HTTP client with retries, whose every call is recorded.
//!
//! It keeps one connection to each node, uses them in turn, and skips a failed node for a while.

mod connection;

use crate::clock::now_us;
use connection::Connection;
use kunci_oracle::{History, Operation, ParsedAnswer, RecordedAnswer, RecordedCall, RecordedOutcome};
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A node that failed isn't asked again for so long, unless all others failed too.
const LEFT_OUT_US: u64 = 1_000_000;
/// An answer takes at most so much longer than the call asks to wait.
const ANSWER_WITHIN: Duration = Duration::from_millis(2_500);

/// One client: one call at a time.
pub(crate) struct Caller {
    name: u64,
    nodes: Vec<Node>,
    next: usize,
    history: History,
    within: Duration,
}

struct Node {
    address: SocketAddr,
    connection: Option<Connection>,
    left_out_until_us: u64,
}

impl Caller {
    /// A client of these nodes. Different clients send their first call to different nodes.
    pub(crate) fn new(name: u64, addresses: &[SocketAddr], history: &History) -> Self {
        let node = |address: &SocketAddr| Node { address: *address, connection: None, left_out_until_us: 0 };
        Self {
            name,
            nodes: addresses.iter().map(node).collect(),
            next: usize::try_from(name).unwrap_or_default() % addresses.len(),
            history: history.clone(),
            within: ANSWER_WITHIN,
        }
    }

    /// Sets the timeout for a node that doesn't answer.
    pub(crate) fn with_timeout(mut self, within: Duration) -> Self {
        self.within = within;
        self
    }

    /// Makes one call that isn't recorded in any history.
    pub(crate) async fn ask(
        address: SocketAddr,
        method: &str,
        path: &str,
        body: Option<&Value>,
    ) -> Option<(u16, Value)> {
        let asked = async {
            let mut connection = Connection::open(address).await.ok()?;
            connection.ask(method, path, body).await.ok()
        };
        // Changes of the members and hand-overs may take a while.
        let answer = timeout(Duration::from_secs(8), asked).await.ok()??;
        Some((answer.status, answer.body))
    }

    /// Makes one call to the node with this number, counted from 1.
    pub(crate) async fn at(&mut self, node: usize, op: &Operation) -> RecordedOutcome {
        self.next = node - 1;
        self.once(op).await
    }

    /// Asks the next node once.
    pub(crate) async fn once(&mut self, op: &Operation) -> RecordedOutcome {
        let wait_ms = if let Operation::Acquire { wait_ms, .. } = op { *wait_ms } else { 0 };
        self.once_within(op, self.within + Duration::from_millis(wait_ms)).await
    }

    /// Asks the next node once, and closes the connection when there is no answer in time.
    pub(crate) async fn once_within(&mut self, op: &Operation, within: Duration) -> RecordedOutcome {
        let node = self.next;
        let began_us = now_us();
        let outcome = timeout(within, self.nodes[node].ask(op)).await;
        let outcome =
            outcome.unwrap_or_else(|_| RecordedOutcome::Unknown(format!("no answer in {within:?}")));
        self.history.add(RecordedCall {
            number: 0,
            client: self.name,
            node: node + 1,
            began_us,
            ended_us: now_us(),
            op: op.clone(),
            outcome: outcome.clone(),
        });
        match &outcome {
            RecordedOutcome::Answer(answer) if answer.status < 500 => {}
            // After a 5xx response the connection is kept, but the node is skipped for a while.
            RecordedOutcome::Answer(_) => self.leave_out(node),
            RecordedOutcome::NotSent(_) | RecordedOutcome::Unknown(_) => {
                self.nodes[node].connection = None;
                self.leave_out(node);
            }
        }
        outcome
    }

    /// Retries with the same request id, at the next node each time, until the answer is final or `tries` attempts are used up.
    pub(crate) async fn settle(
        &mut self,
        op: &Operation,
        tries: u32,
    ) -> Option<(ParsedAnswer, RecordedAnswer)> {
        let wait_ms = if let Operation::Acquire { wait_ms, .. } = op { *wait_ms } else { 0 };
        self.settle_within(op, tries, self.within + Duration::from_millis(wait_ms)).await
    }

    /// The same, with this timeout for each node.
    pub(crate) async fn settle_within(
        &mut self,
        op: &Operation,
        tries: u32,
        within: Duration,
    ) -> Option<(ParsedAnswer, RecordedAnswer)> {
        for turn in 0..tries {
            if let RecordedOutcome::Answer(answer) = self.once_within(op, within).await
                && let Ok(parsed) = ParsedAnswer::read(op, &answer)
                && is_final(&parsed)
            {
                return Some((parsed, answer));
            }
            sleep(Duration::from_millis(u64::from(20 + 15 * turn.min(10)))).await;
        }
        None
    }

    fn leave_out(&mut self, node: usize) {
        self.nodes[node].left_out_until_us = now_us() + LEFT_OUT_US;
        self.turn();
    }

    /// Moves to the next node that isn't being skipped. If all are, takes the one whose skip time ends first.
    pub(crate) fn turn(&mut self) {
        let (count, now) = (self.nodes.len(), now_us());
        let in_turn = (1..=count).map(|step| (self.next + step) % count);
        let mut in_turn: Vec<usize> = in_turn.collect();
        in_turn.sort_by_key(|node| {
            let until = self.nodes[*node].left_out_until_us;
            if until <= now { 0 } else { until }
        });
        self.next = in_turn[0];
    }
}

/// Whether a retry would give the same result.
fn is_final(parsed: &ParsedAnswer) -> bool {
    match parsed {
        ParsedAnswer::Queued { .. } => false,
        ParsedAnswer::Refused(refused) => {
            parsed.is_decided() && refused.code != "superseded" && refused.code != "over_limit"
        }
        _ => true,
    }
}

impl Node {
    async fn ask(&mut self, op: &Operation) -> RecordedOutcome {
        let (method, path, body) = op.as_http();
        let mut connection = match self.connection.take() {
            Some(open) if open.is_open() => open,
            _ => match Connection::open(self.address).await {
                Ok(fresh) => fresh,
                Err(error) => return RecordedOutcome::NotSent(error.to_string()),
            },
        };
        match connection.ask(method, &path, body.as_ref()).await {
            Ok(answer) => {
                self.connection = Some(connection);
                RecordedOutcome::Answer(answer)
            }
            Err(error) => RecordedOutcome::Unknown(error),
        }
    }
}
