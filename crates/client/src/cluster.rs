//! Reads and changes the members and the policy of a cluster, for programs that operate one.
//!
//! The leader checks whether a change is safe.

mod answers;
mod status;

use crate::calls::{CHANGED_WITHIN, Calls, ClusterCalls};
use crate::client::Client;
use crate::error::Error;
use crate::protocol::http_call::HttpCall;
use kunci_api::wire::{
    AddBody, AddRequest, InitBody, InitRequest, PolicyAnswer, PolicyBody, PolicyChangeRequest,
    RaiseLevelBody, RaiseLevelRequest, RemoveBody, RemoveRequest, ReplaceBody, ReplaceRequest, TransferBody,
    TransferRequest,
};
use serde::Serialize;

pub use answers::{AddedMember, ChangeEffect, ClusterMember, ClusterStatus, FormedCluster, PolicyInForce};
pub use kunci_api::wire::AccessToken;
pub use kunci_types::{ClusterPolicy as Policy, LogIndex, NodeId, NodeRole};

/// A handle to read and change the members and the policy of a cluster. [`Client::cluster`] returns it.
///
/// ```
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
/// # fn main() { node::run(async |address| {
/// # let client = kunci_client::Client::connect([address]).await?;
/// let cluster = client.cluster();
/// let status = cluster.status().await?;
/// assert_eq!((status.leader, status.members.len()), (Some(kunci_client::NodeId::new(1)), 1));
///
/// let changed = cluster.change_policy(|limits| limits.ttl_ms_max = 600_000).await?;
/// assert_eq!(changed.policy.ttl_ms_max, 600_000);
/// # Ok(()) }) }
/// ```
#[derive(Clone, Debug)]
pub struct Cluster(Calls);

impl Client {
    /// The members and the policy of this client's cluster.
    pub fn cluster(&self) -> Cluster {
        Cluster(Calls::of(self))
    }
}

