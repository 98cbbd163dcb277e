//! Measures kunci's native protocol on three nodes, with a minimal pipelining client that talks only to the leader.
//!
//! The client doesn't retry, fail over or renew, so its rate is the mark for kunci's libraries.

use crate::driver::{CONNECTIONS, Caller, TTL};
use anyhow::{Context, ensure};
use async_trait::async_trait;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

/// Callers that share their connections to the leader.
pub(crate) async fn callers(leader: SocketAddr, count: usize) -> anyhow::Result<Vec<Box<dyn Caller>>> {
    let mut connections = Vec::new();
    for _ in 0..count.min(CONNECTIONS) {
        connections.push(Connection::open(leader).await?);
    }
    Ok((0..count)
        .map(|caller| {
            Box::new(OneCaller {
                connection: connections[caller % connections.len()].clone(),
                owner: format!("{:012x}", RandomState::new().hash_one(caller) >> 16),
                acquired: 0,
                held: HashMap::new(),
            }) as Box<dyn Caller>
        })
        .collect())
}

/// A request's line without its tag, and the receiver of the answer's line.
type Request = (String, oneshot::Sender<String>);

/// A handle of the task that owns a socket.
#[derive(Clone)]
struct Connection(mpsc::UnboundedSender<Request>);

impl Connection {
    async fn open(address: SocketAddr) -> anyhow::Result<Self> {
        let socket = TcpStream::connect(address).await.context("connect")?;
        socket.set_nodelay(true)?;
        let (requests, queue) = mpsc::unbounded_channel();
        // When the task fails, it drops the senders of all answers, so its callers fail too.
        tokio::spawn(carry(socket, queue));
        let connection = Self(requests);
        connection.ask("H 2".to_owned(), "W ").await?;
        Ok(connection)
    }

    /// Sends a line and returns its answer, which must begin with `expected`.
    async fn ask(&self, line: String, expected: &str) -> anyhow::Result<String> {
        let (reply, answer) = oneshot::channel();
        self.0.send((line, reply)).ok().context("the connection has ended")?;
        let answer = answer.await.context("the connection has ended")?;
        ensure!(answer.starts_with(expected), "the node answers {answer}");
        Ok(answer)
    }
}

/// Writes all requests that are ready at once, and hands each answer to the caller that its tag names.
async fn carry(mut socket: TcpStream, mut queue: mpsc::UnboundedReceiver<Request>) -> anyhow::Result<()> {
    let (mut reader, mut writer) = socket.split();
    let (mut ready, mut input, mut output) = (Vec::new(), Vec::with_capacity(65_536), Vec::new());
    let (mut waiting, mut tag) = (HashMap::new(), 0_u64);
    loop {
        tokio::select! {
            count = queue.recv_many(&mut ready, 4_096) => {
                ensure!(count > 0, "all callers have ended");
                // Answers wake many callers at once, and their next requests go out in one write.
                tokio::task::yield_now().await;
                for (line, reply) in ready.drain(..).chain(std::iter::from_fn(|| queue.try_recv().ok())) {
                    tag += 1;
                    writeln!(output, "{line} #{tag}")?;
                    waiting.insert(tag, reply);
                }
            }
            written = writer.write(&output), if !output.is_empty() => drop(output.drain(..written?)),
            read = reader.read_buf(&mut input) => {
                ensure!(read? > 0, "the node has closed the connection");
                let whole = input.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
                // A notification has no tag.
                for (answer, tag) in str::from_utf8(&input[..whole])?.lines().filter_map(|line| line.rsplit_once('#')) {
                    let reply = waiting.remove(&tag.parse()?).context("an answer has an unknown tag")?;
                    // The caller may have ended.
                    let _ = reply.send(answer.to_owned());
                }
                input.drain(..whole);
            }
        }
    }
}

struct OneCaller {
    connection: Connection,
    owner: String,
    acquired: u64,
    /// The lease id of each lock.
    held: HashMap<String, String>,
}

#[async_trait]
impl Caller for OneCaller {
    async fn acquire(&mut self, resource: &str) -> anyhow::Result<()> {
        self.acquired += 1;
        let (ttl, owner, number) = (TTL.as_secs(), &self.owner, self.acquired);
        // The request id has the length of a usual random one, but only needs to be unique here.
        let line = format!("A {resource} {ttl} 0 req={owner}{number:010} owner={owner}");
        let grant = self.connection.ask(line, "A ").await?;
        let lease = grant.split(' ').find_map(|field| field.strip_prefix("lease="));
        self.held.insert(resource.to_owned(), lease.context("a grant has no lease id")?.to_owned());
        Ok(())
    }

    async fn renew(&mut self, resource: &str) -> anyhow::Result<()> {
        let lease = self.held.get(resource).context("it isn't held")?;
        self.connection.ask(format!("N {resource} {lease}"), "N ").await.map(drop)
    }

    async fn release(&mut self, resource: &str) -> anyhow::Result<()> {
        let lease = self.held.remove(resource).context("it isn't held")?;
        self.connection.ask(format!("R {resource} {lease}"), "R ").await.map(drop)
    }
}
