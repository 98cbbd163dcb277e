//! Priority replication: the first live node in `peers` leads, and answers without waiting for the others or for its disk.
//!
//! This file starts the node's tasks and holds their shared state. Two nodes can lead at once; blocks of tokens and the fence
//! make up for that (docs/availability.md).
//!
//! A block is a range of fencing tokens that only one node may grant. An exchange is a connection on which this node receives
//! another node's entries, or sends its holders to a leader (a merge). The decision task (`leader.rs`) decides whether this node
//! leads, and which exchange runs.

mod block;
mod hand_over;
mod history;
#[cfg(test)]
mod kept;
mod leader;
mod links;
mod merge;
mod promotion;
mod recorder;
mod standing;
mod stream;

use crate::config::PrioritySettings;
use crate::log_answer::Refusal;
use crate::members::membership::Membership;
use crate::mode::hand_over::Preference;
use crate::mode::{Founded, ReplicationInputs, ReplicationStatus, WrittenEntry};
use crate::raft_types::EntryBytes;
use crate::replica_parts::ReplicaParts;
use crate::storage::log_store::LogStore;
use block::Block;
use history::NodeHistory;
use kunci_core::LockTable;
use kunci_transport::{Incoming, IncomingConnections, Purpose};
use kunci_types::{LogIndex, NodeId, NodeRole, RaftTerm};
use leader::PriorityLoop;
use links::PeerLinks;
use promotion::{Exchange, LISTENS_FOR, Promotion};
use standing::{NodeStanding, PriorityRole};
use std::collections::VecDeque;
use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The pause between a failed exchange and the next try.
const AGAIN_AFTER: Duration = Duration::from_millis(25);
/// How often a node checks its disk and clocks, whether another node should lead, and whether a snapshot is due.
const TEND_EVERY: Duration = Duration::from_millis(250);
const DAY: Duration = Duration::from_secs(24 * 3_600);
/// The log index of a new cluster's first state. Index 0 means that a node has no state.
const FIRST_STATE: LogIndex = LogIndex::new(1);

/// This node as a member of a priority cluster.
pub(crate) struct Priority {
    parts: Arc<ReplicaParts>,
    settings: PrioritySettings,
    history: NodeHistory,
    links: PeerLinks,
    signals: Mutex<NodeSignals>,
    /// Wakes the decision task.
    facts_changed: Notify,
    /// Whether the decision task must be woken for each entry that comes in.
    awaits_entries: AtomicBool,
    /// This field and the next two are the outputs of the decision task.
    standing: watch::Sender<NodeStanding>,
    heard: watch::Sender<Block>,
    exchange: watch::Sender<Option<Exchange>>,
    snapshot_is_due: Notify,
    /// When the most recent blocks of tokens began.
    blocks_begun: Mutex<VecDeque<Instant>>,
    /// The tasks that use the disk.
    recorders: Mutex<Vec<JoinHandle<()>>>,
}

/// The inputs that other tasks give to the decision task. `NodeFacts` explains most of them.
#[derive(Clone, Copy)]
struct NodeSignals {
    on_disk: Block,
    source: Option<NodeId>,
    is_in_sync: bool,
    successor: Option<NodeId>,
    is_leaving: bool,
    has_merged: bool,
    /// Another node waits for this node's state report.
    is_asked: bool,
}