/// Defines each call for [`ClusterCalls`], which returns the response body, and for [`Cluster`], which reads it into a stable type.
macro_rules! cluster_calls {
    ($(
        $(#[$doc:meta])*
        fn $name:ident($($argument:ident: $type:ty),*) -> $answer:ty {
            send: $call:expr,
            read: |$body:ident: $body_type:ty| $read:expr,
        }
    )*) => {
        impl ClusterCalls {$(
            #[doc = concat!("As [`Cluster::", stringify!($name), "`], but returns the response body.")]
            pub async fn $name(&self, $($argument: $type),*) -> Result<$body_type, Error> {
                self.0.call($call).await
            }
        )*}

        impl Cluster {$(
            $(#[$doc])*
            pub async fn $name(&self, $($argument: $type),*) -> Result<$answer, Error> {
                let $body = self.0.cluster().$name($($argument),*).await?;
                Ok($read)
            }
        )*}
    };
}

cluster_calls! {
    /// Forms a cluster with the client's only node as its first member. Every fencing token will be larger than
    /// `token_floor`, for a cluster that takes the place of another one. With `admin_token`, access is required from the
    /// start, and this token belongs to the first administrator.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`AlreadyFormed`](crate::Code::AlreadyFormed) if the node
    /// belongs to a cluster already, [`Invalid`](crate::ErrorKind::Invalid) if `token_floor` is above 2^52, and the
    /// [common errors](crate::Error#common-errors).
    fn form(token_floor: Option<u64>, admin_token: Option<&AccessToken>) -> FormedCluster {
        send: change("init", &InitRequest::new(token_floor, admin_token)),
        read: |body: InitBody| FormedCluster::read(body),
    }

    /// Adds the new node whose peer address is `peer`, a `host:port`. It becomes a voter by itself once it has caught up;
    /// [`Cluster::status`] shows this.
    ///
    /// # Errors
    /// - [`Invalid`](crate::ErrorKind::Invalid) if `peer` isn't a `host:port`.
    /// - [`Unavailable`](crate::ErrorKind::Unavailable) with [`PeerUnreachable`](crate::Code::PeerUnreachable) if
    ///   no node answers there.
    /// - [`Refused`](crate::ErrorKind::Refused) if that node can't join, for example with
    ///   [`AlreadyFormed`](crate::Code::AlreadyFormed), or with [`ChangeInProgress`](crate::Code::ChangeInProgress)
    ///   while another change is under way.
    /// - The [common errors](crate::Error#common-errors).
    fn add(peer: impl Into<String>) -> AddedMember {
        send: change("add", &AddRequest::new(peer)),
        read: |body: AddBody| AddedMember::read(&body),
    }

    /// Adds the new node at `peer`. Once it has caught up, it takes the place of the member `node_id` in one step.
    /// Returns the id of the new node.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let new_id = client.cluster().replace(NodeId::new(3), "10.0.0.4:7401").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Cluster::add`]. Also [`Refused`](crate::ErrorKind::Refused) with
    /// [`UnknownNode`](crate::Code::UnknownNode) if there is no such member.
    fn replace(node_id: NodeId, peer: impl Into<String>) -> NodeId {
        send: change("replace", &ReplaceRequest::new(node_id.get(), peer)),
        read: |body: ReplaceBody| NodeId::new(body.node_id),
    }

    /// Removes a member, unless the others would have no quorum.
    ///
    /// # Errors
    /// - [`Refused`](crate::ErrorKind::Refused) with [`UnknownNode`](crate::Code::UnknownNode) if there is no such
    ///   member, with [`UnsafeChange`](crate::Code::UnsafeChange) if the others would have no quorum, or with
    ///   [`ChangeInProgress`](crate::Code::ChangeInProgress) while another change is under way.
    /// - The [common errors](crate::Error#common-errors).
    fn remove(node_id: NodeId) -> ChangeEffect {
        send: change("remove", &RemoveRequest::new(node_id.get())),
        read: |body: RemoveBody| ChangeEffect::read(&body),
    }

    /// Removes a member even if the others aren't known to have a quorum.
    ///
    /// # Errors
    /// As [`Cluster::remove`], without the check of the quorum. The last voter still can't be removed.
    fn remove_by_force(node_id: NodeId) -> ChangeEffect {
        send: change("remove", &RemoveRequest::by_force(node_id.get())),
        read: |body: RemoveBody| ChangeEffect::read(&body),
    }

    /// Hands leadership over to the member `to`, or to the most suitable one. Returns the new leader.
    ///
    /// # Errors
    /// [`Refused`](crate::ErrorKind::Refused) with [`UnknownNode`](crate::Code::UnknownNode) if there is no such
    /// member, or with [`NotReady`](crate::Code::NotReady) if it can't take over yet, and the [common
    /// errors](crate::Error#common-errors).
    fn transfer(to: Option<NodeId>) -> NodeId {
        send: change("transfer", &TransferRequest::new(to.map(NodeId::get))),
        read: |body: TransferBody| NodeId::new(body.leader),
    }

    /// Raises the feature level to `level`, and returns the level in force. No node can go back to a release below it afterwards.
    ///
    /// # Errors
    /// - [`Refused`](crate::ErrorKind::Refused) with [`VersionTooOld`](crate::Code::VersionTooOld) if a member
    ///   doesn't know the level.
    /// - [`Unavailable`](crate::ErrorKind::Unavailable) with [`PeerUnreachable`](crate::Code::PeerUnreachable) if a
    ///   member doesn't answer.
    /// - The [common errors](crate::Error#common-errors).
    fn raise_level(level: u32) -> u32 {
        send: change("raise-level", &RaiseLevelRequest::new(level)),
        read: |body: RaiseLevelBody| body.feature_level,
    }

    /// The limits in force, and the revision at which they were set.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    fn policy() -> PolicyInForce {
        send: HttpCall::get("/policy"),
        read: |body: PolicyAnswer| PolicyInForce::read(&body),
    }

}

impl Cluster {
    /// The members and the leader, as one node knows them. This needs no quorum. If the first node that answers knows no leader,
    /// the nodes at the other addresses are asked too, and the answer is that of the node which knows the most.
    ///
    /// # Errors
    /// Only the [common errors](crate::Error#common-errors).
    pub async fn status(&self) -> Result<ClusterStatus, Error> {
        self.0.cluster().status().await.map(ClusterStatus::read)
    }

    /// Reads the limits in force, lets `change` edit them, and sets the result. A new hold limit reaches a held lease at its
    /// next renewal, and in a session only if it is longer. No other limit affects held leases or waiters.
    ///
    /// # Errors
    /// - [`Refused`](crate::ErrorKind::Refused) with [`PolicyChanged`](crate::Code::PolicyChanged) if another
    ///   client changed the limits in between.
    /// - [`Invalid`](crate::ErrorKind::Invalid) if the new limits are invalid.
    /// - The [common errors](crate::Error#common-errors).
    pub async fn change_policy(&self, change: impl FnOnce(&mut Policy)) -> Result<PolicyInForce, Error> {
        let PolicyInForce { mut policy, set_at_revision } = self.policy().await?;
        change(&mut policy);
        let limits = match serde_json::to_value(PolicyBody::from(&policy)) {
            Ok(serde_json::Value::Object(limits)) => limits,
            Ok(_) | Err(_) => return Err(Error::invalid("the limits aren't a JSON object".to_owned())),
        };
        let request = PolicyChangeRequest::new(set_at_revision, limits);
        let request = request.map_err(|invalid| Error::invalid(invalid.to_string()))?;
        self.0.change_policy(&request).await.map(|changed| PolicyInForce::read(&changed.body))
    }
}

fn change(verb: &str, body: &impl Serialize) -> HttpCall {
    HttpCall::post(format!("/cluster/{verb}"), body).within(CHANGED_WITHIN)
}
