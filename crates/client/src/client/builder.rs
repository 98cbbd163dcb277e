//! The options of a client, and how they make one.

mod environment;

use crate::cells::ClientCells;
use crate::client::Client;
use crate::context::ClientContext;
use crate::error::{Certainty, Error, ErrorKind, Retry};
use crate::keeper::hooks::{InstalledHooks, LockHooks};
use crate::lease::clock::{LeaseClock, MovableClock};
use crate::links::Links;
use crate::lock::acquire::WAITING_MAX;
use crate::network::access_secret::AccessSecret;
use crate::network::connector::NodeConnector;
use crate::network::endpoints::Endpoints;
use crate::network::http::HttpServer;
use crate::network::tls::{Tls, TlsFiles};
use crate::protocol::http_call::HttpCall;
use crate::protocol::random::RequestIds;
use crate::protocol::request::Request;
use crate::retry::configured::RetrySettings;
use crate::retry::report::FailureReport;
use crate::runtime::ClientRuntime;
use crate::session::pool::{SessionMode, Sessions};
use kunci_api::wire::native::Secret;
use kunci_process::{BootClock, Network, Process};
use kunci_types::Owner;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long a request is repeated while there is no leader or no quorum.
const RETRY_TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// The options of a client.
///
/// ```no_run
/// # use {kunci_client::*, std::time::Duration};
/// # async fn example() -> Result<(), Error> {
/// let client = Client::builder()
///     .owner("worker-7")
///     .retry_timeout(Duration::from_secs(20))
///     .ca("/etc/kunci/ca.pem")
///     .access_token_file("/etc/kunci/worker.token")
///     .connect(["locks.example.org:7400"])
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use = "nothing happens before `connect`"]
pub struct ClientBuilder {
    owner: Option<String>,
    retry_timeout: Duration,
    outage: Duration,
    keeps_waiters: bool,
    answer_within: Option<Duration>,
    clock: LeaseClock,
    network: Network,
    has_own_runtime: bool,
    tls: TlsFiles,
    secret: SecretSource,
    takes_best_effort: Option<bool>,
    sessions: SessionMode,
    discovers: bool,
    hooks: Option<InstalledHooks>,
}

/// Where the access token is from.
#[derive(Clone, Debug, Default)]
enum SecretSource {
    #[default]
    Nowhere,
    Given(Secret),
    File(PathBuf),
}

impl Default for ClientBuilder {
    fn default() -> Self {
        Self {
            owner: None,
            retry_timeout: RETRY_TIMEOUT_DEFAULT,
            outage: Duration::ZERO,
            keeps_waiters: true,
            answer_within: None,
            clock: LeaseClock::Boot(BootClock::current()),
            network: Network::current(),
            // A simulation runs all its processes on one thread.
            has_own_runtime: Process::current().is_none(),
            tls: TlsFiles::default(),
            secret: SecretSource::default(),
            takes_best_effort: None,
            sessions: SessionMode::OnlyIfGuarded,
            discovers: true,
            hooks: None,
        }
    }
}

impl ClientBuilder {
    /// The owner of this client's locks, for people to read: 1 to 128 bytes. The default is the host name and the
    /// process id.
    pub fn owner(mut self, owner: impl Into<String>) -> Self {
        self.owner = Some(owner.into());
        self
    }

    /// How long a request is repeated while servers answer that they can't decide, as
    /// during an election or without a quorum. The default is 5 s. An acquire that gets no answer fails this long after its
    /// wait, or 5 s after it if that is later. Zero turns retries off. An acquire that may be in the queue goes on at least until
    /// its wait is over.
    pub fn retry_timeout(mut self, retry_timeout: Duration) -> Self {
        self.retry_timeout = retry_timeout;
        self
    }

    /// Limits how long an acquire goes on, under its request id, while no server can be reached at all. While servers can't
    /// decide, the [retry timeout](Self::retry_timeout) is then the limit.
    ///
    /// By default an acquire that may be in the queue goes on through both until its wait is over, and any other request fails
    /// once every connection was tried.
    pub fn through_outages(self, outage: Duration) -> Self {
        Self { outage, keeps_waiters: false, ..self }
    }

