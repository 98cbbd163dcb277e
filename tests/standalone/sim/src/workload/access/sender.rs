//! Sends a caller's calls over either protocol, and records what the rules did with them.

use super::{AccessHistory, LIMITED, token_of};
use crate::http::{self, CallFrom};
use crate::native;
use crate::network::{CLIENTS, HostNetwork};
use crate::report::SentOver;
use crate::simulation::Simulation;
use crate::workload::recording_client::{ANSWER_WITHIN, now_us};
use ::http::Method;
use kunci_api::wire::native::{Acquire, Outcome, Request, WaitFor};
use kunci_api::wire::{AccessToken, Code, Proof, parse_lease_id};
use kunci_oracle::{AccessCall, RulesVerdict};
use kunci_types::{LockDelay, Owner, RequestId, ResourceName, Ttl};
use serde_json::{Value, json};
use std::io::{self, ErrorKind};
use std::time::Duration;

/// The most nodes that are asked for one native request, when each names another leader.
const MOVES_MAX: u32 = 3;

/// The sender of one caller's calls. A clone is another handle to the same host.
#[derive(Clone)]
pub(super) struct Sender {
    pub(super) sim: Simulation,
    pub(super) history: AccessHistory,
    /// The caller.
    pub(super) name: &'static str,
    pub(super) host: HostNetwork,
}

pub(super) struct SentCall {
    /// The caller whose access token it shows; `None` shows none.
    pub(super) shown: Option<&'static str>,
    /// A resource, or the prefix of a list.
    pub(super) scope: String,
    pub(super) content: CallContent,
}

pub(super) enum CallContent {
    /// Acquire the resource.
    Acquire { owner: &'static str, request: String, ttl_ms: u64, wait_ms: u64 },
    /// Release the lease with this id.
    Release(String),
    /// Transfer the lease with this id to the limited caller; over HTTP only.
    TransferToLimited(String),
    /// Read the resource's status.
    Status,
    /// List the resources with the prefix; over HTTP only.
    List,
    /// Read who may do what; over HTTP only.
    ReadAccess,
}

/// The parts of an answer that matter here.
#[derive(Debug, Default)]
pub(super) struct CallerAnswer {
    /// The code of an error.
    pub(super) code: Option<Code>,
    /// The lease id of a grant.
    pub(super) lease: Option<String>,
    /// The token of a new grant.
    token: Option<u64>,
    /// The revision of the answer; over HTTP only.
    pub(super) revision: Option<u64>,
}

impl CallContent {
    fn right(&self) -> &'static str {
        match self {
            Self::Acquire { .. } | Self::Release(_) | Self::TransferToLimited(_) => "lock",
            Self::Status | Self::List => "read",
            Self::ReadAccess => "access",
        }
    }

    /// The longest time until the answer.
    fn within(&self) -> Duration {
        match self {
            Self::Acquire { wait_ms, .. } => ANSWER_WITHIN + Duration::from_millis(*wait_ms),
            Self::Release(_) | Self::TransferToLimited(_) | Self::Status | Self::List | Self::ReadAccess => {
                ANSWER_WITHIN
            }
        }
    }
}

impl Sender {
    pub(super) fn new(sim: &Simulation, history: &AccessHistory, name: &'static str) -> Self {
        let host = sim.network().attach_host(name);
        Self { sim: sim.clone(), history: history.clone(), name, host }
    }

    /// Sends a call to a node. Returns `None` if no answer comes.
    pub(super) async fn send(&self, node: &str, over: SentOver, call: &SentCall) -> Option<CallerAnswer> {
        let began_us = now_us(&self.sim);
        self.sim.counts().operations += 1;
        let address = format!("{node}:{CLIENTS}");
        let token = call.shown.map(token_of);
        let from = CallFrom { host: &self.host, token: token.as_ref().map(AccessToken::reveal) };
        let answered = async {
            match (over, call.line()) {
                (SentOver::Native, Some(request)) => over_native(from, address, request).await,
                _ => over_http(from, &address, call).await,
            }
        };
        let answer = kunci_process::timeout(call.content.within(), answered).await.ok()?.ok()?;
        if let Some(verdict) = answer.verdict() {
            self.record(began_us, call, verdict);
        }
        Some(answer)
    }

    /// Records what the rules did with a call.
    pub(super) fn record(&self, began_us: u64, call: &SentCall, verdict: RulesVerdict) {
        let call = AccessCall {
            began_us,
            ended_us: now_us(&self.sim),
            shown: call.shown.map(str::to_owned),
            right: call.content.right(),
            scope: call.scope.clone(),
            verdict,
        };
        self.sim.trace().tell(self.name, || format!("{call:?}"));
        self.history.lock().calls.push(call);
    }
}

