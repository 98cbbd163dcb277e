//! The connections on which the nodes of a priority cluster report their state. Each node connects to every other one.
//!
//! This file decides when another node counts as heard, ended or silent, and tells a node whose data directory is empty to join.
//! A standing is the state that a node reports. A sighting is what this node last learned about another node.

use super::Priority;
use super::standing::{NodeStanding, PriorityRole, Sighting, Sightings};
use crate::members::member_report::MemberReport;
use kunci_process::{sleep, timeout};
use kunci_transport::{DialError, Frame, Frames, Peers, Purpose, RefusalCode};
use kunci_types::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// A node reports its state at each change, and at least this often.
pub(super) const REPORT_EVERY: Duration = Duration::from_millis(200);
/// A node that was silent for this long counts as gone.
const SILENT_MAX: Duration = Duration::from_secs(1);
/// The first pause before reconnecting to a node; it doubles up to `REPORT_EVERY`. It is short because a process that is ending
/// may accept one more connection, and only a refusal shows that it has ended.
const AGAIN_AFTER: Duration = Duration::from_millis(1);
/// The one kind of frame: a standing and a report.
pub(super) const STANDING: u8 = 1;
const STANDING_BYTES_MAX: usize = 4 << 10;

/// What this node has heard of the others.
pub(super) struct PeerLinks {
    /// The last sighting of each node, which is never `Silent`, and its time.
    seen: Mutex<BTreeMap<NodeId, (Sighting, Instant)>>,
    /// For each node: ends the pause before the next attempt to connect to it.
    is_up: BTreeMap<NodeId, Notify>,
    /// Ends all connections.
    anew: watch::Sender<()>,
}

impl PeerLinks {
    pub(super) fn new(peers: &Peers, me: NodeId) -> Self {
        let others = || peers.iter().map(|(id, _)| id).filter(|id| *id != me);
        let seen = others().map(|id| (id, (Sighting::Unknown, kunci_process::now()))).collect();
        Self {
            seen: Mutex::new(seen),
            is_up: others().map(|id| (id, Notify::new())).collect(),
            anew: watch::Sender::new(()),
        }
    }

    pub(super) fn sightings(&self) -> Sightings {
        let now = kunci_process::now();
        let aged = |(sighting, at): &(Sighting, Instant)| {
            if now >= *at + SILENT_MAX { Sighting::Silent } else { *sighting }
        };
        Sightings(self.seen().iter().map(|(id, seen)| (*id, aged(seen))).collect())
    }

    /// Forgets what was heard, and what is still in the connections. For a node that has stalled.
    pub(super) fn listen_anew(&self) {
        self.anew.send_replace(());
        self.seen().values_mut().for_each(|seen| *seen = (Sighting::Unknown, kunci_process::now()));
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Sighting, Instant)>> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Priority {
    /// Listens to one other node, for ever.
    pub(super) async fn listen_to(&self, node_id: NodeId, address: &str) {
        let mut anew = self.links.anew.subscribe();
        loop {
            tokio::select! {
                biased;
                _ = anew.changed() => {}
                () = self.call_again_and_again(node_id, address) => {}
            }
        }
    }

    async fn call_again_and_again(&self, node_id: NodeId, address: &str) {
        let Some(is_up) = self.links.is_up.get(&node_id) else { return std::future::pending().await };
        let (mut pause, mut said) = (AGAIN_AFTER, String::new());
        loop {
            match self.parts.dialer.connect(node_id, address, Purpose::Standing).await {
                Ok(connection) => {
                    let (mut frames, mut is_new) = (connection.into_frames(), true);
                    while self.hear_once(node_id, &mut frames).await.is_some() {
                        if std::mem::take(&mut is_new) {
                            self.exchange_anew_with(node_id);
                        }
                        pause = AGAIN_AFTER;
                        said.clear();
                    }
                }
                Err(error) => {
                    let why = self.not_connected(node_id, address, error).await;
                    if why != said {
                        tracing::warn!(node = node_id.get(), why, "another node isn't heard");
                        said = why;
                    }
                }
            }
            tokio::select! {
                biased;
                () = is_up.notified() => {}
                () = sleep(pause) => {}
            }
            pause = (pause * 2).min(REPORT_EVERY);
        }
    }

    /// Reads and records one report of the node; `None` when the connection has failed or timed out.
    async fn hear_once(&self, node_id: NodeId, frames: &mut Frames) -> Option<()> {
        let frame = timeout(SILENT_MAX, frames.reader.read(STANDING_BYTES_MAX)).await.ok()?.ok()??;
        let (standing, report): (NodeStanding, MemberReport) = frame.value().ok()?;
        self.parts.roster.describe(node_id, report.member.clone());
        self.parts.member_health.note(node_id, report);
        self.sighted(node_id, Sighting::Heard(standing));
        Some(())
    }

    /// Marks the node as ended if the connection error proves that, and returns the message to log.
    async fn not_connected(&self, node_id: NodeId, address: &str, error: DialError) -> String {
        match &error {
            DialError::Broken { error, .. } if error.kind() == io::ErrorKind::ConnectionRefused => {
                self.parts.member_health.forget(node_id);
                self.sighted(node_id, Sighting::Ended);
            }
            DialError::Refused { code: RefusalCode::NoCluster, .. } => {
                self.sighted(node_id, Sighting::Ended);
                let leads = self.standing.borrow().role == PriorityRole::Leader;
                if leads && let Err(refused) = self.parts.dialer.invite(address, node_id, None).await {
                    return refused.to_string();
                }
                return format!("{address} has an empty data directory, and the leader takes it in");
            }
            // After any other error the node may still run and lead. Only a long silence marks it as gone.
            _ => {}
        }
        error.to_string()
    }

    fn sighted(&self, node_id: NodeId, sighting: Sighting) {
        self.links.seen().insert(node_id, (sighting, kunci_process::now()));
        self.facts_changed.notify_one();
    }

    /// Reports this node's state to another node, until the connection ends.
    pub(super) async fn tell_standing(&self, to: NodeId, mut frames: Frames) -> io::Result<()> {
        if let Some(is_up) = self.links.is_up.get(&to) {
            is_up.notify_one();
        }
        // The last standing may be from before a stall, so the first one to be sent is a new one.
        let mut standing = self.standing.subscribe();
        self.signals().is_asked = true;
        self.facts_changed.notify_one();
        while standing.changed().await.is_ok() {
            let frame = Frame::holding(STANDING, &(*standing.borrow_and_update(), self.parts.report()))?;
            timeout(SILENT_MAX, frames.writer.send(&frame)).await.map_err(|_| io::ErrorKind::TimedOut)??;
        }
        Ok(())
    }
}
