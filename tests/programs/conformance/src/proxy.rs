//! A proxy between one driver and the nodes, which injects network faults.
//!
//! It rewrites redirects and lists of members so that they lead through the proxy again, and never changes the outcome in an answer.
//! Other protocols than the native one pass byte for byte.

mod traffic;

use crate::log::SharedLog;
use crate::nodes::ADDRESSES;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};
use traffic::ClientTraffic;

/// The listen backlog.
const BACKLOG: u32 = 4_096;

/// What is wrong with a network now.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkFaults {
    /// Connections are accepted, and all lines are held back.
    pub(crate) is_silent: bool,
    /// The index of a node whose lines are held back in the same way.
    pub(crate) silent_node: Option<usize>,
    /// How much longer each answer takes.
    pub(crate) delay: Duration,
    /// A connection breaks when this number changes.
    pub(crate) cuts: u64,
    /// When this number changes, the node's side of a connection is reset. The client's side stays open, and hears nothing.
    pub(crate) resets: u64,
    /// The index of a node whose connections break at once.
    pub(crate) unreachable: Option<usize>,
    /// The index of the only node whose answers are delayed. Without it, all are.
    pub(crate) slow_node: Option<usize>,
    /// The index of a node with which only pings are exchanged, so that no check of the connection makes a client leave it.
    pub(crate) stuck: Option<usize>,
    /// The lines `U` are held back until the client sends a request.
    pub(crate) holds_terms: bool,
    /// When this number changes, each connection repeats its last line `U`.
    pub(crate) repeats: u64,
    /// The next answer that begins with one of these texts is lost.
    pub(crate) drops: Option<&'static [&'static str]>,
    /// All requests that begin with one of these letters are lost.
    pub(crate) lost_requests: Vec<char>,
    /// All notifications that a lease has ended are lost.
    pub(crate) loses_notifications: bool,
    /// Connections of other protocols than the native one are closed at once.
    pub(crate) is_native_only: bool,
    /// Imitates a newer server: each answer gets an unknown field, and is followed by an unknown line.
    pub(crate) is_newer: bool,
}

/// One listener for each node, also for those that join later. Dropping it ends all its connections.
pub(crate) struct LineProxy {
    routes: Arc<ProxyRoutes>,
    _listeners: JoinSet<()>,
}

struct ProxyRoutes {
    nodes: [SocketAddr; ADDRESSES],
    own: Vec<SocketAddr>,
    faults: watch::Sender<LinkFaults>,
    traffic: watch::Sender<ClientTraffic>,
    log: Option<SharedLog>,
}

