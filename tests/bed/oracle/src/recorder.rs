//! An HTTP client that records each of its calls.
//!
//! A call is recorded even if its client dies in the middle of it. The client keeps one connection to each node, uses them in
//! turn, and leaves a broken one out for a while.

mod cluster;
mod connection;

pub use cluster::TestedCluster;

use crate::history::{History, Operation, ParsedAnswer, RecordedAnswer, RecordedCall, RecordedOutcome};
use connection::{HttpConnection, HttpRequest};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a failed node is left out, unless all others have failed too.
const LEFT_OUT_US: u64 = 1_000_000;
/// How long an answer may take beyond the wait in the queue.
pub const ANSWER_WITHIN: Duration = Duration::from_millis(2_500);

/// One client: one call at a time.
pub struct RecordingClient<C: TestedCluster> {
    cluster: Arc<C>,
    number: u64,
    answer_within: Duration,
    history: History,
    connections: BTreeMap<C::Node, HttpConnection>,
    left_out_until_us: BTreeMap<C::Node, u64>,
    at: C::Node,
}

/// A call that is under way. It is recorded whatever its outcome is.
struct OpenCall<C: TestedCluster> {
    cluster: Arc<C>,
    history: History,
    call: Option<RecordedCall>,
}

impl<C: TestedCluster> OpenCall<C> {
    fn end(mut self, outcome: RecordedOutcome) {
        if let Some(call) = self.call.take() {
            self.write(RecordedCall { outcome, ..call });
        }
    }

    fn write(&self, call: RecordedCall) {
        self.cluster.count_call(&call);
        self.history.add(RecordedCall { ended_us: self.cluster.now_us(), ..call });
    }
}

impl<C: TestedCluster> Drop for OpenCall<C> {
    fn drop(&mut self) {
        if let Some(call) = self.call.take() {
            self.write(call);
        }
    }
}

impl<C: TestedCluster> RecordingClient<C> {
    /// A client that has this number in the history. Clients begin at different nodes.
    pub fn new(cluster: C, number: u64, history: &History) -> Self {
        let nodes = cluster.nodes();
        let at = usize::try_from(number).unwrap_or(0) % nodes.len().max(1);
        Self {
            cluster: Arc::new(cluster),
            number,
            answer_within: ANSWER_WITHIN,
            history: history.clone(),
            connections: BTreeMap::new(),
            left_out_until_us: BTreeMap::new(),
            at: nodes.into_iter().nth(at).unwrap_or_default(),
        }
    }

    /// Replaces [`ANSWER_WITHIN`] for this client.
    pub fn with_timeout(self, answer_within: Duration) -> Self {
        Self { answer_within, ..self }
    }

    fn open(&self, op: &Operation) -> OpenCall<C> {
        let call = RecordedCall {
            number: 0,
            client: self.number,
            node: C::number(&self.at),
            began_us: self.cluster.now_us(),
            ended_us: 0,
            op: op.clone(),
            outcome: RecordedOutcome::Unknown("its client died".to_owned()),
        };
        OpenCall { cluster: self.cluster.clone(), history: self.history.clone(), call: Some(call) }
    }

    /// Turns to this node, and asks it once.
    pub async fn at(&mut self, node: C::Node, op: &Operation) -> RecordedOutcome {
        self.at = node;
        self.once(op).await
    }

    /// Asks the next node once, and closes the connection when there is no answer in time.
    pub async fn once(&mut self, op: &Operation) -> RecordedOutcome {
        self.once_within(op, self.answer_within + waits(op)).await
    }

    /// The same, with this time limit.
    pub async fn once_within(&mut self, op: &Operation, within: Duration) -> RecordedOutcome {
        let open = self.open(op);
        let (method, path, body) = op.as_http();
        let outcome = self.ask_within(&HttpRequest { method, path, body }, within).await;
        open.end(outcome.clone());
        outcome
    }

    /// Renews several leases with one call. Each is a call of its own in the history.
    pub async fn renew_all(&mut self, leases: &[(String, String)]) -> RecordedOutcome {
        let ops = leases
            .iter()
            .map(|(resource, lease)| Operation::Renew { resource: resource.clone(), lease: lease.clone() });
        let open: Vec<_> = ops.map(|op| self.open(&op)).collect();
        let each = leases.iter().map(|(resource, lease)| json!({ "resource": resource, "leaseId": lease }));
        let body = json!({ "leases": each.collect::<Vec<_>>() });
        let asked = HttpRequest { method: "POST", path: "/leases/renew".to_owned(), body: Some(body) };
        let outcome = self.ask_within(&asked, self.answer_within).await;
        for (index, open) in open.into_iter().enumerate() {
            open.end(one_of_many(&outcome, index));
        }
        outcome
    }

