//! The proxy between clients and the node. It accepts connections, and serves each in the protocol that its first bytes show.

use crate::answers::{AnswerRules, LockOp};
use crate::journal::{NotedRequest, RequestJournal};
use crate::links::ClientLinks;
use crate::node::TestNode;
use crate::{http, locked, native};
use kunci_api::Protocol;
use kunci_server::service::Service;
use kunci_types::ResourceName;
use std::io::{self, Cursor};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, copy_bidirectional, join};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};

/// The most open connections; a further one is closed.
const CONNECTIONS_MAX: usize = 10_000;
/// How long a connection may take to send the bytes that identify its protocol, as at a node.
const FIRST_BYTES_WITHIN: Duration = Duration::from_secs(10);
/// The pause after a failed accept, in which connections may end and free their file descriptors.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// What all connections and the controls share.
pub(crate) struct FaultProxy {
    /// Locked for the whole of a control, so that controls take effect one after the other.
    pub(crate) node: tokio::sync::Mutex<TestNode>,
    /// Where the node listens. Clients never learn this address.
    pub(crate) node_address: SocketAddr,
    pub(crate) node_http: http::NodeHttpClient,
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
            node_http: http::node_client(),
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

/// Serves clients for as long as the runtime lives.
pub(crate) async fn serve(listener: TcpListener, proxy: Arc<FaultProxy>) {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let Ok((client, _)) = listener.accept().await else {
            sleep(AGAIN_AFTER).await;
            continue;
        };
        let Ok(place) = Arc::clone(&places).try_acquire_owned() else { continue };
        let served = connection(client, Arc::clone(&proxy), proxy.links.cuts());
        // A connection that breaks concerns only its client, which sees it end.
        tokio::spawn(async move { drop((served.await, place)) });
    }
}

async fn connection(
    client: TcpStream,
    proxy: Arc<FaultProxy>,
    mut cuts: watch::Receiver<()>,
) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (mut from_client, to_client) = client.into_split();
    let (protocol, first) = timeout(FIRST_BYTES_WITHIN, recognize(&mut from_client)).await??;
    let from_client = Cursor::new(first).chain(from_client);
    match protocol {
        Protocol::Http => http::serve(join(from_client, to_client), &proxy).await,
        Protocol::Native => tokio::select! {
            biased;
            _ = cuts.changed() => Ok(()),
            served = native::serve(from_client, to_client, &proxy) => served,
        },
        // These protocols go to the node unchanged, which tells the client why it doesn't serve them.
        Protocol::Http2 | Protocol::Tls | Protocol::Redis | Protocol::Unknown => {
            let (mut client, mut node) = (join(from_client, to_client), proxy.connect().await?);
            timeout(FIRST_BYTES_WITHIN, copy_bidirectional(&mut client, &mut node)).await?.map(drop)
        }
    }
}

/// Reads as many bytes as it takes to know the protocol.
async fn recognize(client: &mut (impl AsyncRead + Unpin)) -> io::Result<(Protocol, Vec<u8>)> {
    let mut first = Vec::new();
    loop {
        first.push(client.read_u8().await?);
        if let Some(protocol) = Protocol::of(&first) {
            return Ok((protocol, first));
        }
    }
}
