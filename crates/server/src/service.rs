//! The service, through which every protocol's server reaches the replica.
//!
//! It fills in ids and defaults that a caller left out, turns requests into commands, and turns replies into responses.
//!
//! In the errors below, "the node can't decide" means that the command couldn't be committed, or that its outcome is unknown: for
//! example, this node doesn't lead or has no quorum.

mod access;
mod admission;
mod apply;
mod backup;
mod call_kind;
mod cells;
mod change;
mod changed;
mod closed_keys;
mod closure;
mod cluster;
mod counters;
mod draw;
mod force;
mod hidden;
mod import;
mod jobs;
mod key_data;
mod key_intent;
mod keys;
mod moved_leases;
mod payer;
mod rate;
mod read;
mod redis_master;
mod refusal;
mod rejections;
mod renew;
mod session;
mod tickets;
mod time_of_day;
mod token_floor;
mod view;
mod without_proof;

pub(crate) use admission::AdmittedCall;
pub use admission::CallSource;
pub(crate) use call_kind::CallKind;
pub(crate) use cells::{CellCaller, CellQuestion, MOVE_WAIT_MAX, placement_bodies, shard_of};
pub use change::Change;
pub use changed::{Changed, GrantedLease, WaitingAcquire};
pub use counters::Counters;
pub(crate) use draw::draw_request_id;
pub use force::Forcing;
pub(crate) use force::{AWAITED_NAMED_MAX, WaitsFor};
pub(crate) use jobs::JobsQuery;
pub use key_data::ForcedData;
pub(crate) use key_intent::KeyIntent;
pub(crate) use moved_leases::EndedLease;
pub(crate) use payer::Payer;
pub(crate) use redis_master::NamedMaster;
pub use refusal::Refused;
pub(crate) use refusal::{cross_cell, leases_remain, moving, wrong_cell};
pub use view::event_body;

use crate::audit::Audit;
use crate::trace;
use kunci_api::wire::{
    Code, FencingRejection, FencingRejectionBody, PolicyAnswer, PolicyBody, PolicyChangeRequest, Problem,
    Proof,
};
use kunci_core::command::{Command, SetPolicy};
use kunci_core::reply::{Reply, SetPolicyReply};
use kunci_replica::measures::{Histogram, Measures};
use kunci_replica::{ClusterId, LogAnswer, NodeStatus, Position, Readings, Refusal, Replica};
use kunci_types::{ClusterPolicy, ResourceScope, Revision};
use rate::RequestRates;
use std::sync::Arc;
use tokio::sync::Semaphore;
use twox_hash::XxHash3_64;

/// The calls that every protocol offers. Clones share their state.
#[derive(Clone)]
pub struct Service {
    replica: Replica,
    counters: Arc<Counters>,
    audit: Option<Audit>,
    rates: Arc<RequestRates>,
    /// One permit for each backup that may be in progress.
    backups: Arc<Semaphore>,
    refusals: Arc<Semaphore>,
    cell: Arc<cells::CellWork>,
    job_census: Arc<jobs::JobCensus>,
    occurrences: Arc<jobs::Occurrences>,
    moved_leases: Arc<moved_leases::MovedLeaseNotes>,
    redis_masters: Arc<redis_master::RedisMasters>,
    time_source: Arc<time_of_day::TimeSource>,
    /// The cluster's id as etcd's protocol has it: 64 bits, and never 0.
    short_cluster_id: u64,
}

/// An answer, and its position in the order of all effects, by which a recorded history of calls can be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stamped<T> {
    /// What is sent to the caller.
    pub body: T,
    /// Where it took effect.
    pub position: Position,
}

/// The result of a call.
pub type Outcome<T> = Result<Stamped<T>, Box<Refused>>;

impl Service {
    /// Creates the service of a replica.
    pub fn new(replica: Replica) -> Self {
        Self::audited(replica, None)
    }

    /// Creates the service of a replica, with the audit log that receives the replica's applied entries.
    pub fn audited(replica: Replica, audit: Option<Audit>) -> Self {
        let backups = Arc::new(Semaphore::new(backup::BACKUPS_AT_ONCE));
        let refusals = Arc::new(Semaphore::new(admission::REFUSALS_AT_ONCE));
        let short_cluster_id = XxHash3_64::oneshot(replica.cluster_id().to_string().as_bytes()).max(1);
        Self {
            replica,
            counters: Arc::default(),
            audit,
            rates: Arc::default(),
            backups,
            refusals,
            cell: Arc::default(),
            job_census: Arc::default(),
            occurrences: Arc::default(),
            moved_leases: Arc::default(),
            redis_masters: Arc::default(),
            time_source: Arc::default(),
            short_cluster_id,
        }
    }

    /// This node's audit log, if it keeps one.
    pub(crate) fn audit(&self) -> Option<&Audit> {
        self.audit.as_ref()
    }

    /// The id of this node's cluster.
    pub fn cluster_id(&self) -> ClusterId {
        self.replica.cluster_id()
    }

    /// The revision of this node's state.
    pub fn revision(&self) -> u64 {
        self.replica.local_view(|_| ()).revision.get()
    }

    /// The position of this node's state.
    pub fn position(&self) -> Position {
        self.replica.local_view(|_| ()).position
    }

    /// This node's status, as it knows it.
    pub fn status_of_node(&self) -> NodeStatus {
        self.replica.status()
    }

    /// How many calls wait on this node.
    pub fn waiting_calls(&self) -> usize {
        self.replica.waiting_calls()
    }

    /// The replica's current figures, for the metrics.
    pub(crate) fn readings(&self) -> Readings {
        self.replica.readings()
    }

    /// The replica's measurements since the start.
    pub(crate) fn measures(&self) -> &Measures {
        self.replica.measures()
    }

