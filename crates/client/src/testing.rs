//! A server for the tests of programs that use locks: `kunci test-server`, as a child process.
//!
//! The process is the real server, not an imitation. All clients of a test share one clock. The crate's README has
//! a complete test.

mod journal;
mod process;

pub use journal::{AnswerFault, JournalEntry, RequestJournal, RequestKind};

use crate::client::Client;
use crate::client::builder::ClientBuilder;
use crate::error::Error;
use crate::lease::clock::MovableClock;
use crate::lease::state::Ending;
use crate::lease::timing::as_ms;
use crate::lock::held::HeldLock;
use crate::runtime::ClientRuntime;
use kunci_api::wire::Code;
use kunci_process::timeout;
use kunci_types::Owner;
use process::{ServerProcess, WITHIN};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::Mutex;

/// One node on loopback, with a clock that can be moved and faults that can be injected. It ends when this is
/// dropped, or when the test's process ends. It runs on real time, even if tokio's clock is paused.
///
/// Every command fails with a [`TestServerError`] when the server refuses it, or doesn't answer within a minute.
///
/// ```no_run
/// # use kunci_client::{testing::*, *};
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let server = TestServer::start().await?;
/// let lock = server.client().await?.lock("orders/42").acquire().await?;
/// server.lose(&lock).await?;
/// assert_eq!(lock.state(), State::Lost);
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct TestServer {
    process: ServerProcess,
    clock: MovableClock,
    clients: Mutex<Vec<Client>>,
}

/// The options of a [`TestServer`].
#[derive(Clone, Debug, Default)]
#[must_use = "nothing happens before `start`"]
pub struct TestServerBuilder {
    binary: Option<PathBuf>,
    requires_access: bool,
}

/// A test server didn't start, or didn't carry out a command.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct TestServerError(String);

impl TestServerBuilder {
    /// The program `kunci`. The default is the file that `KUNCI_BIN` names, or else `kunci` on the `PATH`.
    pub fn binary(mut self, binary: impl Into<PathBuf>) -> Self {
        self.binary = Some(binary.into());
        self
    }

    /// The server refuses clients without its [access token](TestServer::access_token).
    pub fn require_access(mut self) -> Self {
        self.requires_access = true;
        self
    }

    /// Starts the server, and waits until it serves.
    ///
    /// # Errors
    /// [`TestServerError`] if the program isn't found, exits, or doesn't serve within a minute.
    pub async fn start(self) -> Result<TestServer, TestServerError> {
        let runtime =
            ClientRuntime::own().map_err(|error| TestServerError(Error::no_thread(error).to_string()))?;
        let process = runtime.inside(ServerProcess::start(self, runtime.clone())).await?;
        Ok(TestServer { process, clock: MovableClock::default(), clients: Mutex::default() })
    }
}

impl TestServer {
    /// Starts a server with the default options.
    ///
    /// # Errors
    /// As [`TestServerBuilder::start`].
    pub async fn start() -> Result<Self, TestServerError> {
        Self::builder().start().await
    }

    /// Returns a builder with the default options.
    pub fn builder() -> TestServerBuilder {
        TestServerBuilder::default()
    }

    /// The server's address, as `host:port`. A client that is made from it directly keeps the machine's clock.
    pub fn endpoint(&self) -> &str {
        &self.process.endpoint
    }

    /// The access token of a server that requires access.
    pub fn access_token(&self) -> Option<&str> {
        Some(self.process.access_token.as_ref()?.reveal())
    }

    /// Connects a client whose clock moves with the server's, and which sends the server's access token.
    ///
    /// # Errors
    /// As [`ClientBuilder::connect`].
    pub async fn client(&self) -> Result<Client, Error> {
        self.client_with(|builder| builder).await
    }

    /// As [`Self::client`], with more options: `client_with(|client| client.owner("worker-7"))`.
    ///
    /// # Errors
    /// As [`ClientBuilder::connect`].
    pub async fn client_with(
        &self,
        options: impl FnOnce(ClientBuilder) -> ClientBuilder,
    ) -> Result<Client, Error> {
        let mut builder = Client::builder().clock(self.clock.clone());
        if let Some(token) = self.access_token() {
            builder = builder.access_token(token);
        }
        let client = options(builder).connect([self.endpoint()]).await?;
        self.clients.lock().await.push(client.clone());
        Ok(client)
    }

