//! Single calls, with the server's answers.
//!
//! Owns: one typed function for each call that a server has. Never: keeps a lease.

use crate::acquire::{self, as_ms};
use crate::backup::BackupStream;
use crate::client::{Client, Core};
use crate::cluster_calls::ClusterCalls;
use crate::decide;
use crate::decision::{Decision, json};
use crate::error::Error;
use crate::http::HttpCall;
use crate::keeper::LeaseNames;
use crate::lock::LockRequest;
use crate::request::{AcquireOne, Request, encode, lock_path, with_query};
use crate::transfer::NextHolder;
use crate::trouble::Trouble;
use crate::watch::Watch;
use bytes::Bytes;
use kunci_api::{
    CancelAnswer, Cancelled, CloseRequest, ClosedBody, ClosuresBody, FencingRejection, FencingRejectionBody,
    FencingRejectionRequest, ForceReleaseBody, ForceReleaseRequest, Forced, GrantBody, HistoryBody, ListBody,
    LiveBody, OpenedBody, PolicyAnswer, PolicyChangeRequest, Proof, QueueBody, ReadyBody, ReleaseBody,
    RenewBody, Renewed, StatusBody,
};
use kunci_types::{CloseFor, LeaseId, ResourceName};
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::sync::watch::Receiver;

/// The calls of a client. Each call is repeated for as long as the client's patience lasts while no server can decide
/// it. A refusal is an error with the server's text.
#[derive(Clone, Debug)]
pub struct Calls(Client);

/// A page of resources.
#[derive(Clone, Debug, Default)]
pub struct PageRequest {
    /// The prefix of the names.
    pub prefix: Option<String>,
    /// The last name of the page before.
    pub after: Option<String>,
    /// The most resources on the page.
    pub limit: Option<u64>,
}

impl Calls {
    /// The calls of this client.
    pub fn of(client: &Client) -> Self {
        Self(client.clone())
    }

    fn core(&self) -> &Core {
        self.0.core()
    }

    async fn ask<T>(&self, request: &Request, hoped: impl FnOnce(Decision) -> Option<T>) -> Result<T, Error> {
        decide::decided(self.core(), request).await?.0.expect(hoped)
    }

    async fn bytes(&self, call: HttpCall) -> Result<Bytes, Error> {
        let body = |decision| if let Decision::Body(body) = decision { Some(body) } else { None };
        self.ask(&Request::Call(call), body).await
    }

