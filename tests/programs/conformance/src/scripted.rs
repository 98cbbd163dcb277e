//! Nodes that answer as a scenario tells them, for the redirects, terms and failures that real nodes don't give on demand.
//!
//! They keep no locks. Unless they are told otherwise, they grant every acquire and always answer pings.

use crate::proxy::field;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

const GRANT: &str = "token=7 lease=G1GPxVcMJ92LkGzjRBtnGQ ttl_ms=600000";

/// What a node does with a request.
#[derive(Clone)]
pub(crate) enum Reaction {
    /// It answers as a leader whose resources are all free. These fields are added, or replace those of the same names.
    Usual(String),
    /// It keeps the request until [`NodeScript::answer_late`].
    Silence,
    Hangup,
    /// It answers with the letter of a result, and these fields.
    Answer(char, String),
}

impl Reaction {
    const USUAL: Self = Self::Usual(String::new());

    pub(crate) fn grant() -> Self {
        Self::Answer('A', GRANT.to_owned())
    }
}

/// Takes the lines for one connection. `None` closes the connection.
type LineSender = mpsc::UnboundedSender<Option<String>>;

/// What a node will answer, and what it has got.
#[derive(Default)]
pub(crate) struct NodeScript {
    pub(crate) cluster: String,
    /// The reaction to each request, by the letter of its operation.
    pub(crate) reactions: BTreeMap<char, Reaction>,
    /// A reaction that comes before those, for one request.
    pub(crate) next_reactions: BTreeMap<char, Reaction>,
    /// The requests, without their tags.
    pub(crate) requests: Vec<String>,
    is_cell: bool,
    unanswered: Vec<(String, LineSender)>,
    welcomed: Vec<LineSender>,
}

impl NodeScript {
    /// Gives the usual answer to each request that has met silence.
    pub(crate) fn answer_late(&mut self) {
        for (line, connection) in std::mem::take(&mut self.unanswered) {
            self.react(&line, &Reaction::USUAL, &connection);
        }
    }

    /// How many requests of one operation the node has got.
    pub(crate) fn count(&self, operation: char) -> usize {
        self.requests.iter().filter(|line| line.starts_with(operation)).count()
    }

    /// Whether a connection that has had its welcome is still open.
    pub(crate) fn is_connected(&self) -> bool {
        self.welcomed.iter().any(|connection| !connection.is_closed())
    }

    /// Sends a line on each connection that has had its welcome.
    pub(crate) fn say(&self, line: &str) {
        for connection in &self.welcomed {
            let _ = connection.send(Some(format!("{line} at=1.0\n")));
        }
    }

    /// Closes those connections, and welcomes later ones as a node of this cluster.
    pub(crate) fn restart_as(&mut self, cluster: &str) {
        cluster.clone_into(&mut self.cluster);
        for connection in self.welcomed.drain(..) {
            let _ = connection.send(None);
        }
    }

    fn receive(&mut self, line: &str, connection: &LineSender) {
        let operation = line.chars().next().unwrap_or_default();
        self.requests.push(split_tag(line).0.to_owned());
        let reaction =
            self.next_reactions.remove(&operation).or_else(|| self.reactions.get(&operation).cloned());
        self.react(line, &reaction.unwrap_or(Reaction::USUAL), connection);
    }

    fn react(&mut self, line: &str, reaction: &Reaction, connection: &LineSender) {
        let (request, tag) = split_tag(line);
        let (result, fields) = match reaction {
            Reaction::Usual(changes) => {
                let (result, fields) = self.usual_answer(request);
                (result, with_changes(&fields, changes))
            }
            Reaction::Silence => return self.unanswered.push((line.to_owned(), connection.clone())),
            Reaction::Hangup => return drop(connection.send(None)),
            Reaction::Answer(result, fields) => (*result, fields.clone()),
        };
        if result == 'W' {
            self.welcomed.push(connection.clone());
        }
        let has_key = request.starts_with(['A', 'N', 'R', 'C', 'X', 'Q']);
        let subject = request.split(' ').take(if has_key { 2 } else { 1 });
        let id = if request.starts_with('C') { request.split(' ').nth(2) } else { field(request, "req=") };
        let id = id.map(|id| format!("req={id}"));
        let words: Vec<_> = subject.chain(fields.split_whitespace()).chain(id.as_deref()).collect();
        let _ = connection.send(Some(format!("{result} {} at=1.0 #{tag}\n", words.join(" "))));
    }

    fn usual_answer(&self, request: &str) -> (char, String) {
        let federation = if self.is_cell { "federation=f" } else { "" };
        match request.chars().next().unwrap_or_default() {
            'H' => ('W', format!("version=3 cluster={} {federation}", self.cluster)),
            'A' if request.contains(" session=") => ('A', format!("{GRANT} lost=0 end_age_ms=31622400000")),
            'A' => ('A', GRANT.to_owned()),
            'N' => ('N', "ttl_ms=600000".to_owned()),
            'Q' => ('Q', "held=false queue=0".to_owned()),
            // A job checks its closing time by a release of the lease id of all zeros.
            'R' if request.contains(" AAAAAAAAAAAAAAAAAAAAAA") => {
                ('E', "code=unknown_lease applied=no".to_owned())
            }
            operation @ ('B' | 'K') => {
                (operation, "session=ca536eda999b733b ttl_ms=600000 age_ms=0 lost=0".to_owned())
            }
            operation => (operation, String::new()),
        }
    }
}

fn with_changes(fields: &str, changes: &str) -> String {
    let is_changed =
        |word: &str| word.split_inclusive('=').next().is_some_and(|name| field(changes, name).is_some());
    fields.split(' ').filter(|word| !is_changed(word)).chain([changes]).collect::<Vec<_>>().join(" ")
}

fn split_tag(line: &str) -> (&str, &str) {
    line.rsplit_once(" #").unwrap_or((line, ""))
}

/// A node that follows its script. Dropping it ends all its connections.
pub(crate) struct ScriptedNode {
    /// Its place among the addresses of the scenario's cluster, and so among those of each proxy.
    pub(crate) index: usize,
    pub(crate) script: watch::Sender<NodeScript>,
    _listener: JoinSet<()>,
}

impl ScriptedNode {
    /// Starts a node. If it is given the name of a cell, it is a cluster of its own, which has that name as its id.
    pub(crate) async fn start(index: usize, address: SocketAddr, cell: Option<&str>) -> io::Result<Self> {
        let (cluster, is_cell) = (cell.unwrap_or("scripted").to_owned(), cell.is_some());
        let script = watch::Sender::new(NodeScript { cluster, is_cell, ..NodeScript::default() });
        let mut listener = JoinSet::new();
        listener.spawn(accept(TcpListener::bind(address).await?, script.clone()));
        Ok(Self { index, script, _listener: listener })
    }
}

async fn accept(listener: TcpListener, script: watch::Sender<NodeScript>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(serve(stream, script.clone()));
    }
}

async fn serve(mut stream: TcpStream, script: watch::Sender<NodeScript>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (from_client, mut to_client) = stream.split();
    let mut requests = BufReader::new(from_client).lines();
    let (connection, mut answers): (LineSender, _) = mpsc::unbounded_channel();
    loop {
        tokio::select! {
            biased;
            answer = answers.recv() => {
                let Some(answer) = answer.flatten() else { return Ok(()) };
                to_client.write_all(answer.as_bytes()).await?;
            }
            request = requests.next_line() => {
                let Some(request) = request? else { return Ok(()) };
                script.send_modify(|script| script.receive(&request, &connection));
            }
        }
    }
}
