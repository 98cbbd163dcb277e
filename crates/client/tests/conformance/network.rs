//! The network between a client and the nodes, with faults.

use futures::future::BoxFuture;
use kunci_client::unstable::{BoxedStream, Connector};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, split};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

/// The network faults of some clients. A clone is another handle to the same.
#[derive(Clone, Debug)]
pub(crate) struct FaultyNetwork {
    /// Bytes are carried.
    open: Arc<watch::Sender<bool>>,
    /// Counts how often all connections were cut.
    cuts: Arc<watch::Sender<u64>>,
    /// The delay of each byte from a node.
    delay: Arc<watch::Sender<Duration>>,
}

impl FaultyNetwork {
    pub(crate) fn fine() -> Self {
        Self {
            open: Arc::new(watch::Sender::new(true)),
            cuts: Arc::new(watch::Sender::new(0)),
            delay: Arc::new(watch::Sender::new(Duration::ZERO)),
        }
    }

    /// From now on all bytes are held back, without an error.
    pub(crate) fn silent(&self) {
        self.open.send_replace(false);
    }

    /// From now on every answer takes this much longer.
    pub(crate) fn slow(&self, delay: Duration) {
        self.delay.send_replace(delay);
    }

    /// The bytes that were held back arrive, and later ones without a delay.
    pub(crate) fn back(&self) {
        self.delay.send_replace(Duration::ZERO);
        self.open.send_replace(true);
    }

    /// Every connection breaks.
    pub(crate) fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
    }
}

impl Connector for FaultyNetwork {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let node = TcpStream::connect(address).await?;
            node.set_nodelay(true)?;
            let (client, between) = tokio::io::duplex(64 * 1024);
            tokio::spawn(carry(between, node, self.clone()));
            Ok(Box::new(client) as BoxedStream)
        })
    }
}

async fn carry(client: DuplexStream, node: TcpStream, network: FaultyNetwork) {
    let mut cuts = network.cuts.subscribe();
    let (client_read, client_write) = split(client);
    let (node_read, node_write) = node.into_split();
    tokio::select! {
        () = one_way(client_read, node_write, &network, || Duration::ZERO) => {}
        () = one_way(node_read, client_write, &network, || *network.delay.borrow()) => {}
        _ = cuts.changed() => {}
    }
}

async fn one_way(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    network: &FaultyNetwork,
    delay: impl Fn() -> Duration,
) {
    let mut open = network.open.subscribe();
    let (under_way, mut arriving) = mpsc::unbounded_channel();
    let reading = async {
        let mut bytes = vec![0; 16 * 1024];
        loop {
            // A connection that broke ends like one that was closed.
            let count = from.read(&mut bytes).await.unwrap_or(0);
            let _ = under_way.send((Instant::now() + delay(), bytes[..count].to_vec()));
            if count == 0 {
                break;
            }
        }
        std::future::pending::<()>().await;
    };
    let writing = async {
        while let Some((at, bytes)) = arriving.recv().await {
            sleep_until(at).await;
            open.wait_for(|open| *open).await.unwrap();
            if bytes.is_empty() || to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = reading => {}
        () = writing => {}
    }
}
