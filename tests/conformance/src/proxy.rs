//! A proxy between one driver and the nodes, which injects network faults.
//!
//! It rewrites redirects so that they lead through the proxy again, and never changes the outcome in an answer.

use crate::log::SharedLog;
use crate::nodes::NODES;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The listen backlog. It is large because all clients of a soak test connect at the same moment.
const BACKLOG: u32 = 4_096;

/// What is wrong with a network now.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkFaults {
    /// Connections are accepted, and all lines are held back.
    pub(crate) is_silent: bool,
    /// How much longer each answer takes.
    pub(crate) delay: Duration,
    /// A connection breaks when this number changes.
    pub(crate) cuts: u64,
    /// The index of a node whose connections break at once.
    pub(crate) unreachable: Option<usize>,
    /// The next answer that begins with this text is lost.
    pub(crate) drops: Option<&'static str>,
    /// Imitates a newer server: each answer gets an unknown field, and is followed by an unknown line.
    pub(crate) is_newer: bool,
}

/// One listener for each node. Dropping it ends all its connections.
pub(crate) struct LineProxy {
    routes: Arc<ProxyRoutes>,
    _listeners: JoinSet<()>,
}

struct ProxyRoutes {
    nodes: [SocketAddr; NODES],
    own: Vec<SocketAddr>,
    faults: watch::Sender<LinkFaults>,
    requests: AtomicUsize,
    log: Option<SharedLog>,
}

impl LineProxy {
    /// Listens at the nodes' host, so that a client of another scenario never finds one of these ports.
    pub(crate) fn start(nodes: [SocketAddr; NODES], log: Option<SharedLog>) -> io::Result<Self> {
        let listen = |node: &SocketAddr| {
            let socket = TcpSocket::new_v4()?;
            socket.bind(SocketAddr::new(node.ip(), 0))?;
            socket.listen(BACKLOG)
        };
        let listeners = nodes.iter().map(listen).collect::<io::Result<Vec<_>>>()?;
        let own = listeners.iter().map(TcpListener::local_addr).collect::<io::Result<_>>()?;
        let faults = watch::Sender::default();
        let routes = Arc::new(ProxyRoutes { nodes, own, faults, requests: AtomicUsize::new(0), log });
        let accepting =
            listeners.into_iter().enumerate().map(|(node, listener)| routes.clone().accept(node, listener));
        Ok(Self { _listeners: accepting.collect(), routes })
    }

    /// The addresses for the client, in the order of the nodes.
    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.routes.own
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut LinkFaults)) {
        self.routes.faults.send_modify(change);
    }

    pub(crate) fn faults(&self) -> LinkFaults {
        self.routes.faults.borrow().clone()
    }

    /// How many lines the client has sent.
    pub(crate) fn requests(&self) -> usize {
        self.routes.requests.load(Ordering::Relaxed)
    }
}

impl ProxyRoutes {
    async fn accept(self: Arc<Self>, node: usize, listener: TcpListener) {
        let mut connections = JoinSet::new();
        while let Ok((client, _)) = listener.accept().await {
            while connections.try_join_next().is_some() {}
            connections.spawn(self.clone().carry(node, client));
        }
    }

    async fn carry(self: Arc<Self>, node: usize, mut client: TcpStream) -> io::Result<()> {
        let mut faults = self.faults.subscribe();
        let cuts = faults.borrow().cuts;
        let mut server = TcpStream::connect(self.nodes[node]).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        tokio::select! {
            biased;
            _ = faults.wait_for(|faults| faults.cuts != cuts || faults.unreachable == Some(node)) => {}
            () = self.one_way(from_client, to_server, |line| Some(self.request(node, line))) => {}
            () = self.one_way(from_server, to_client, |line| self.answer(node, line)) => {}
        }
        self.note(node, "closed", "");
        Ok(())
    }

    /// Forwards lines in one direction until the connection ends. `treat` returns a line's delay and the text
    /// to deliver, or `None` to drop it.
    async fn one_way(
        &self,
        from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        treat: impl Fn(&str) -> Option<(Duration, String)>,
    ) {
        let (sent, mut under_way) = mpsc::unbounded_channel();
        let reading = async move {
            let mut lines = BufReader::new(from).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                if let Some((delay, line)) = treat(&line) {
                    let _ = sent.send((Instant::now() + delay, line));
                }
            }
        };
        let writing = async {
            let mut faults = self.faults.subscribe();
            loop {
                let next = under_way.recv().await;
                // A silent network holds back the end of a connection too.
                drop(faults.wait_for(|faults| !faults.is_silent).await);
                let Some((arrives_at, line)) = next else { break };
                if arrives_at > Instant::now() {
                    sleep_until(arrives_at).await;
                }
                // The other direction notices a connection that has broken.
                let _ = to.write_all(line.as_bytes()).await;
            }
        };
        tokio::join!(reading, writing);
    }

    fn request(&self, node: usize, line: &str) -> (Duration, String) {
        self.note(node, "is asked", line);
        self.requests.fetch_add(1, Ordering::Relaxed);
        (Duration::ZERO, format!("{line}\n"))
    }

    fn answer(&self, node: usize, line: &str) -> Option<(Duration, String)> {
        if self
            .faults
            .send_if_modified(|faults| faults.drops.take_if(|head| line.starts_with(*head)).is_some())
        {
            self.note(node, "answers in vain", line);
            return None;
        }
        self.note(node, "answers", line);
        let mut line = format!("{line}\n");
        if line.starts_with(['M', 'W']) {
            for (node, own) in self.nodes.iter().zip(&self.own) {
                line = line.replace(&format!(" leader={node}"), &format!(" leader={own}"));
            }
        }
        let faults = self.faults.borrow();
        if faults.is_newer {
            line = line.replace(" at=", " later=a%20b at=") + "Z ? later=1 at=1.0\n";
        }
        Some((faults.delay, line))
    }

    fn note(&self, node: usize, event: &str, line: &str) {
        if let Some(log) = &self.log {
            log.note(&format!("    node {} {event} {line}", node + 1));
        }
    }
}

/// Passes connections on to `node` byte for byte, one at a time, so that a client reaches it under another name.
pub(crate) async fn forward(listener: TcpListener, node: SocketAddr) -> io::Result<()> {
    loop {
        let (mut client, _) = listener.accept().await?;
        let _ = tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(node).await?).await;
    }
}
