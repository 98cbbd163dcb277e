//! One typed function for each call of the server's API. None of them renews a lease in the background.

pub(crate) mod access;
pub(crate) mod backup;
pub(crate) mod cells;
pub(crate) mod force;
pub(crate) mod jobs;
pub(crate) mod sessions;
pub(crate) mod watch;

use crate::client::Client;
use crate::context::ClientContext;
use crate::error::Error;
use crate::keeper::grant::LeaseNames;
use crate::keeper::transfer::NextHolder;
use crate::lease::timing::as_ms;
use crate::lock::acquire;
use crate::lock::options::LockRequest;
use crate::protocol::http_call::{HttpCall, encode, lock_path, with_query};
use crate::protocol::request::{AcquireOne, JOB_DONE, Request};
use crate::protocol::response::{Decision, json};
use crate::retry::report::Trouble;
use backup::BackupStream;
use bytes::Bytes;
use cells::ChangeInCells;
use kunci_api::wire::{
    CancelAnswer, Cancelled, CloseRequest, ClosedBody, ClosuresBody, FencingRejection, FencingRejectionBody,
    FencingRejectionRequest, GrantBody, HistoryBody, ListBody, LiveBody, OpenedBody, PolicyAnswer,
    PolicyChangeRequest, Proof, QueueBody, ReadyBody, ReleaseBody, RenewBody, Renewed, StatusBody,
};
use kunci_types::{CloseFor, LeaseId, ResourceName};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use watch::Watch;

/// How long a change of the members may take: the leader may first look for the new node, or wait for a follower.
pub(crate) const CHANGED_WITHIN: Duration = Duration::from_secs(15);

/// The low-level calls of a client, which return the server's response bodies. While no server can decide a call,
/// it is repeated until the client's retry timeout.
#[derive(Clone, Debug)]
pub struct Calls {
    client: Client,
    /// The one cell that answers the calls which only HTTP has.
    cell: Option<Arc<str>>,
    takes_any_cluster: bool,
}

/// The calls of [`crate::Cluster`], with the bodies of the HTTP API as their answers.
#[derive(Clone, Debug)]
pub struct ClusterCalls(pub(crate) Calls);

/// Selects a page of [`Calls::list`].
#[derive(Clone, Debug, Default)]
pub struct PageRequest {
    /// Only names that begin with this are listed.
    pub prefix: Option<String>,
    /// The last name of the page before.
    pub after: Option<String>,
    /// The most resources on the page.
    pub limit: Option<u64>,
}

impl PageRequest {
    pub(crate) fn query(&self) -> [(&'static str, Option<String>); 3] {
        let Self { prefix, after, limit } = self.clone();
        [("prefix", prefix), ("after", after), ("limit", limit.map(|limit| limit.to_string()))]
    }
}

impl Calls {
    /// Shares the client's connections, credentials and timeouts.
    pub fn of(client: &Client) -> Self {
        Self { client: client.clone(), cell: None, takes_any_cluster: false }
    }

    /// The same calls, answered by the cell of this name alone. Acquires, renewals, releases, transfers, cancels and
    /// [`Calls::status`] still go to the owner of their resource.
    #[must_use]
    pub fn in_cell(&self, cell: &str) -> Self {
        Self { cell: Some(cell.into()), ..self.clone() }
    }

    /// The same calls for a tool that reports addresses of two clusters itself. Any address may answer the calls that only HTTP has.
    #[must_use]
    pub fn in_any_cluster(&self) -> Self {
        Self { takes_any_cluster: true, ..self.clone() }
    }

    /// The call, limited to the servers that may answer these calls.
    pub(crate) fn addressed(&self, call: HttpCall) -> HttpCall {
        HttpCall { takes_any_cluster: self.takes_any_cluster, ..call.in_cell(self.cell.clone()) }
    }

    pub(crate) fn context(&self) -> &Arc<ClientContext> {
        self.client.context()
    }