    /// How long syncs to disk took, in µs.
    pub(crate) fn syncs_took(&self) -> &Histogram {
        self.replica.syncs_took()
    }

    /// Counts since the start.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Adds this node's position and revision to an error that no log entry decided.
    pub fn refuse(&self, problem: impl Into<Problem>) -> Box<Refused> {
        self.refused_at(problem.into(), &self.replica.local_view(|_| ()))
    }

    fn refused_at<T>(&self, problem: Problem, at: &LogAnswer<T>) -> Box<Refused> {
        self.counters.count_refusal(problem.code);
        self.counters.count_limit(&problem);
        Refused::new(problem, at)
    }

    /// Counts an error that was made without the service's state.
    fn counted(&self, refused: Box<Refused>) -> Box<Refused> {
        self.counters.count_refusal(refused.problem.code);
        refused
    }

    /// Proposes the command of a call that has passed the access check.
    async fn propose(
        &self,
        command: Command,
        admitted: &AdmittedCall,
    ) -> Result<LogAnswer<Reply>, Box<Refused>> {
        let proposed = self.replica.propose_from(command, admitted.origin());
        let position =
            |answered: &Result<LogAnswer<Reply>, _>| Some(answered.as_ref().ok()?.position.to_string());
        let answered = trace::commit(proposed, position).await.map_err(|refusal| self.undecided(refusal))?;
        match &answered.value {
            Reply::Misplaced(name, why) => Err(self.refused_at(self.misplaced(name, *why), &answered)),
            Reply::Cell(Err(why)) => Err(self.refused_at(refusal::cell_unchanged(why), &answered)),
            _ => Ok(answered),
        }
    }

    fn without_randomness(&self, error: &std::io::Error) -> Box<Refused> {
        tracing::error!(%error, "the system gives no randomness for an id");
        self.refuse(Problem::new(Code::Overloaded, "this node has no randomness for an id right now"))
    }

    fn undecided(&self, refusal: Refusal) -> Box<Refused> {
        self.refuse(refusal::undecided(refusal))
    }

    /// Handles a reply of the wrong kind. That is a bug, so the request's effect is unknown.
    fn astray<T>(&self, reply: &LogAnswer<T>) -> Box<Refused> {
        tracing::error!(position = %reply.position, "the log answered another kind of command");
        self.refused_at(Problem::new(Code::OutcomeUnknown, "the answer can't be read; ask again"), reply)
    }

    /// Changes the policy, provided that the limits which the change expects to replace are still in force.
    ///
    /// # Errors
    /// When other limits are in force, the new ones are invalid, or the node can't decide.
    pub async fn change_policy(
        &self,
        change: &PolicyChangeRequest,
        from: &CallSource,
    ) -> Outcome<PolicyAnswer> {
        let admitted = self.admit(from, CallKind::ChangePolicy, ResourceScope::everything()).await?;
        let current = self.read(&admitted, |table| (table.policy().clone(), table.policy_revision())).await?;
        let command = policy_command(change, &current.value.0, current.value.1)
            .map_err(|problem| self.refused_at(*problem, &current))?;
        let SetPolicy { replaces, policy } = command.clone();
        let answered = self.propose(Command::SetPolicy(command), &admitted).await?;
        match &answered.value {
            Reply::SetPolicy(SetPolicyReply::Changed { policy_revision }) => {
                tracing::info!(revision = %policy_revision, ?policy, "the policy was changed");
                Ok(Stamped {
                    body: PolicyAnswer {
                        policy: PolicyBody::from(&policy),
                        policy_revision: policy_revision.get(),
                        revision: answered.revision.get(),
                    },
                    position: answered.position,
                })
            }
            Reply::SetPolicy(SetPolicyReply::OtherRevision { current }) => {
                Err(self.refused_at(refusal::policy_changed(replaces, *current), &answered))
            }
            Reply::SetPolicy(SetPolicyReply::Invalid(invalid)) => {
                Err(self.refused_at(refusal::invalid_policy(invalid), &answered))
            }
            _ => Err(self.astray(&answered)),
        }
    }

    /// Counts and logs that a protected resource refused a stale token.
    ///
    /// # Errors
    /// When the access rules, as this node knows them, don't allow the report.
    pub fn report_fencing_rejection(
        &self,
        rejection: &FencingRejection,
        from: &CallSource,
    ) -> Outcome<FencingRejectionBody> {
        let scope = ResourceScope::Resource(rejection.resource.clone());
        self.admit_here(from, CallKind::ReportRejection, scope)?;
        let local = self.replica.local_view(|_| ());
        self.counters.rejections.take(rejection, from.address, local.revision);
        let body = FencingRejectionBody { recorded: true, revision: local.revision.get() };
        Ok(Stamped { body, position: local.position })
    }
}

/// The command for a change of the policy `in_force`, which was set at `revision`.
fn policy_command(
    change: &PolicyChangeRequest,
    in_force: &ClusterPolicy,
    revision: Revision,
) -> Result<SetPolicy, Box<Problem>> {
    let replaces = change.replaces().map_err(Problem::from)?;
    if replaces != revision {
        return Err(refusal::policy_changed(replaces, revision).into());
    }
    Ok(SetPolicy { replaces, policy: change.applied_to(in_force) })
}

fn not_released(problem: Problem) -> Problem {
    Problem { released: Some(false), ..problem }
}

fn core_proof(proof: Proof, admitted: &AdmittedCall) -> kunci_core::command::Proof {
    match proof {
        Proof::LeaseId(lease_id) => kunci_core::command::Proof::LeaseId(lease_id),
        Proof::OwnerToken { owner, token } => {
            kunci_core::command::Proof::OwnerToken { caller: admitted.caller(&owner), owner, token }
        }
    }
}