impl CallerAnswer {
    /// What the rules did with the call; `None` if they didn't decide it.
    fn verdict(&self) -> Option<RulesVerdict> {
        match self.code {
            Some(code) => verdict_of(code),
            None => Some(RulesVerdict::Allowed { revision: self.token, lease: self.lease.clone() }),
        }
    }
}

/// What the rules did with a call that was refused with this code; `None` if they didn't decide it.
pub(super) fn verdict_of(code: Code) -> Option<RulesVerdict> {
    match code {
        Code::Unauthenticated => Some(RulesVerdict::Unauthenticated),
        Code::Forbidden => Some(RulesVerdict::Forbidden),
        // A cell that doesn't own the resource has only named the one that does.
        Code::OtherCluster => None,
        // The node couldn't decide.
        code if code.status() >= 500 => None,
        // Any other error came after the access rules had allowed the call.
        _ => Some(RulesVerdict::Allowed { revision: None, lease: None }),
    }
}

impl SentCall {
    /// The call over HTTP.
    fn http(&self) -> (Method, String, Option<Value>) {
        let name = self.scope.replace('/', "%2F");
        match &self.content {
            CallContent::Acquire { owner, request, ttl_ms, wait_ms } => {
                let body = json!({ "clientId": owner, "requestId": request, "leaseDurationMs": ttl_ms,
                    "waitTimeoutMs": wait_ms });
                (Method::POST, format!("/locks/{name}/acquire"), Some(body))
            }
            CallContent::Release(lease) => {
                (Method::DELETE, format!("/locks/{name}"), Some(json!({ "leaseId": lease })))
            }
            CallContent::TransferToLimited(lease) => {
                let body = json!({ "leaseId": lease, "toClientId": LIMITED, "toCaller": LIMITED });
                (Method::POST, format!("/locks/{name}/transfer"), Some(body))
            }
            CallContent::Status => (Method::GET, format!("/locks/{name}"), None),
            CallContent::List => (Method::GET, format!("/locks?prefix={name}"), None),
            CallContent::ReadAccess => (Method::GET, "/access".to_owned(), None),
        }
    }

    /// The call over the native protocol; `None` if that doesn't have it.
    fn line(&self) -> Option<Request> {
        let key = ResourceName::parse(&self.scope).ok()?;
        match &self.content {
            CallContent::Acquire { owner, request, ttl_ms, wait_ms } => Some(Request::Acquire(Acquire {
                job: None,
                locks: key.clone().into(),
                key,
                ttl: Some(Ttl::from_ms(*ttl_ms)),
                wait: if *wait_ms == 0 { WaitFor::Once } else { WaitFor::UpToMs(*wait_ms) },
                request_id: Some(RequestId::parse(request).ok()?),
                owner: Some(Owner::parse(owner).ok()?),
                lock_delay: LockDelay::from_ms(0),
            })),
            CallContent::Release(lease) => Some(Request::Release {
                key,
                proof: Proof::LeaseId(parse_lease_id(lease).ok()?),
                close_for: None,
                cause: None,
            }),
            CallContent::Status => Some(Request::Status { key }),
            CallContent::TransferToLimited(_) | CallContent::List | CallContent::ReadAccess => None,
        }
    }
}

async fn over_http(from: CallFrom<'_>, address: &str, call: &SentCall) -> io::Result<CallerAnswer> {
    let (method, path, body) = call.http();
    let answer = http::call(from, address, method, &path, body.as_ref()).await?.body;
    let lease = answer["leaseId"].as_str().map(str::to_owned);
    let is_new = lease.is_some() && answer["repeated"] != true;
    Ok(CallerAnswer {
        code: answer["code"].as_str().and_then(Code::read),
        lease,
        token: answer["fencingToken"].as_u64().filter(|_| is_new),
        revision: answer["revision"].as_u64(),
    })
}

/// Asks the node at `address`, and then the leader that it names.
async fn over_native(from: CallFrom<'_>, mut address: String, request: Request) -> io::Result<CallerAnswer> {
    for _ in 0..MOVES_MAX {
        match native::ask(from, &address, request.clone()).await? {
            Outcome::Moved { leader, .. } => address = leader,
            Outcome::Granted(grant) => {
                let token = Some(grant.fencing_token).filter(|_| !grant.repeated);
                return Ok(CallerAnswer { lease: Some(grant.lease_id), token, ..CallerAnswer::default() });
            }
            Outcome::Refused(problem) => {
                return Ok(CallerAnswer { code: Some(problem.code), ..CallerAnswer::default() });
            }
            _ => return Ok(CallerAnswer::default()),
        }
    }
    Err(ErrorKind::NotConnected.into())
}