    pub(crate) async fn ask<T>(
        &self,
        request: &Request,
        hoped: impl FnOnce(Decision) -> Option<T>,
    ) -> Result<T, Error> {
        self.context().send(request).await?.0.expect(hoped)
    }

    pub(crate) async fn bytes(&self, call: HttpCall) -> Result<Bytes, Error> {
        let body = |decision| if let Decision::Body(body) = decision { Some(body) } else { None };
        self.ask(&Request::Call(self.addressed(call)), body).await
    }

    pub(crate) async fn call<T: DeserializeOwned>(&self, call: HttpCall) -> Result<T, Error> {
        json(&self.bytes(call).await?).map_err(Error::unreadable)
    }

    /// Reads any path, with those parameters of `query` that have a value.
    ///
    /// # Errors
    /// The server's refusal, and the [common errors](crate::Error#common-errors).
    pub async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, Option<String>)],
    ) -> Result<T, Error> {
        self.call(HttpCall::get(with_query(path, query))).await
    }

    /// Posts to any path. The call may be sent more than once.
    ///
    /// # Errors
    /// As [`Calls::get`].
    pub async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl serde::Serialize,
    ) -> Result<T, Error> {
        self.call(HttpCall::post(path, body).within(CHANGED_WITHIN)).await
    }

    /// Acquires a lease that nobody renews. If this is dropped, the request is cancelled. A request with an unknown
    /// outcome isn't cancelled, and the error has its id. Under a guardian, the lease gets a session of its own.
    ///
    /// # Errors
    /// As [`LockRequest::acquire`].
    pub async fn grant(&self, lock: LockRequest) -> Result<GrantBody, Error> {
        acquire::grant(self.context(), &lock.spec()?).await
    }

    /// As [`Calls::grant`], but doesn't wait if the resource isn't free.
    ///
    /// # Errors
    /// As [`LockRequest::try_acquire`].
    pub async fn try_grant(&self, lock: LockRequest) -> Result<GrantBody, Error> {
        acquire::grant(self.context(), &lock.spec_without_wait()?).await
    }

    /// Sends one acquire. If this is dropped, the request isn't cancelled.
    ///
    /// # Errors
    /// As [`LockRequest::acquire`] if the request waits, and as [`LockRequest::try_acquire`] if it doesn't.
    pub async fn acquire(&self, acquire: AcquireOne) -> Result<GrantBody, Error> {
        self.ask(&Request::Acquire(acquire, None), Decision::granted).await
    }

    /// Renews a lease once.
    ///
    /// # Errors
    /// [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if the lease has ended or the proof names no current lease, and
    /// the [common errors](crate::Error#common-errors).
    pub async fn renew(&self, renewed: Renewed) -> Result<RenewBody, Error> {
        self.ask(&Request::Renew(renewed), Decision::renewed).await
    }

    /// Releases a lease.
    ///
    /// # Errors
    /// [`LeaseEnded`](crate::ErrorKind::LeaseEnded) if the lease has ended or the proof names no current lease, and
    /// the [common errors](crate::Error#common-errors).
    pub async fn release(&self, resource: ResourceName, proof: Proof) -> Result<ReleaseBody, Error> {
        self.ask(
            &Request::Release { resource, proof, close: None, cause: None, session: None },
            Decision::released,
        )
        .await
    }

    /// Releases a lease, and keeps the resource closed to new grants until `after_grant` has passed since the
    /// grant.
    ///
    /// # Errors
    /// As [`Calls::release`]. Also [`Invalid`](crate::ErrorKind::Invalid) if the policy doesn't allow
    /// `after_grant`; the lease then goes on.
    pub async fn release_and_stay_closed(
        &self,
        resource: ResourceName,
        proof: Proof,
        after_grant: Duration,
    ) -> Result<ReleaseBody, Error> {
        let close = Some(CloseFor::from_ms(as_ms(after_grant)));
        self.ask(&Request::Release { resource, proof, close, cause: None, session: None }, Decision::released)
            .await
    }

    /// Releases the lease of a job's run, and says that the job is done.
    ///
    /// # Errors
    /// As [`Calls::release`].
    pub async fn release_as_done(&self, resource: ResourceName, proof: Proof) -> Result<ReleaseBody, Error> {
        let request = Request::Release { resource, proof, close: Some(JOB_DONE), cause: None, session: None };
        self.ask(&request, Decision::released).await
    }

    /// Releases the lease of a job's run, and says why that run has failed.
    ///
    /// # Errors
    /// As [`Calls::release`].
    pub async fn release_as_failed(
        &self,
        resource: ResourceName,
        proof: Proof,
        cause: &str,
    ) -> Result<ReleaseBody, Error> {
        let request = Request::Release {
            resource,
            proof,
            close: None,
            cause: kunci_types::Reason::clipped(cause),
            session: None,
        };
        self.ask(&request, Decision::released).await
    }

    /// Transfers a lease to another holder. Nobody renews the new lease.
    ///
    /// # Errors
    /// - [`Invalid`](crate::ErrorKind::Invalid), [`LeaseEnded`](crate::ErrorKind::LeaseEnded) or
    ///   [`Refused`](crate::ErrorKind::Refused) if the transfer is refused. That doesn't end the old lease.
    /// - The [common errors](crate::Error#common-errors). If no server decided, the error has the request id.
    pub async fn transfer_to(
        &self,
        resource: ResourceName,
        lease_id: LeaseId,
        to: NextHolder,
    ) -> Result<GrantBody, Error> {
        let transfer = to.request(LeaseNames { resource, lease_id, session: None })?;
        let request_id = transfer.request_id.clone();
        let decided = self.context().send(&Request::Transfer(transfer)).await;
        decided.map_err(|error| error.of_request(request_id))?.0.expect(Decision::granted)
    }

    /// Takes a request out of the queue, or returns the grant that came first.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn cancel(&self, resource: ResourceName, cancelled: Cancelled) -> Result<CancelAnswer, Error> {
        let answer = |decision| match decision {
            Decision::Cancelled(body) => Some(CancelAnswer::Cancelled(body)),
            Decision::Granted(grant) => Some(CancelAnswer::Granted(*grant)),
            _ => None,
        };
        self.ask(&Request::Cancel { resource, cancelled }, answer).await
    }

    /// The status of a resource.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn status(&self, resource: ResourceName) -> Result<StatusBody, Error> {
        let body = |decision| if let Decision::Status(body) = decision { Some(*body) } else { None };
        self.ask(&Request::Status { resource }, body).await
    }

    /// The status of a resource, with the fields that only HTTP has.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn whole_status(&self, resource: &ResourceName) -> Result<StatusBody, Error> {
        self.get(&lock_path(resource), &[]).await
    }

    /// Resources that are held, closed or waited for, in the order of their names.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn list(&self, page: &PageRequest) -> Result<ListBody, Error> {
        self.get("/locks", &page.query()).await
    }

    /// The resources with the longest queues.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn hot(&self, limit: usize) -> Result<ListBody, Error> {
        self.get("/hot", &[("limit", Some(limit.to_string()))]).await
    }

    /// The resources whose leases or lock-delays end next.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn expiring(&self, limit: usize) -> Result<ListBody, Error> {
        self.get("/expiring", &[("limit", Some(limit.to_string()))]).await
    }

    /// The waiters of a resource, in order.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn queue(&self, resource: &ResourceName) -> Result<QueueBody, Error> {
        self.get(&format!("{}/queue", lock_path(resource)), &[]).await
    }

    /// The events of a resource, as far back as they are kept.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn history(&self, resource: &ResourceName) -> Result<HistoryBody, Error> {
        self.get(&format!("{}/history", lock_path(resource)), &[]).await
    }

    /// Follows the events of resources whose names begin with `prefix`: after this revision, or from now on.
    pub fn watch(&self, prefix: Option<String>, after: Option<u64>) -> Watch {
        self.watch_from(prefix, after.map(|revision| revision.to_string()))
    }

    /// As [`Calls::watch`], after the cursor of a list or of an earlier watch. A revision is a cursor too.
    pub fn watch_from(&self, prefix: Option<String>, cursor: Option<String>) -> Watch {
        Watch::new(self.context().clone(), self.cell.clone(), prefix, cursor)
    }

    /// Creates a closure: a maintenance block that stops new grants of a resource or a prefix. If a closure with
    /// this id exists, its reason and its end are replaced.
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if a field is invalid, [`Refused`](crate::ErrorKind::Refused) with
    /// [`ClosureIdTaken`](crate::Code::ClosureIdTaken) if the id belongs to a closure of other resources, and the
    /// [common errors](crate::Error#common-errors).
    pub async fn close(&self, id: &str, closure: &CloseRequest) -> Result<ChangeInCells<ClosedBody>, Error> {
        self.call(HttpCall::put(format!("/closures/{}", encode(id)), closure)).await
    }

    /// Ends a closure.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn open(&self, id: &str) -> Result<ChangeInCells<OpenedBody>, Error> {
        self.call(HttpCall::delete(format!("/closures/{}", encode(id)))).await
    }

    /// Opens a resource that releases have left closed. Closures and lock-delays go on.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn open_resource(&self, resource: &ResourceName) -> Result<OpenedBody, Error> {
        self.call(HttpCall::post(format!("{}/open", lock_path(resource)), &serde_json::Map::new())).await
    }

    /// The closures in force.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn closures(&self) -> Result<ClosuresBody, Error> {
        self.get("/closures", &[]).await
    }

    /// Reports to a node that a protected resource rejected a stale token.
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if the rejected token isn't smaller than the current one, and the
    /// [common errors](crate::Error#common-errors).
    pub async fn report_rejection(
        &self,
        rejection: &FencingRejection,
    ) -> Result<FencingRejectionBody, Error> {
        self.call(HttpCall::post("/fencing-rejections", &FencingRejectionRequest::from(rejection))).await
    }

    /// Changes the policy, if the revision that the change names is still current.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`PolicyChanged`](crate::Code::PolicyChanged) if it isn't,
    /// [`Invalid`](crate::ErrorKind::Invalid) if the new limits are invalid, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn change_policy(
        &self,
        change: &PolicyChangeRequest,
    ) -> Result<ChangeInCells<PolicyAnswer>, Error> {
        self.call(HttpCall::put("/policy", change)).await
    }

    /// Begins to fetch a backup of the cluster.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with the server's code if it refuses or no server can send a backup,
    /// and [`Unreachable`](crate::ErrorKind::Unreachable) if no server can be reached.
    pub async fn backup(&self) -> Result<BackupStream, Error> {
        let call = HttpCall::get("/backup").in_cell(self.cell.clone());
        self.context().runtime.inside(BackupStream::begin(self.context(), call)).await
    }

    /// The members and the policy.
    pub fn cluster(&self) -> ClusterCalls {
        ClusterCalls(self.clone())
    }

    /// Whether the node answers requests about locks.
    ///
    /// # Errors
    /// [`Unavailable`](crate::ErrorKind::Unavailable) if the node isn't ready, and the [common
    /// errors](crate::Error#common-errors).
    pub async fn ready(&self) -> Result<ReadyBody, Error> {
        self.get("/readyz", &[]).await
    }

    /// Whether the node's process works.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn live(&self) -> Result<LiveBody, Error> {
        self.get("/livez", &[]).await
    }

    /// The node's metrics, in the text format of Prometheus.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn metrics(&self) -> Result<String, Error> {
        let text = self.bytes(HttpCall::get("/metrics")).await?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// Follows the reason why no server decides this client's requests; the value is `None` while they are decided.
    pub fn trouble(&self) -> Receiver<Option<Trouble>> {
        self.context().retry.failures.subscribe()
    }
}