impl Priority {
    /// Reads the log and starts the background tasks. A founder's first state is on disk when this returns.
    pub(crate) async fn start(
        inputs: ReplicationInputs<'_>,
        settings: PrioritySettings,
    ) -> io::Result<Arc<Self>> {
        let ReplicationInputs { parts, log, state_machine, incoming, founded, .. } = inputs;
        let last = recorder::replay(&parts, &log).await?;
        let (me, index) =
            (parts.me.node_id, last.map(|last| parts.machine.index_of(last)).unwrap_or_default());
        let on_disk = recorder::heard_at_start(&parts, &log, index).await?;
        parts.roster.describe(me, parts.member.clone());
        let role = PriorityRole::Follower { in_sync_with: None };
        let priority = Arc::new(Self {
            history: NodeHistory::new(Arc::clone(&parts), state_machine, last),
            links: PeerLinks::new(&settings.peers, me),
            signals: Mutex::new(NodeSignals {
                on_disk,
                source: None,
                is_in_sync: false,
                successor: None,
                is_leaving: false,
                has_merged: false,
                is_asked: false,
            }),
            facts_changed: Notify::new(),
            awaits_entries: AtomicBool::new(true),
            standing: watch::Sender::new(NodeStanding {
                role,
                heard: on_disk,
                index,
                can_lead: false,
                hears: None,
            }),
            heard: watch::Sender::new(on_disk),
            exchange: watch::Sender::new(None),
            snapshot_is_due: Notify::new(),
            blocks_begun: Mutex::default(),
            recorders: Mutex::default(),
            parts,
            settings,
        });
        if founded == Founded::Now {
            priority.history.replace(FIRST_STATE, LockTable::new())?;
            priority.write_unwritten(&log).await?;
        } else if last.is_none() {
            tracing::info!(
                "this node has no state yet, and takes no lead before it has got one from another node"
            );
        }
        let now = kunci_process::now();
        let listens_until = if founded == Founded::Now { now } else { now + LISTENS_FOR };
        priority.start_tasks(Promotion::new(me, on_disk, now, listens_until), log, incoming);
        Ok(priority)
    }

    fn start_tasks(self: &Arc<Self>, promotion: Promotion, log: LogStore, incoming: IncomingConnections) {
        let (node, of_blocks) = (Arc::clone(self), log.clone());
        let serving = incoming.dispatch(move |connection| Arc::clone(&node).serve(connection));
        self.parts.tasks.spawn("serving other members", serving);
        self.spawn_task("deciding who leads", |node| async move {
            PriorityLoop::new(&node, promotion).run().await;
        });
        self.spawn_task("exchanging entries", |node| async move { node.keep_exchanging().await });
        self.spawn_task("tending this node", |node| async move { node.tend().await });
        for (id, address) in self.settings.peers.iter().filter(|(id, _)| *id != self.parts.me.node_id) {
            let address = address.to_owned();
            self.spawn_task(
                "listening to another node",
                |node| async move { node.listen_to(id, &address).await },
            );
        }
        self.record("writing blocks", |node| async move { node.record_blocks(of_blocks).await });
        self.record("writing entries", |node| async move { node.record_entries(log).await });
        self.record("writing snapshots", |node| async move { node.record_snapshots().await });
    }

    /// Starts a background task that is dropped when the replica stops.
    fn spawn_task<F>(self: &Arc<Self>, task: &'static str, work: impl FnOnce(Arc<Self>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (node, work) = (Arc::clone(self), work(Arc::clone(self)));
        self.parts.tasks.spawn(task, async move { node.until_stopped(work).await.unwrap_or_default() });
    }

    /// Starts a background task that uses the disk. It ends by itself when the replica stops, and its failure is the
    /// replica's.
    fn record<F>(self: &Arc<Self>, task: &'static str, work: impl FnOnce(Arc<Self>) -> F)
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let (parts, work) = (Arc::clone(&self.parts), work(Arc::clone(self)));
        let task = self.parts.tasks.spawn(task, async move {
            if let Err(error) = work.await {
                parts.tasks.fail(error.to_string());
            }
        });
        lock(&self.recorders).push(task);
    }

