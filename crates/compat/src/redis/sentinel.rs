//! What a node knows as a Redis sentinel, and the replies that show it.
//!
//! Every node takes writes. But clients reconnect whenever two sentinels disagree, so all name one node, under any master name.

mod events;

pub(crate) use events::{is_sentinel_channel, matches_sentinel_channel, switch_messages};

use crate::redis::answer::RedisAnswer;
use crate::redis::{RedisServer, RedisSettings};
use bytes::Bytes;
use kunci_types::{NodeId, ResourceName};
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use tokio::sync::{Semaphore, watch};

/// How many master names a node remembers.
const ASKED_MAX: usize = 64;

/// The node that clients are sent to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RedisMaster {
    /// A member, and the `host:port` of its clients.
    At(NodeId, String),
    /// There will be one in a moment.
    #[default]
    Electing,
    /// This node can't reach a quorum.
    NoQuorum,
}

/// The cluster, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SentinelView {
    /// The node that clients are sent to.
    pub master: RedisMaster,
    /// The other members, each with the `host:port` of its clients.
    pub others: Vec<(NodeId, String)>,
    /// The leader's term.
    pub term: u64,
}

/// The state that a node's connections share.
pub(crate) struct Sentinel {
    pub(crate) view: watch::Sender<SentinelView>,
    /// How often clients have asked for the master.
    questions: watch::Sender<u64>,
    /// How many of those questions came before the node last confirmed `view`. All of them, unless the node confirms views.
    confirmed: watch::Sender<u64>,
    /// Each subscription to the sentinel's events has a clone.
    listeners: Arc<()>,
    /// It is set once the node is a member of a cluster.
    pub(crate) node_id: OnceLock<NodeId>,
    /// Places for clients that haven't authenticated.
    pub(crate) anonymous: Arc<Semaphore>,
    /// The last master names that clients have asked for. Some subscribe on another connection.
    asked: Mutex<VecDeque<Bytes>>,
}

impl Sentinel {
    pub(crate) fn new(settings: &RedisSettings) -> Self {
        let places = settings.anonymous_listeners_max.min(Semaphore::MAX_PERMITS);
        Self {
            view: watch::Sender::default(),
            questions: watch::Sender::new(0),
            confirmed: watch::Sender::new(u64::MAX),
            listeners: Arc::default(),
            node_id: OnceLock::new(),
            anonymous: Arc::new(Semaphore::new(places)),
            asked: Mutex::default(),
        }
    }

    /// Asks the node to confirm its view, and returns the number of that question.
    pub(crate) fn question(&self) -> u64 {
        self.questions.send_modify(|count| *count += 1);
        *self.questions.borrow()
    }

    /// Waits until the view has a master that was confirmed after this call, or shows that the node has no quorum. An older view could
    /// send a client away from the present master, as that of a node that was paused does.
    pub(crate) async fn confirm(&self) {
        let (number, mut confirmed, mut views) =
            (self.question(), self.confirmed.subscribe(), self.view.subscribe());
        tokio::select! {
            biased;
            _ = confirmed.wait_for(|confirmed| *confirmed >= number) => {}
            _ = views.wait_for(|view| view.master == RedisMaster::NoQuorum) => {}
        }
        drop(views.wait_for(|view| view.master != RedisMaster::Electing).await);
    }

    /// Makes the node look for a new master by itself, until the result is dropped.
    pub(crate) fn listen(&self) -> Arc<()> {
        let listener = Arc::clone(&self.listeners);
        self.question();
        listener
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.view.borrow().master == RedisMaster::NoQuorum
    }

    /// Ends when this node next loses its quorum.
    pub(crate) fn loses_quorum(&self) -> impl Future<Output = ()> + use<> {
        let mut view = self.view.subscribe();
        async move {
            drop(view.wait_for(|view| view.master != RedisMaster::NoQuorum).await);
            drop(view.wait_for(|view| view.master == RedisMaster::NoQuorum).await);
        }
    }

    /// Remembers a name, unless it would add words to the message `+switch-master` of other clients.
    pub(crate) fn remember(&self, name: &[u8]) {
        if name.len() <= ResourceName::BYTES_MAX && name.iter().all(u8::is_ascii_graphic) {
            let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
            asked.retain(|other| other != name);
            asked.push_front(Bytes::copy_from_slice(name));
            asked.truncate(ASKED_MAX);
        }
    }

