//! An HTTP client that records each of its calls.
//!
//! A call is recorded even if its client dies in the middle of it. The client keeps one connection to each node, uses them in
//! turn, and leaves a broken one out for a while.

use super::access;
use super::connection::{HttpConnection, HttpRequest};
use crate::http::CallFrom;
use crate::network::HostNetwork;
use crate::report::RarePath;
use crate::simulation::Simulation;
use kunci_api::{REASON_CROSS_CELL, REASON_MOVING};
use kunci_oracle::{History, Operation, ParsedAnswer, RecordedAnswer, RecordedCall, RecordedOutcome};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a failed node is left out, unless all others have failed too.
const LEFT_OUT_US: u64 = 1_000_000;
/// How long an answer may take beyond the wait in the queue.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_millis(2_500);

/// One client: one call at a time.
pub(super) struct RecordingClient {
    sim: Simulation,
    number: u64,
    host: HostNetwork,
    token: Option<String>,
    history: History,
    connections: BTreeMap<String, HttpConnection>,
    left_out_until_us: BTreeMap<String, u64>,
    at: String,
}

/// A call that is under way. It is recorded whatever its outcome is.
struct OpenCall {
    sim: Simulation,
    history: History,
    call: Option<RecordedCall>,
}

impl OpenCall {
    fn end(mut self, outcome: RecordedOutcome) {
        if let Some(call) = self.call.take() {
            self.write(RecordedCall { outcome, ..call });
        }
    }

    fn write(&self, call: RecordedCall) {
        let mut counts = self.sim.counts();
        counts.operations += 1;
        if let Some(answer) = call.answer() {
            counts.add_path(RarePath::LimitReached, u64::from(answer.code() == Some("over_limit")));
            counts.add_path(RarePath::HoldOver, u64::from(answer.status == 202));
        }
        drop(counts);
        self.history.add(RecordedCall { ended_us: now_us(&self.sim), ..call });
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        if let Some(call) = self.call.take() {
            self.write(call);
        }
    }
}

/// The simulation's time, which is the clock of every history.
pub(crate) fn now_us(sim: &Simulation) -> u64 {
    u64::try_from(sim.began().elapsed().as_micros()).unwrap_or(u64::MAX)
}

impl RecordingClient {
    /// A client of all current nodes. Clients begin at different ones.
    pub(super) fn new(sim: &Simulation, number: u64, host: HostNetwork, history: &History) -> Self {
        let names = sim.announced_names();
        let at = usize::try_from(number).unwrap_or(0) % names.len().max(1);
        Self {
            sim: sim.clone(),
            number,
            host,
            token: access::token(sim),
            history: history.clone(),
            connections: BTreeMap::new(),
            left_out_until_us: BTreeMap::new(),
            at: names.into_iter().nth(at).unwrap_or_default(),
        }
    }

    fn open(&self, op: &Operation) -> OpenCall {
        let call = RecordedCall {
            number: 0,
            client: self.number,
            node: self.at.get(1..).and_then(|number| number.parse().ok()).unwrap_or(0),
            began_us: now_us(&self.sim),
            ended_us: 0,
            op: op.clone(),
            outcome: RecordedOutcome::Unknown("its client died".to_owned()),
        };
        OpenCall { sim: self.sim.clone(), history: self.history.clone(), call: Some(call) }
    }

    /// Asks the next node once, and closes the connection when there is no answer in time.
    pub(super) async fn once_within(&mut self, op: &Operation, within: Duration) -> RecordedOutcome {
        let open = self.open(op);
        let (method, path, body) = op.as_http();
        let outcome = self.ask_within(&HttpRequest { method, path, body }, within).await;
        open.end(outcome.clone());
        outcome
    }

    /// Renews several leases with one call. Each is a call of its own in the history.
    pub(super) async fn renew_all(&mut self, leases: &[(String, String)]) -> RecordedOutcome {
        let ops = leases
            .iter()
            .map(|(resource, lease)| Operation::Renew { resource: resource.clone(), lease: lease.clone() });
        let open: Vec<OpenCall> = ops.map(|op| self.open(&op)).collect();
        let each = leases.iter().map(|(resource, lease)| json!({ "resource": resource, "leaseId": lease }));
        let body = json!({ "leases": each.collect::<Vec<_>>() });
        let asked = HttpRequest { method: "POST", path: "/leases/renew".to_owned(), body: Some(body) };
        let outcome = self.ask_within(&asked, ANSWER_WITHIN).await;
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
        let from = CallFrom { host: &self.host, token: self.token.as_deref() };
        let mut connection = match self.connections.remove(&self.at) {
            Some(open) if open.is_open() => open,
            _ => match HttpConnection::open(from, &self.at).await {
                Ok(fresh) => fresh,
                Err(error) => return RecordedOutcome::NotSent(error.to_string()),
            },
        };
        match connection.ask(asked).await {
            Ok(answer) => {
                self.connections.insert(self.at.clone(), connection);
                RecordedOutcome::Answer(answer)
            }
            Err(error) => RecordedOutcome::Unknown(error),
        }
    }

    /// Repeats a call until its answer is final, at most `tries` times, with the same request id and at the next node each time.
    pub(super) async fn settle(
        &mut self,
        op: &Operation,
        tries: u32,
    ) -> Option<(ParsedAnswer, RecordedAnswer)> {
        self.settle_within(op, tries, ANSWER_WITHIN + waits(op)).await
    }

    /// The same, with a time limit for each node.
    pub(super) async fn settle_within(
        &mut self,
        op: &Operation,
        tries: u32,
        within: Duration,
    ) -> Option<(ParsedAnswer, RecordedAnswer)> {
        for turn in 0..tries {
            if let RecordedOutcome::Answer(answer) = self.once_within(op, within).await
                && let Ok(parsed) = ParsedAnswer::read(op, &answer)
                && (is_final(&parsed) || self.gives_up(&answer, turn))
            {
                return Some((parsed, answer));
            }
            kunci_process::sleep(Duration::from_millis(u64::from(30 + 40 * turn.min(10)))).await;
        }
        None
    }

    /// Whether it takes a federation's refusal as final. Few clients wait for the end of a move, or soon all would be waiting.
    fn gives_up(&self, answer: &RecordedAnswer, turn: u32) -> bool {
        let reason = &answer.body["reason"];
        reason == REASON_CROSS_CELL || (reason == REASON_MOVING && turn > 0 && self.number > 1)
    }

    fn leave_out(&mut self) {
        self.left_out_until_us.insert(self.at.clone(), now_us(&self.sim) + LEFT_OUT_US);
        self.turn();
    }

    /// Goes on to the next node that isn't left out, or else the one that comes back first.
    pub(super) fn turn(&mut self) {
        let now = now_us(&self.sim);
        let mut in_turn = self.sim.announced_names();
        let first = in_turn.iter().position(|name| *name > self.at).unwrap_or(0);
        in_turn.rotate_left(first);
        in_turn.sort_by_key(|name| {
            self.left_out_until_us.get(name).copied().filter(|until| *until > now).unwrap_or(0)
        });
        if let Some(next) = in_turn.into_iter().next() {
            self.at = next;
        }
    }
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