    /// Repeats each request for this long while no server can be reached. An acquire that may be in the queue still goes on
    /// until its wait is over.
    #[doc(hidden)]
    pub fn retry_unreachable(mut self, outage: Duration) -> Self {
        self.outage = outage;
        self
    }

    /// How long the answer to a renewal may take before another connection is tried. It has to fit into the TTL of each
    /// lock. The default is a sixth of the TTL, from 100 ms to 5 s.
    pub fn answer_within(mut self, answer_within: Duration) -> Self {
        self.answer_within = Some(answer_within);
        self
    }

    /// Accepts locks from a priority cluster, where a lock may get two holders. Use it for locks that only save
    /// work, or whose data a fence protects. Without it such a cluster's locks are refused with
    /// [`Code::BestEffort`](crate::Code).
    pub fn best_effort(mut self, is_taken: bool) -> Self {
        self.takes_best_effort = Some(is_taken);
        self
    }

    /// Keeps all locks of one TTL in a session, with one request in each renewal interval however many they are. They then
    /// turn uncertain and lost together. The default is on under `kunci guard`, and otherwise off.
    ///
    /// A lock with a [request id](crate::LockRequest::request_id) of your own and an adopted lock are still renewed singly.
    pub fn sessions(mut self, is_on: bool) -> Self {
        self.sessions = if is_on { SessionMode::On } else { SessionMode::Off };
        self
    }

    /// Whether the client also connects to the members that the nodes name, so that it can outlive the nodes at its given
    /// addresses. The default is on. Turn it off if all traffic has to pass a proxy. Lists and watches go to such a member only
    /// while the given addresses fail. Redirects to a leader or to another cell are followed in any case.
    pub fn discover(mut self, is_on: bool) -> Self {
        self.discovers = is_on;
        self
    }

    /// Uses TLS with every address, and trusts nodes whose certificates are signed by an authority in this PEM file,
    /// such as the `ca.pem` of `kunci cert ca`. An `https://` address doesn't need this if the system knows the
    /// authority.
    pub fn ca(mut self, file: impl Into<PathBuf>) -> Self {
        self.tls.ca = Some(file.into());
        self
    }

    /// Sets the client certificate and its key for TLS. Both are PEM files, and are read again for each connection.
    pub fn certificate(mut self, cert: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.tls.cert = Some((cert.into(), key.into()));
        self
    }

    /// Authenticates with this access token. To replace the token while the program runs, use
    /// [`Self::access_token_file`].
    pub fn access_token(mut self, token: impl Into<String>) -> Self {
        self.secret = SecretSource::Given(Secret::new(token));
        self
    }

    /// Authenticates with the access token in this file. The file is read again when a node refuses the token.
    pub fn access_token_file(mut self, file: impl Into<PathBuf>) -> Self {
        self.secret = SecretSource::File(file.into());
        self
    }

    /// Calls these hooks for each lock of the client.
    pub fn hooks(mut self, hooks: impl LockHooks) -> Self {
        self.hooks = Some(InstalledHooks(Arc::new(hooks)));
        self
    }

    /// Counts leases by a clock that a test moves.
    #[doc(hidden)]
    pub fn clock(mut self, clock: MovableClock) -> Self {
        self.clock = LeaseClock::Movable(clock);
        self
    }

    /// Starts no thread, and renews the locks on the runtime in which the client is built. That is for programs that never block
    /// this runtime, and have to control their threads.
    #[doc(hidden)]
    pub fn on_callers_runtime(mut self) -> Self {
        self.has_own_runtime = false;
        self
    }