    /// The remembered names, and those of the settings.
    pub(crate) fn names(&self, settings: &RedisSettings) -> BTreeSet<Bytes> {
        let asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
        settings.master_names.iter().cloned().map(Bytes::from).chain(asked.iter().cloned()).collect()
    }
}

impl RedisServer {
    /// Replaces the view if it differs. Every connection watches it, so an equal view must wake none.
    pub fn update_view(&self, view: SentinelView) {
        if *self.sentinel.view.borrow() != view {
            self.set_view(view);
        }
    }

    /// How often clients have asked for the master, and each change of that number.
    pub fn questions(&self) -> watch::Receiver<u64> {
        self.sentinel.questions.subscribe()
    }

    /// Lets so many [questions](Self::questions) be answered from the present view. After the first call, later ones wait for another.
    pub fn note_confirmed(&self, questions: u64) {
        self.sentinel.confirmed.send_replace(questions);
    }

    /// Whether any client waits for the news of another master.
    pub fn has_listeners(&self) -> bool {
        Arc::strong_count(&self.sentinel.listeners) > 1
    }
}

impl SentinelView {
    pub(crate) fn address(&self) -> Option<&str> {
        if let RedisMaster::At(_, address) = &self.master { Some(address) } else { None }
    }

    /// The reply to `SENTINEL MASTER`.
    pub(crate) fn describe_master(&self, name: &[u8]) -> RedisAnswer {
        let RedisMaster::At(id, address) = &self.master else { return RedisAnswer::NilList };
        let (others, term) = (self.others.len(), self.term);
        let quorum = others.div_ceil(2) + 1;
        let more = format!(
            "info-refresh 0 role-reported master role-reported-time 0 config-epoch {term} num-slaves 0 \
             num-other-sentinels {others} quorum {quorum} failover-timeout 1000 parallel-syncs 1"
        );
        describe(name, (*id, address), "master", &more)
    }

    /// The section `Sentinel` of `INFO`.
    pub(crate) fn info(&self, names: &[String]) -> String {
        let (status, address) = self.address().map_or(("odown", "?:0"), |address| ("ok", address));
        let (address, sentinels) = (host_and_port(address).join(":"), self.others.len() + 1);
        let head = format!(
            "# Sentinel\r\nsentinel_masters:{}\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\n\
             sentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\nsentinel_simulate_failure_flags:0\r\n",
            names.len()
        );
        let lines = names.iter().enumerate().map(|(at, name)| {
            format!(
                "master{at}:name={name},status={status},address={address},slaves=0,sentinels={sentinels}\r\n"
            )
        });
        std::iter::once(head).chain(lines).collect()
    }

    /// The reply to `SENTINEL SENTINELS`.
    pub(crate) fn describe_others(&self) -> RedisAnswer {
        let more = "last-hello-message 0 voted-leader ? voted-leader-epoch 0";
        let others = self
            .others
            .iter()
            .map(|(id, address)| describe(run_id(*id).as_bytes(), (*id, address), "sentinel", more));
        RedisAnswer::List(others.collect())
    }
}

/// The fields that Redis has for each instance, and `more`. Some clients fail if one is missing.
fn describe(name: &[u8], (id, address): (NodeId, &str), flags: &str, more: &str) -> RedisAnswer {
    let ([host, port], id) = (host_and_port(address), run_id(id));
    let fields = format!(
        "ip {host} port {port} runid {id} flags {flags} link-pending-commands 0 link-refcount 1 last-ping-sent 0 \
         last-ok-ping-reply 0 last-ping-reply 0 down-after-milliseconds 1000 {more}"
    );
    let words = [&b"name"[..], name].into_iter().chain(fields.split(' ').map(str::as_bytes));
    RedisAnswer::Map(words.map(RedisAnswer::text).collect())
}

pub(crate) fn run_id(id: NodeId) -> String {
    format!("{:040x}", id.get())
}

pub(crate) fn host_and_port(address: &str) -> [&str; 2] {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    [host.trim_matches(['[', ']']), port]
}
