//! The HTTP calls about members and the policy, which return the server's response bodies.

use crate::calls::{CHANGED_WITHIN, Calls};
use crate::error::Error;
use crate::protocol::http_call::HttpCall;
use kunci_api::{
    AccessToken, AddBody, AddRequest, ClusterBody, InitBody, InitRequest, PolicyAnswer, RaiseLevelBody,
    RaiseLevelRequest, RemoveBody, RemoveRequest, ReplaceBody, ReplaceRequest, TransferBody, TransferRequest,
};
use kunci_types::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The calls of [`crate::Cluster`], with the bodies of the HTTP API as their answers.
#[derive(Clone, Debug)]
pub struct ClusterCalls(Calls);

impl ClusterCalls {
    /// As [`crate::Cluster::status`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::status`].
    pub async fn status(&self) -> Result<ClusterBody, Error> {
        self.0.get("/cluster", &[]).await
    }

    /// As [`crate::Cluster::form`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::form`].
    pub async fn form(
        &self,
        token_floor: Option<u64>,
        admin_token: Option<&AccessToken>,
    ) -> Result<InitBody, Error> {
        self.change("init", &InitRequest::new(token_floor, admin_token)).await
    }

    /// As [`crate::Cluster::add`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::add`].
    pub async fn add(&self, peer: impl Into<String>) -> Result<AddBody, Error> {
        self.change("add", &AddRequest::new(peer)).await
    }

    /// As [`crate::Cluster::replace`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::replace`].
    pub async fn replace(&self, node_id: NodeId, peer: impl Into<String>) -> Result<ReplaceBody, Error> {
        self.change("replace", &ReplaceRequest::new(node_id.get(), peer)).await
    }

    /// As [`crate::Cluster::remove`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::remove`].
    pub async fn remove(&self, node_id: NodeId) -> Result<RemoveBody, Error> {
        self.change("remove", &RemoveRequest::new(node_id.get())).await
    }

    /// As [`crate::Cluster::remove_by_force`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::remove_by_force`].
    pub async fn remove_by_force(&self, node_id: NodeId) -> Result<RemoveBody, Error> {
        self.change("remove", &RemoveRequest::by_force(node_id.get())).await
    }

    /// As [`crate::Cluster::transfer`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::transfer`].
    pub async fn transfer(&self, to: Option<NodeId>) -> Result<TransferBody, Error> {
        self.change("transfer", &TransferRequest::new(to.map(NodeId::get))).await
    }

    /// As [`crate::Cluster::raise_level`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::raise_level`].
    pub async fn raise_level(&self, level: u32) -> Result<RaiseLevelBody, Error> {
        self.change("raise-level", &RaiseLevelRequest::new(level)).await
    }

    /// As [`crate::Cluster::policy`], but returns the response body.
    ///
    /// # Errors
    ///
    /// As [`crate::Cluster::policy`].
    pub async fn policy(&self) -> Result<PolicyAnswer, Error> {
        self.0.get("/policy", &[]).await
    }

    async fn change<T: DeserializeOwned>(&self, verb: &str, body: &impl Serialize) -> Result<T, Error> {
        self.0.call(HttpCall::post(format!("/cluster/{verb}"), body).within(CHANGED_WITHIN)).await
    }
}

impl Calls {
    /// The members and the policy.
    pub fn cluster(&self) -> ClusterCalls {
        ClusterCalls(self.clone())
    }
}