    /// Connects to the cluster. The locks are renewed on a thread of the library, which all clients of the process share. So
    /// they are kept while the program blocks its runtime, or pauses its clock.
    ///
    /// # Errors
    /// The errors of [`ClientBuilder::build`], and [`Unreachable`](crate::ErrorKind::Unreachable) if no address
    /// answers.
    pub async fn connect(
        self,
        addresses: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Client, Error> {
        let client = self.build(addresses)?;
        if client.context.cells.home.links.are_http() {
            client.context.send(&Request::Call(HttpCall::get("/livez"))).await?;
        } else if let Err(why) = client.context.cells.home.links.any_up().await {
            let detail = format!("no server can be reached: {why}");
            let retry = Retry::After(Duration::from_secs(1));
            return Err(Error::new(ErrorKind::Unreachable, Certainty::NotApplied, retry, detail));
        }
        Ok(client)
    }

    /// Creates the client without connecting: the first request connects.
    ///
    /// # Errors
    /// [`Invalid`](crate::ErrorKind::Invalid) if an address or the owner is invalid, the access token or a TLS file
    /// can't be read or used, or the TLS options contradict the addresses. [`Unreachable`](crate::ErrorKind::Unreachable) if
    /// the thread that renews locks can't be started.
    pub fn build(self, addresses: impl IntoIterator<Item = impl Into<String>>) -> Result<Client, Error> {
        let addresses = addresses.into_iter().map(Into::into);
        let endpoints = Endpoints::new(addresses).map_err(Error::invalid)?;
        let owner = self.owner.unwrap_or_else(default_owner);
        let owner = Owner::parse(&owner).map_err(Error::invalid)?;
        let (network, files) = (self.network, self.tls);
        let is_tls = speaks_tls(&endpoints, &files)?;
        let secret = match self.secret {
            SecretSource::Nowhere => Ok(AccessSecret::default()),
            SecretSource::Given(token) => AccessSecret::given(token.reveal()),
            SecretSource::File(file) => AccessSecret::in_file(file),
        };
        let secret = secret.map_err(Error::invalid)?;
        let connector = |protocol| {
            let tls = is_tls.then(|| Tls::load(&files, protocol)).transpose().map_err(Error::invalid)?;
            let mut connector = NodeConnector::new(network.clone(), tls, secret.clone());
            (connector.takes_best_effort, connector.discovers) =
                (self.takes_best_effort == Some(true), self.discovers);
            Ok::<_, Error>(connector)
        };
        let runtime = match self.has_own_runtime {
            true => ClientRuntime::own().map_err(Error::no_thread)?,
            false => ClientRuntime::Callers,
        };
        let _inside = runtime.enter();
        let over_http = connector(b"http/1.1")?;
        let server = |url: &String| HttpServer::new(url, over_http.clone());
        let servers: Vec<HttpServer> = endpoints.urls(is_tls).iter().map(server).collect();
        let links = match endpoints.are_urls() {
            true => Links::http(servers.clone(), self.clock.clone()),
            false => Links::lines(endpoints.addresses(), self.clock.clone(), connector(b"kunci/1")?),
        };
        let http = if links.are_http() { links.clone() } else { links.http_to_same_nodes(servers.clone()) };
        Ok(Client {
            context: Arc::new(ClientContext {
                cells: Arc::new(ClientCells::new(links, Sessions::new(self.sessions))),
                http,
                servers,
                retry: RetrySettings {
                    timeout: self.retry_timeout,
                    outage: self.outage,
                    keeps_waiters: self.keeps_waiters,
                    failures: FailureReport::default(),
                },
                clock: self.clock,
                runtime: runtime.clone(),
                owner,
                answer_within: self.answer_within,
                closed: CancellationToken::new(),
                acquiring: TaskTracker::new(),
                waiting: Semaphore::new(WAITING_MAX),
                request_ids: RequestIds::default(),
                hooks: self.hooks,
                keys: AtomicU64::new(0),
            }),
        })
    }
}

/// Whether the addresses and the files ask for TLS. Options that contradict each other are refused, because secrets
/// could be sent in plain text.
fn speaks_tls(endpoints: &Endpoints, files: &TlsFiles) -> Result<bool, Error> {
    let is_named = files.ca.is_some() || files.cert.is_some();
    match endpoints.scheme() {
        Some("https") => Ok(true),
        Some(_) if is_named => Err(Error::invalid(
            "http:// speaks no TLS, and an authority or a certificate was named; use https://",
        )),
        Some(_) => Ok(false),
        None if files.ca.is_none() && is_named => Err(Error::invalid(
            "a certificate is shown over TLS only; name the cluster's authority with --ca",
        )),
        None => Ok(is_named),
    }
}

/// `host-pid`, so that people see which process holds a lock.
fn default_owner() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let host: String = host.chars().filter(char::is_ascii_graphic).take(100).collect();
    let host = if host.is_empty() { "unnamed".to_owned() } else { host };
    format!("{host}-{}", std::process::id())
}