    async fn ask_within(&mut self, asked: &HttpRequest, within: Duration) -> RecordedOutcome {
        let outcome = kunci_process::timeout(within, self.ask(asked)).await;
        let outcome =
            outcome.unwrap_or_else(|_| RecordedOutcome::Unknown(format!("no answer in {within:?}")));
        match &outcome {
            RecordedOutcome::Answer(answer) if answer.status < 500 => {}
            // The node can't serve now. Skip it for a while, but keep the connection, which works.
            RecordedOutcome::Answer(_) => self.leave_out(),
            RecordedOutcome::NotSent(_) | RecordedOutcome::Unknown(_) => {
                self.connections.remove(&self.at);
                self.leave_out();
            }
        }
        outcome
    }

    async fn ask(&mut self, asked: &HttpRequest) -> RecordedOutcome {
        let mut connection = match self.connections.remove(&self.at) {
            Some(open) if open.is_open() => open,
            _ => match HttpConnection::open(&*self.cluster, &self.at).await {
                Ok(fresh) => fresh,
                Err(error) => return RecordedOutcome::NotSent(error.to_string()),
            },
        };
        match connection.ask(&*self.cluster, asked).await {
            Ok(answer) => {
                self.connections.insert(self.at.clone(), connection);
                RecordedOutcome::Answer(answer)
            }
            Err(error) => RecordedOutcome::Unknown(error),
        }
    }

    /// Repeats a call until its answer is final, at most `tries` times, with the same request id and at the next node each time.
    pub async fn settle(&mut self, op: &Operation, tries: u32) -> Option<(ParsedAnswer, RecordedAnswer)> {
        self.settle_within(op, tries, self.answer_within + waits(op)).await
    }

    /// The same, with a time limit for each node.
    pub async fn settle_within(
        &mut self,
        op: &Operation,
        tries: u32,
        within: Duration,
    ) -> Option<(ParsedAnswer, RecordedAnswer)> {
        for turn in 0..tries {
            if let RecordedOutcome::Answer(answer) = self.once_within(op, within).await
                && let Ok(parsed) = ParsedAnswer::read(op, &answer)
                && (is_final(&parsed) || self.cluster.gives_up(&answer, turn))
            {
                return Some((parsed, answer));
            }
            kunci_process::sleep(C::pause_after(turn)).await;
        }
        None
    }

    fn leave_out(&mut self) {
        self.left_out_until_us.insert(self.at.clone(), self.cluster.now_us() + LEFT_OUT_US);
        self.turn();
    }

    /// Goes on to the next node that isn't left out, or else the one that comes back first.
    pub fn turn(&mut self) {
        let now = self.cluster.now_us();
        let mut in_turn = self.cluster.nodes();
        let first = in_turn.iter().position(|node| *node > self.at).unwrap_or(0);
        in_turn.rotate_left(first);
        in_turn.sort_by_key(|node| {
            self.left_out_until_us.get(node).copied().filter(|until| *until > now).unwrap_or(0)
        });
        if let Some(next) = in_turn.into_iter().next() {
            self.at = next;
        }
    }
}

/// Makes one call on a connection of its own, without a time limit for its answer. No history has it.
pub async fn call_unrecorded<C: TestedCluster>(
    cluster: &C,
    node: &C::Node,
    method: &'static str,
    path: &str,
    body: Option<&Value>,
) -> Option<RecordedAnswer> {
    let asked = HttpRequest { method, path: path.to_owned(), body: body.cloned() };
    HttpConnection::open(cluster, node).await.ok()?.ask(cluster, &asked).await.ok()
}

fn waits(op: &Operation) -> Duration {
    if let Operation::Acquire { wait_ms, .. } = op { Duration::from_millis(*wait_ms) } else { Duration::ZERO }
}

/// Whether a repeated call would get the same answer.
fn is_final(parsed: &ParsedAnswer) -> bool {
    match parsed {
        ParsedAnswer::Queued { .. } => false,
        ParsedAnswer::Refused(refused) => {
            parsed.is_decided() && refused.code != "superseded" && refused.code != "over_limit"
        }
        _ => true,
    }
}

/// The answer about one lease of a batch, in the form of a single call's answer.
fn one_of_many(outcome: &RecordedOutcome, index: usize) -> RecordedOutcome {
    let RecordedOutcome::Answer(answer) = outcome else { return outcome.clone() };
    if answer.status != 200 {
        return outcome.clone();
    }
    let one = answer.body["results"].get(index).cloned().unwrap_or(Value::Null);
    let is_renewed = one["renewed"] == true;
    let mut body = if is_renewed { one } else { one["problem"].clone() };
    if body.get("revision").is_none() {
        body["revision"] = answer.body["revision"].clone();
    }
    let status = if is_renewed { 200 } else { 409 };
    RecordedOutcome::Answer(RecordedAnswer { status, body, ..answer.clone() })
}