impl LineProxy {
    /// Listens at the nodes' host, so that a client of another scenario never finds one of these ports.
    pub(crate) fn start(nodes: [SocketAddr; ADDRESSES], log: Option<SharedLog>) -> io::Result<Self> {
        let listen = |node: &SocketAddr| {
            let socket = TcpSocket::new_v4()?;
            socket.bind(SocketAddr::new(node.ip(), 0))?;
            socket.listen(BACKLOG)
        };
        let listeners = nodes.iter().map(listen).collect::<io::Result<Vec<_>>>()?;
        let own = listeners.iter().map(TcpListener::local_addr).collect::<io::Result<_>>()?;
        let (faults, traffic) = Default::default();
        let routes = Arc::new(ProxyRoutes { nodes, own, faults, traffic, log });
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

    pub(crate) fn traffic(&self) -> ClientTraffic {
        self.routes.traffic.borrow().clone()
    }
}

/// A line with its end, and when it is to arrive.
type TimedLine = (Instant, String);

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
        let LinkFaults { cuts, resets, .. } = *faults.borrow();
        let mut server = TcpStream::connect(self.nodes[node]).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ends = |faults: &LinkFaults| faults.cuts != cuts || faults.unreachable == Some(node);
        tokio::select! {
            biased;
            _ = faults.wait_for(|faults| ends(faults) || faults.resets != resets) => {}
            _ = self.both_ways(node, &mut client, &mut server) => {}
        }
        if faults.borrow().resets != resets {
            server.set_zero_linger()?;
            drop(server);
            self.note(node, "is reset", "");
            let mut nowhere = tokio::io::sink();
            tokio::select! {
                _ = faults.wait_for(ends) => {}
                _ = tokio::io::copy(&mut client, &mut nowhere) => {}
            }
        }
        self.note(node, "closed", "");
        Ok(())
    }

    async fn both_ways(&self, node: usize, client: &mut TcpStream, server: &mut TcpStream) -> io::Result<()> {
        // A native line begins with one letter and a space.
        let mut start = *b"  ";
        client.peek(&mut start).await?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        if start[1] == b' ' {
            let (requests, answers) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
            let repeated = answers.0.downgrade();
            let last_members = watch::Sender::new(String::new());
            let answer = |line: &str| {
                let timed = self.answer(node, line)?;
                if line.starts_with("U ") {
                    last_members.send_replace(timed.1.clone());
                }
                Some(timed)
            };
            tokio::select! {
                biased;
                () = self.repeat_members(&last_members, &repeated) => {}
                () = self.one_way(node, from_client, to_server, requests, |line| self.request(node, line)) => {}
                () = self.one_way(node, from_server, to_client, answers, answer) => {}
            }
        } else if !self.faults.borrow().is_native_only {
            tokio::try_join!(self.copy(from_client, to_server), self.copy(from_server, to_client))?;
        }
        Ok(())
    }

    /// Sends the client a connection's last line `U` again, whenever a step asks for that.
    async fn repeat_members(
        &self,
        last: &watch::Sender<String>,
        answers: &mpsc::WeakUnboundedSender<TimedLine>,
    ) {
        let mut faults = self.faults.subscribe();
        loop {
            let repeats = faults.borrow().repeats;
            drop(faults.wait_for(|faults| faults.repeats != repeats).await);
            if let Some(answers) = answers.upgrade() {
                let _ = answers.send((Instant::now(), last.borrow().clone()));
            }
        }
    }

    /// Forwards bytes in one direction until the connection ends.
    async fn copy(&self, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
        let (mut faults, mut bytes) = (self.faults.subscribe(), vec![0; 16_384]);
        loop {
            let count = from.read(&mut bytes).await?;
            drop(faults.wait_for(|faults| !faults.is_silent).await);
            if count == 0 {
                return to.shutdown().await;
            }
            to.write_all(&bytes[..count]).await?;
        }
    }

    /// Forwards lines in one direction until the connection ends. `treat` returns what to deliver, or `None` to drop the line.
    async fn one_way(
        &self,
        node: usize,
        from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        (sent, mut under_way): (mpsc::UnboundedSender<TimedLine>, mpsc::UnboundedReceiver<TimedLine>),
        treat: impl Fn(&str) -> Option<TimedLine>,
    ) {
        let reading = async move {
            let mut lines = BufReader::new(from).lines();
            while let Ok(Some(line)) = lines.next_line().await {
                if let Some(line) = treat(&line) {
                    let _ = sent.send(line);
                }
            }
        };
        let writing = async {
            let mut faults = self.faults.subscribe();
            loop {
                let next = under_way.recv().await;
                // A silent network holds back the end of a connection too.
                drop(faults.wait_for(|faults| !faults.is_silent && faults.silent_node != Some(node)).await);
                let Some((arrives_at, line)) = next else { break };
                if line.starts_with("U ") {
                    drop(faults.wait_for(|faults| !faults.holds_terms).await);
                }
                if arrives_at > Instant::now() {
                    sleep_until(arrives_at).await;
                }
                // The other direction notices a connection that has broken.
                let _ = to.write_all(line.as_bytes()).await;
            }
        };
        tokio::join!(reading, writing);
    }

    fn request(&self, node: usize, line: &str) -> Option<TimedLine> {
        self.traffic.send_modify(|traffic| traffic.note_request(line));
        let is_about_lock = !line.starts_with(['H', 'P']);
        let is_stuck = is_about_lock && self.swallows(node, line);
        self.faults.send_if_modified(|faults| is_about_lock && std::mem::take(&mut faults.holds_terms));
        if is_stuck || line.starts_with(&self.faults.borrow().lost_requests[..]) {
            self.note(node, "is asked in vain", line);
            return None;
        }
        self.note(node, "is asked", line);
        Some((Instant::now(), format!("{line}\n")))
    }

    /// Notes a request while a node is stuck. Returns whether it goes to that node.
    fn swallows(&self, node: usize, line: &str) -> bool {
        let Some(stuck) = self.faults.borrow().stuck else { return false };
        let request = field(line, "req=").or_else(|| line.split(" #").next()).unwrap_or_default();
        if node != stuck {
            self.traffic.send_modify(|traffic| traffic.sent_elsewhere.push(request.to_owned()));
        } else if self.traffic.borrow().sent_elsewhere.iter().any(|sent| sent == request) {
            // On a busy machine the new leader may fail too, and then a client rightly tries every node.
            self.free_stuck_node();
        } else {
            self.traffic.send_modify(|traffic| traffic.stuck += 1);
        }
        node == stuck
    }

    /// Ends the fault, and breaks the connections, because lines were lost.
    fn free_stuck_node(&self) {
        self.faults.send_modify(|faults| (faults.stuck, faults.cuts) = (None, faults.cuts + 1));
    }

    fn answer(&self, node: usize, line: &str) -> Option<TimedLine> {
        let is_meant = |heads: &mut &[&str]| heads.iter().any(|head| line.starts_with(head));
        let is_dropped = self.faults.send_if_modified(|faults| faults.drops.take_if(is_meant).is_some());
        let is_stuck = self.faults.borrow().stuck == Some(node) && !line.starts_with("P ");
        // On a busy machine the stuck node may be elected again, and then the scenario could never go on.
        if is_stuck && field(line, "here=").is_some() {
            self.free_stuck_node();
        }
        let faults = self.faults.borrow();
        if is_dropped || is_stuck || (faults.loses_notifications && line.starts_with("L ")) {
            self.note(node, "answers in vain", line);
            return None;
        }
        self.note(node, "answers", line);
        self.traffic.send_modify(|traffic| traffic.note_answer(line));
        let mut line = format!("{line}\n");
        if line.starts_with(['M', 'W', 'U', 'E']) {
            for (node, own) in self.nodes.iter().zip(&self.own) {
                line = line.replace(&node.to_string(), &own.to_string());
            }
        }
        if faults.is_newer {
            line = line.replace(" at=", " later=a%20b at=") + "Z ? later=1 at=1.0\n";
        }
        let delay =
            if faults.slow_node.is_none_or(|slow| slow == node) { faults.delay } else { Duration::ZERO };
        Some((Instant::now() + delay, line))
    }

    fn note(&self, node: usize, event: &str, line: &str) {
        if let Some(log) = &self.log {
            log.note(&format!("    node {} {event} {line}", node + 1));
        }
    }
}

/// The rest of the word in `line` that begins with `start`.
pub(crate) fn field<'a>(line: &'a str, start: &str) -> Option<&'a str> {
    line.split(' ').find_map(|word| word.strip_prefix(start))
}

/// Passes connections on to `node` byte for byte, one at a time, so that a client reaches it under another name.
pub(crate) async fn forward(listener: TcpListener, node: SocketAddr) -> io::Result<()> {
    loop {
        let (mut client, _) = listener.accept().await?;
        let _ = tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(node).await?).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn members_are_reached_through_the_proxy_also_those_that_join_later() {
        let nodes = std::array::from_fn(|node| format!("127.0.0.1:174{node}0").parse().unwrap());
        let proxy = LineProxy::start(nodes, None).unwrap();
        let members = |of: &[SocketAddr]| format!("U ? members={},{} at=1.0", of[0], of[ADDRESSES - 1]);

        let (_, line) = proxy.routes.answer(0, &members(&nodes)).unwrap();

        assert_eq!(line.trim_end(), members(proxy.addresses()));
    }
}
