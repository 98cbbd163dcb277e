//! The client: the handle from which a program asks for locks.

pub(crate) mod adopt;
pub(crate) mod builder;
pub(crate) mod election;

use crate::context::ClientContext;
use crate::error::Error;
use crate::lock::options::{AskedNames, LockRequest};
use crate::protocol::request::Request;
use crate::protocol::response::Decision;
use crate::protocol::status::Status;
use crate::session::AskOwner as _;
use builder::ClientBuilder;
use election::Election;
use kunci_api::wire::ListedBody;
use kunci_process::timeout;
use kunci_types::ResourceName;
use std::sync::Arc;
use std::time::Duration;

/// How long a closing client waits for its acquires to end.
const ENDS_WITHIN: Duration = Duration::from_millis(200);

/// A client of one cluster. A clone is another handle to the same connections and the same renewing task.
///
/// ```
/// # include!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/doc/node.inc"));
/// # fn main() { node::run(async |address| {
/// use kunci_client::{Client, Status};
/// use std::time::Duration;
///
/// let client = Client::builder().owner("worker-7").connect([address]).await?;
/// let lock = client.lock("orders/42").wait(Duration::from_secs(10)).acquire().await?;
///
/// let status = client.status("orders/42").await?;
/// assert!(matches!(status, Status::Held { holder, .. } if holder == "worker-7"));
///
/// lock.release().await?;
/// # Ok(()) }) }
/// ```
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) context: Arc<ClientContext>,
}

impl Client {
    /// Connects to a cluster through the addresses of its nodes, each as `host:port`, with the default options. One
    /// address is enough to find the leader; several survive the loss of one.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example() -> Result<(), Error> {
    /// let client = Client::connect(["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"]).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// - [`Invalid`](crate::ErrorKind::Invalid) if there is no address, or one is malformed.
    /// - [`Unreachable`](crate::ErrorKind::Unreachable) if no address answers.
    pub async fn connect(addresses: impl IntoIterator<Item = impl Into<String>>) -> Result<Self, Error> {
        Self::builder().connect(addresses).await
    }

    /// Connects to the cluster that `KUNCI_ENDPOINTS` and [the other variables](ClientBuilder::connect_from_env) describe.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example() -> Result<(), Error> {
    /// // KUNCI_ENDPOINTS=10.0.0.1:7400,10.0.0.2:7400
    /// let client = Client::from_env().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`ClientBuilder::connect_from_env`].
    pub async fn from_env() -> Result<Self, Error> {
        Self::builder().connect_from_env().await
    }

    /// Returns a builder with the default options.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Prepares a request for a lock on `resource`: 1 to 256 bytes of UTF-8 in NFC.
    pub fn lock(&self, resource: impl AsRef<str>) -> LockRequest {
        LockRequest::new(self.context.clone(), AskedNames::One(ResourceName::parse(resource.as_ref())))
    }

    /// Prepares one request for exclusive locks on 1 to 16 different resources, in any order. They are granted, renewed,
    /// lost and released together, as one [`HeldLock`](crate::HeldLock). Over the native protocol the names must fit
    /// into one line of 4,096 bytes. For any few of a longer list, see [`LockRequest::any`].
    ///
    /// Such requests never deadlock with each other. But while one waits, it holds up the queues in which it is first, so
    /// a program that holds one lock and then waits for another can deadlock with it: ask for all at once.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let both = client.locks(["accounts/7", "accounts/3"]).acquire().await?;
    /// # Ok(()) }
    /// ```
    pub fn locks(&self, resources: impl IntoIterator<Item = impl Into<String>>) -> LockRequest {
        LockRequest::new(
            self.context.clone(),
            AskedNames::Several(resources.into_iter().map(Into::into).collect()),
        )
    }

    /// Prepares an election, whose leader is the holder of the lock on `resource`.
    pub fn election(&self, resource: impl AsRef<str>) -> Election {
        Election::new(self, resource.as_ref())
    }

    /// The status of a resource: its holder and its queue.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// if let Status::Held { holder, queue_length, .. } = client.status("orders/42").await? {
    ///     println!("{holder} holds it, and {queue_length} wait");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if the name is invalid, and the [common
    /// errors](crate::Error#common-errors). The request is repeated for 5 s at most.
    pub async fn status(&self, resource: impl AsRef<str>) -> Result<Status, Error> {
        Status::read(ask_status(&self.context, resource.as_ref()).await?)
    }

    /// The [metadata](LockRequest::metadata) of a resource's oldest lease; `None` if it is free, or the lease has none.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// let lock = client.lock("deploys/shop").metadata("version 7").acquire().await?;
    /// assert_eq!(client.metadata("deploys/shop").await?.as_deref(), Some("version 7"));
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Client::status`].
    pub async fn metadata(&self, resource: impl AsRef<str>) -> Result<Option<String>, Error> {
        Ok(ask_status(&self.context, resource.as_ref()).await?.metadata)
    }

    /// The id of the cluster that was connected last. It changes when another cluster answers under the same addresses.
    pub fn cluster_id(&self) -> Option<String> {
        self.context.cells.home.links.cluster().or_else(|| self.context.http.cluster())
    }

    /// Refuses new locks, ends the acquires that wait, and returns when the work in the background is done: releases of
    /// dropped locks, and cancellations. This takes 10 s at most. Locks that are still held stay held and renewed.
    /// Sessions without a held lock are ended, but a lease that was [left](crate::HeldLock::leave) isn't released.
    ///
    /// ```no_run
    /// # use kunci_client::*;
    /// # async fn example(client: Client) -> Result<(), Error> {
    /// drop(client.lock("orders/42").acquire().await?);
    /// client.close().await; // waits for the release
    /// # Ok(()) }
    /// ```
    pub async fn close(&self) {
        self.context.closed.cancel();
        self.context.acquiring.close();
        // An acquire that isn't polled can't end, and must not delay this.
        let ending = async { timeout(ENDS_WITHIN, self.context.acquiring.wait()).await };
        let _ = self.context.runtime.inside(ending).await;
        self.context.cells.settle().await;
    }

    pub(crate) fn context(&self) -> &Arc<ClientContext> {
        &self.context
    }
}

/// Asks the cell that owns the resource.
async fn ask_status(context: &ClientContext, resource: &str) -> Result<ListedBody, Error> {
    let request = Request::Status { resource: ResourceName::parse(resource).map_err(Error::invalid)? };
    context.runtime.inside(context.cells.ask_owner(&request)).await?.expect(|decision| match decision {
        Decision::Status(body) => Some(body.status),
        _ => None,
    })
}