    /// Moves the clocks of the clients and of the server ahead, by whole milliseconds. Nothing is renewed during
    /// that time, as if the clients were suspended: a lock with less time left is lost, at its holder first.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn advance(&self, by: Duration) -> Result<(), TestServerError> {
        let ms = as_ms(by);
        // Otherwise a renewal could be sent at the new time and applied at the old one, and its holder would rely on
        // time that the lease doesn't have.
        self.process.post("clock", json!({ "prepare": true })).await?;
        self.clock.advance(Duration::from_millis(ms));
        self.process.post("clock", json!({ "advanceMs": ms })).await
    }

    /// Stops the clocks of the server and of the clients. Only [`Self::advance`] then makes a renewal due, or ends
    /// a lease, a wait or a retry timeout.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn freeze(&self) -> Result<(), TestServerError> {
        // The clients' clock stops last and starts first, so that it is never behind.
        self.process.post("clock", json!({ "frozen": true })).await?;
        self.clock.freeze();
        Ok(())
    }

    /// Lets the clocks run again.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn unfreeze(&self) -> Result<(), TestServerError> {
        self.clock.unfreeze();
        self.process.post("clock", json!({ "frozen": false })).await
    }

    /// Lets the lease of this lock expire now, and returns when its holder knows.
    ///
    /// # Errors
    ///
    /// As [`Self::lose_as`].
    pub async fn lose(&self, lock: &HeldLock) -> Result<(), TestServerError> {
        self.lose_as(lock, Ending::Expired).await
    }

    /// As [`Self::lose`], with another ending: expired, forced or abandoned.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if `how` is another ending, the holder doesn't learn of the loss within a minute, or the
    /// server refuses the command or doesn't answer. A lock that is already lost is an error too, because the
    /// resource may have another holder.
    pub async fn lose_as(&self, lock: &HeldLock, how: Ending) -> Result<(), TestServerError> {
        let resource = lock.resource().as_str();
        if let Some(loss) = lock.loss() {
            return Err(TestServerError(format!("expected a held lock on {resource}, but {loss}")));
        }
        self.end_lease(json!({ "resource": resource, "fencingToken": lock.grant_token().get() }), how)
            .await?;
        let lost = async { timeout(WITHIN, lock.lost()).await };
        self.process.runtime.inside(lost).await.map(drop).map_err(|_| {
            TestServerError(format!("the holder of {resource} doesn't hear of its loss: restore the links"))
        })
    }

    /// Ends the lease on a held resource as expired, forced or abandoned. Its holder may learn of it after this
    /// returns.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if `how` is another ending, or the server refuses the command or doesn't answer.
    pub async fn lose_resource(&self, resource: &str, how: Ending) -> Result<(), TestServerError> {
        self.end_lease(json!({ "resource": resource }), how).await
    }

    async fn end_lease(&self, mut order: Value, how: Ending) -> Result<(), TestServerError> {
        let how = match how {
            Ending::Expired => "expired",
            Ending::Forced => "forced",
            Ending::Abandoned => "abandoned",
            Ending::Released | Ending::Transferred | Ending::Unknown => {
                return Err(TestServerError(format!(
                    "no lease is lost as {how:?}: use Expired, Forced or Abandoned"
                )));
            }
        };
        order["how"] = how.into();
        self.process.post("lose", order).await
    }

    /// Drops the responses to these requests. The requests still take effect.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn drop_answers(&self, to: NextRequests) -> Result<(), TestServerError> {
        self.answers(to, json!({ "do": "drop" })).await
    }

    /// Delays the responses to these requests by this much real time. The requests still take effect.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn delay_answers(&self, to: NextRequests, by: Duration) -> Result<(), TestServerError> {
        self.answers(to, json!({ "do": "delay", "ms": as_ms(by) })).await
    }

    /// Refuses these requests with this code; they take no effect. For the codes about a lease, such as `held`, use
    /// [`Self::hold`] and [`Self::lose`].
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn refuse_answers(&self, to: NextRequests, code: Code) -> Result<(), TestServerError> {
        self.answers(to, json!({ "do": "refuse", "code": code })).await
    }

    async fn answers(&self, to: NextRequests, mut fault: Value) -> Result<(), TestServerError> {
        fault["op"] = json!(to.kind);
        fault["count"] = json!(to.count);
        fault["resource"] = json!(to.resource);
        self.process.post("answers", fault).await
    }

    /// Breaks the open connections. Clients can connect again at once.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn cut_links(&self) -> Result<(), TestServerError> {
        self.process.post("links", json!({ "do": "cut" })).await
    }

    /// Connections stay open and carry nothing, until [`Self::restore_links`].
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn silence_links(&self) -> Result<(), TestServerError> {
        self.process.post("links", json!({ "do": "silent" })).await
    }

    /// Ends the silence of `silence_links`: connections carry data again.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn restore_links(&self) -> Result<(), TestServerError> {
        self.process.post("links", json!({ "do": "back" })).await
    }

    /// Acquires a free resource for an hour under the owner `other`, as a competing client would.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the resource isn't free, or the server doesn't answer.
    pub async fn hold(&self, resource: &str) -> Result<(), TestServerError> {
        self.process.post("hold", json!({ "resource": resource })).await
    }

    /// As [`Self::hold`], with this owner and TTL. Nobody renews the lease.
    ///
    /// # Errors
    ///
    /// As [`Self::hold`].
    pub async fn hold_as(&self, resource: &str, owner: &Owner, ttl: Duration) -> Result<(), TestServerError> {
        self.process
            .post("hold", json!({ "resource": resource, "owner": owner.as_str(), "ttlMs": as_ms(ttl) }))
            .await
    }

    /// Releases what [`Self::hold`] has taken.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn release(&self, resource: &str) -> Result<(), TestServerError> {
        self.process.post("hold", json!({ "release": resource })).await
    }

    /// The cluster has no leader for this much real time. This returns at once.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn no_leader(&self, lasts: Duration) -> Result<(), TestServerError> {
        self.process.post("leader", json!({ "do": "none", "ms": as_ms(lasts) })).await
    }

    /// Ends [`Self::no_leader`] early.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn restore_leader(&self) -> Result<(), TestServerError> {
        self.process.post("leader", json!({ "do": "back" })).await
    }

    /// Ends all leases, waits and faults, empties the journal, and lets the clocks run. Fencing tokens go on
    /// growing.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn reset(&self) -> Result<(), TestServerError> {
        self.clock.unfreeze();
        self.process.post("reset", json!({})).await
    }

    /// The requests about locks and their answers, oldest first.
    ///
    /// # Errors
    ///
    /// [`TestServerError`] if the server refuses the command or doesn't answer.
    pub async fn journal(&self) -> Result<RequestJournal, TestServerError> {
        self.process.get("journal").await
    }

    /// Closes the clients, and waits until the server has ended.
    pub async fn close(self) {
        futures::future::join_all(self.clients.into_inner().iter().map(Client::close)).await;
        self.process.end().await;
    }
}

/// The requests that a fault applies to.
///
/// ```no_run
/// # use kunci_client::{testing::*, *};
/// # async fn example(server: TestServer) -> Result<(), Box<dyn std::error::Error>> {
/// server.drop_answers(NextRequests::of(RequestKind::Renew).resource("orders/42").count(3)).await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use = "it only selects requests for a fault"]
pub struct NextRequests {
    kind: RequestKind,
    count: u32,
    resource: Option<String>,
}

impl NextRequests {
    /// The next request of this kind.
    pub fn of(kind: RequestKind) -> Self {
        Self { kind, count: 1, resource: None }
    }

    /// Applies the fault to this many requests, at least 1. Each retry by a client counts as one.
    pub fn count(self, count: u32) -> Self {
        Self { count, ..self }
    }

    /// Applies the fault only to requests about this resource.
    pub fn resource(self, resource: impl Into<String>) -> Self {
        Self { resource: Some(resource.into()), ..self }
    }
}