    pub(crate) async fn call<T: DeserializeOwned>(&self, call: HttpCall) -> Result<T, Error> {
        json(&self.bytes(call).await?).map_err(Error::unreadable)
    }

    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, Option<String>)],
    ) -> Result<T, Error> {
        self.call(HttpCall::get(with_query(path, query))).await
    }

    /// Acquires a lease that nobody renews. If this is dropped, the request is cancelled. A request with an unknown
    /// outcome isn't cancelled, and the error has its id.
    ///
    /// # Errors
    /// When there is no grant.
    pub async fn grant(&self, lock: LockRequest) -> Result<GrantBody, Error> {
        acquire::grant(self.core(), &lock.wanted()?).await
    }

    /// The same for a resource that is free.
    ///
    /// # Errors
    /// As [`Calls::grant`].
    pub async fn try_grant(&self, lock: LockRequest) -> Result<GrantBody, Error> {
        acquire::grant(self.core(), &lock.wanted_at_once()?).await
    }

    /// Sends one acquire. If this is dropped, the request isn't cancelled.
    ///
    /// # Errors
    /// When there is no grant.
    pub async fn acquire(&self, acquire: AcquireOne) -> Result<GrantBody, Error> {
        self.ask(&Request::Acquire(acquire), Decision::granted).await
    }

    /// Sets a lease back to its full time.
    ///
    /// # Errors
    /// When the lease isn't the caller's, or no server can decide.
    pub async fn renew(&self, renewed: Renewed) -> Result<RenewBody, Error> {
        self.ask(&Request::Renew(renewed), Decision::renewed).await
    }

    /// Ends a lease.
    ///
    /// # Errors
    /// When the lease isn't the caller's, or no server can decide.
    pub async fn release(&self, resource: ResourceName, proof: Proof) -> Result<ReleaseBody, Error> {
        self.ask(&Request::Release { resource, proof, close: None }, Decision::released).await
    }

    /// The same, and the resource stays closed until so long after the grant.
    ///
    /// # Errors
    /// As [`Calls::release`]. When the time is beyond the policy, the lease goes on.
    pub async fn release_and_stay_closed(
        &self,
        resource: ResourceName,
        proof: Proof,
        after_grant: Duration,
    ) -> Result<ReleaseBody, Error> {
        let close = Some(CloseFor::from_ms(as_ms(after_grant)));
        self.ask(&Request::Release { resource, proof, close }, Decision::released).await
    }

    /// Ends a lease for a new one of another holder, which nobody renews.
    ///
    /// # Errors
    /// When it is refused; then the old lease goes on. When no server decides; then the error has the request id.
    pub async fn transfer_to(
        &self,
        resource: ResourceName,
        lease_id: LeaseId,
        to: NextHolder,
    ) -> Result<GrantBody, Error> {
        let transfer = to.request(LeaseNames { resource, lease_id })?;
        let request_id = transfer.request_id.clone();
        let decided = decide::decided(self.core(), &Request::Transfer(transfer)).await;
        decided.map_err(|error| error.of_request(request_id))?.0.expect(Decision::granted)
    }

    /// Takes a request out of the queue, or returns the grant that came first.
    ///
    /// # Errors
    /// When nobody decides.
    pub async fn cancel(&self, resource: ResourceName, cancelled: Cancelled) -> Result<CancelAnswer, Error> {
        let answer = |decision| match decision {
            Decision::Cancelled(body) => Some(CancelAnswer::Cancelled(body)),
            Decision::Granted(grant) => Some(CancelAnswer::Granted(grant)),
            _ => None,
        };
        self.ask(&Request::Cancel { resource, cancelled }, answer).await
    }

    /// The status of a resource.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn status(&self, resource: ResourceName) -> Result<StatusBody, Error> {
        let body = |decision| if let Decision::Status(body) = decision { Some(*body) } else { None };
        self.ask(&Request::Status { resource }, body).await
    }

    /// The status of a resource, with the fields that only HTTP has.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn whole_status(&self, resource: &ResourceName) -> Result<StatusBody, Error> {
        self.get(&lock_path(resource), &[]).await
    }

    /// Resources that are held, closed or waited for, in the order of their names.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn list(&self, page: &PageRequest) -> Result<ListBody, Error> {
        let PageRequest { prefix, after, limit } = page.clone();
        let limit = limit.map(|limit| limit.to_string());
        self.get("/locks", &[("prefix", prefix), ("after", after), ("limit", limit)]).await
    }

    /// The resources with the longest queues.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn hot(&self, limit: usize) -> Result<ListBody, Error> {
        self.get("/hot", &[("limit", Some(limit.to_string()))]).await
    }

    /// The resources whose leases or lock-delays end next.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn expiring(&self, limit: usize) -> Result<ListBody, Error> {
        self.get("/expiring", &[("limit", Some(limit.to_string()))]).await
    }

    /// The waiters of a resource, in order.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn queue(&self, resource: &ResourceName) -> Result<QueueBody, Error> {
        self.get(&format!("{}/queue", lock_path(resource)), &[]).await
    }

    /// The events of a resource, as far back as they are kept.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn history(&self, resource: &ResourceName) -> Result<HistoryBody, Error> {
        self.get(&format!("{}/history", lock_path(resource)), &[]).await
    }

    /// Follows the events of resources whose names begin with `prefix`: after this revision, or from now on.
    pub fn watch(&self, prefix: Option<String>, after: Option<u64>) -> Watch {
        Watch::new(self.core().servers.clone(), prefix, after)
    }

    /// Ends another client's lease.
    ///
    /// # Errors
    /// When another lease or none is current, or no server can decide.
    pub async fn force_release(
        &self,
        resource: &ResourceName,
        forced: &Forced,
    ) -> Result<ForceReleaseBody, Error> {
        let path = format!("{}/force-release", lock_path(resource));
        self.call(HttpCall::post(path, &ForceReleaseRequest::from(forced))).await
    }

    /// Closes resources for new grants, or replaces the reason and the end of the closure with this id.
    ///
    /// # Errors
    /// When it is refused, or no server can decide.
    pub async fn close(&self, id: &str, closure: &CloseRequest) -> Result<ClosedBody, Error> {
        self.call(HttpCall::put(format!("/closures/{}", encode(id)), closure)).await
    }

    /// Ends a closure.
    ///
    /// # Errors
    /// As [`Calls::close`].
    pub async fn open(&self, id: &str) -> Result<OpenedBody, Error> {
        self.call(HttpCall::delete(format!("/closures/{}", encode(id)))).await
    }

    /// Opens a resource that releases have left closed. Closures and lock-delays go on.
    ///
    /// # Errors
    /// As [`Calls::close`].
    pub async fn open_resource(&self, resource: &ResourceName) -> Result<OpenedBody, Error> {
        self.call(HttpCall::post(format!("{}/open", lock_path(resource)), &serde_json::Map::new())).await
    }

    /// The closures in force.
    ///
    /// # Errors
    /// When nobody answers.
    pub async fn closures(&self) -> Result<ClosuresBody, Error> {
        self.get("/closures", &[]).await
    }

    /// Tells a node that a protected resource refused a stale token.
    ///
    /// # Errors
    /// When no node takes it.
    pub async fn report_rejection(
        &self,
        rejection: &FencingRejection,
    ) -> Result<FencingRejectionBody, Error> {
        self.call(HttpCall::post("/fencing-rejections", &FencingRejectionRequest::from(rejection))).await
    }

    /// Changes the limits, where those that the change names are still in force.
    ///
    /// # Errors
    /// When others are, the new ones can't work, or nobody decides.
    pub async fn change_policy(&self, change: &PolicyChangeRequest) -> Result<PolicyAnswer, Error> {
        self.call(HttpCall::put("/policy", change)).await
    }

    /// Begins to fetch a backup of the cluster.
    ///
    /// # Errors
    /// When it is refused, or no server can send one.
    pub async fn backup(&self) -> Result<BackupStream, Error> {
        BackupStream::begin(self.core()).await
    }

    /// The members and the policy.
    pub fn cluster(&self) -> ClusterCalls {
        ClusterCalls(self.clone())
    }

    /// Whether the node answers requests about locks.
    ///
    /// # Errors
    /// When it doesn't.
    pub async fn ready(&self) -> Result<ReadyBody, Error> {
        self.get("/readyz", &[]).await
    }

    /// Whether the node's process works.
    ///
    /// # Errors
    /// When it doesn't answer.
    pub async fn live(&self) -> Result<LiveBody, Error> {
        self.get("/livez", &[]).await
    }

    /// The node's metrics, in the text format of Prometheus.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn metrics(&self) -> Result<String, Error> {
        let text = self.bytes(HttpCall::get("/metrics")).await?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// The reason why no request is decided; `None` while requests are decided.
    pub fn trouble(&self) -> Receiver<Option<Trouble>> {
        self.core().trouble.subscribe()
    }
}
