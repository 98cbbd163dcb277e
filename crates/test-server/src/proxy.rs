//! The state of the proxy between clients and the node.

use crate::answers::{AnswerRules, LockOp};
use crate::journal::{NotedRequest, RequestJournal};
use crate::links::ClientLinks;
use crate::locked;
use crate::node::TestNode;
use axum::body::Body;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use kunci_server::service::Service;
use kunci_types::ResourceName;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;
use tokio::net::TcpStream;

/// How long an idle connection to the node is kept. It is less than a node waits for a connection's first bytes, so no request
/// is sent on a connection that the node is closing.
const NODE_IDLE_MAX: Duration = Duration::from_secs(5);

/// What all connections and the controls share.
pub(crate) struct FaultProxy {
    /// Locked for the whole of a control, so that controls take effect one after the other.
    pub(crate) node: tokio::sync::Mutex<TestNode>,
    /// Where the node listens. Clients never learn this address.
    pub(crate) node_address: SocketAddr,
    pub(crate) node_http: NodeHttpClient,
    /// Supplies the node's log position and revision for the error responses that the proxy makes itself.
    pub(crate) service: Service,
    pub(crate) links: ClientLinks,
    pub(crate) rules: Mutex<AnswerRules>,
    pub(crate) journal: Mutex<RequestJournal>,
}

impl FaultProxy {
    pub(crate) fn new(node: TestNode, node_address: SocketAddr) -> Self {
        Self {
            service: Service::new(node.replica().clone()),
            node: node.into(),
            node_address,
            node_http: node_client(),
            links: ClientLinks::default(),
            rules: Mutex::default(),
            journal: Mutex::default(),
        }
    }

    /// Waits until a request about locks may pass, chooses its fault, and adds it to the journal.
    pub(crate) async fn note(&self, op: LockOp, resources: &[ResourceName], request: &[u8]) -> NotedRequest {
        self.links.requests_pass().await;
        let fault = locked(&self.rules).take(op, resources);
        locked(&self.journal).add(op, resources, request, fault)
    }

    pub(crate) async fn connect(&self) -> io::Result<TcpStream> {
        let node = TcpStream::connect(self.node_address).await?;
        node.set_nodelay(true)?;
        Ok(node)
    }
}

/// The proxy's connections to the node.
pub(crate) type NodeHttpClient = Client<HttpConnector, Body>;

pub(crate) fn node_client() -> NodeHttpClient {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    Client::builder(TokioExecutor::new()).pool_idle_timeout(NODE_IDLE_MAX).set_host(false).build(connector)
}