    async fn until_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.parts.tasks.stopped.cancelled() => None,
            done = work => Some(done),
        }
    }

    fn signals(&self) -> MutexGuard<'_, NodeSignals> {
        lock(&self.signals)
    }

    async fn serve(self: Arc<Self>, incoming: Incoming) {
        let Incoming { from, purpose, connection } = incoming;
        let frames = connection.into_frames();
        let served = match purpose {
            Purpose::Standing => self.tell_standing(from, frames).await,
            Purpose::Follow => self.send_entries(frames).await,
            Purpose::Merge => self.receive_holders(from, frames).await,
            Purpose::Append
            | Purpose::Ask
            | Purpose::Snapshot
            | Purpose::Calls
            | Purpose::Cell
            | Purpose::Identify => Ok(()),
        };
        if let Err(error) = served {
            tracing::debug!(from = from.get(), %purpose, %error, "the connection of a member ended");
        }
    }

    /// Runs the requested exchange repeatedly, until another one is requested.
    async fn keep_exchanging(&self) {
        let mut asked = self.exchange.subscribe();
        loop {
            let exchange = *asked.borrow_and_update();
            let ended = tokio::select! {
                biased;
                _ = asked.changed() => None,
                ended = self.exchange_once(exchange) => Some(ended),
            };
            {
                let mut signals = self.signals();
                (signals.source, signals.is_in_sync) = (None, false);
                signals.has_merged = matches!(ended, Some(Ok(())));
            }
            self.facts_changed.notify_one();
            if let Some(ended) = ended {
                tracing::debug!(?exchange, ?ended, "an exchange with another node has ended");
                drop(kunci_process::timeout(AGAIN_AFTER, asked.changed()).await);
            }
        }
    }

    /// Begins the exchange again if it is with this node, which has just been heard on a new connection. Another process may
    /// answer there now, and late frames of the old one would keep the exchange's dead connection from timing out.
    fn exchange_anew_with(&self, node_id: NodeId) {
        self.exchange.send_if_modified(
            |exchange| matches!(exchange, Some(Exchange::Follow(id) | Exchange::MergeInto(id)) if *id == node_id),
        );
    }

    /// Runs the exchange over one connection. Only a merge can end without an error.
    async fn exchange_once(&self, exchange: Option<Exchange>) -> io::Result<()> {
        match exchange {
            None => std::future::pending().await,
            Some(Exchange::Follow(id)) => {
                self.receive_entries(id, self.parts.connect(id, Purpose::Follow).await?.into_frames()).await
            }
            Some(Exchange::MergeInto(id)) => {
                self.send_holders(self.parts.connect(id, Purpose::Merge).await?.into_frames()).await
            }
        }
    }

    async fn tend(&self) {
        let (mut every, mut preference) = (kunci_process::interval(TEND_EVERY), Preference::default());
        loop {
            every.tick().await;
            self.parts.disk.look().await;
            self.parts.clocks.look();
            if self.parts.log_length.is_snapshot_due() {
                self.trigger_snapshot();
            }
            preference.follow(self).await;
        }
    }

    /// Notes that a block has begun, and returns how many have within a day.
    fn count_block(&self) -> usize {
        let mut begun = lock(&self.blocks_begun);
        if begun.len() == BLOCKS_A_DAY_MAX {
            begun.pop_front();
        }
        begun.push_back(kunci_process::now());
        drop(begun);
        self.blocks_today()
    }

    fn blocks_today(&self) -> usize {
        lock(&self.blocks_begun).iter().filter(|begun| kunci_process::since(**begun) < DAY).count()
    }

    /// Applies an entry of this node as the leader, at once.
    pub(crate) fn append(&self, entry: EntryBytes) -> Result<WrittenEntry, Refusal> {
        self.history.append(entry, None)
    }

    pub(crate) fn prove_lead(&self) -> Result<(), Refusal> {
        self.parts.leadership.term.check_served()?;
        self.history.leads().then_some(()).ok_or(Refusal::NoLeader)
    }

    pub(crate) fn term(&self) -> RaftTerm {
        RaftTerm::new(Block::of_index(self.standing.borrow().index).0)
    }

    pub(crate) fn status(&self) -> ReplicationStatus {
        let (standing, members) = (*self.standing.borrow(), self.parts.roster.members());
        ReplicationStatus {
            role: match standing.role {
                PriorityRole::Leader | PriorityRole::HandingOver(_) => NodeRole::Leader,
                PriorityRole::Promoting => NodeRole::Candidate,
                PriorityRole::Follower { .. } | PriorityRole::Merging => NodeRole::Follower,
            },
            term: self.term(),
            ids_used: members.keys().next_back().copied().unwrap_or_default(),
            membership: Membership::settled(members),
            reports: self.parts.member_health.all_lately(),
            last_index: None,
            committed_index: None,
            blocks_today: self.blocks_today(),
        }
    }

    /// From now on this node doesn't take the lead.
    pub(crate) fn leave(&self) {
        self.signals().is_leaving = true;
        self.facts_changed.notify_one();
    }

    pub(crate) fn trigger_snapshot(&self) {
        self.snapshot_is_due.notify_one();
    }

    /// Waits until the last entries are on disk.
    pub(crate) async fn stop(&self) {
        let recorders = std::mem::take(&mut *lock(&self.recorders));
        futures::future::join_all(recorders).await;
    }
}

/// The values behind these mutexes are consistent between any two statements, so poisoning is ignored.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A priority cluster that begins so many blocks of tokens a day has a fault, and would use them up within decades.
pub const BLOCKS_A_DAY_MAX: usize = 100;
