//! The replica of `kunci test-server`: an in-memory cluster of one node that a test controls.
//!
//! A test can move or stop cluster time, choose how a lease ends, and remove the leader. A [`TestReplica`] can't be made from
//! a [`Replica`], so no production replica has these controls.

mod memory_files;

use crate::config::{OpenError, ReplicaConfig};
use crate::leadership::term::LeaderPhase;
use crate::log_answer::{LogAnswer, Refusal};
use crate::quorum::Quorum;
use crate::raft_types::EntryBytes;
use crate::replica::Replica;
use futures::future::BoxFuture;
use kunci_core::LockTable;
use kunci_core::command::{Command, Entry, ForceRelease};
use kunci_core::reply::Reply;
use kunci_process::files;
use kunci_process::{Arrivals, Network, SimulatedNetwork, Stream};
use kunci_transport::{Member, PeerEndpoint, PeerSecurity};
use kunci_types::{LeaseEnd, RaftTerm};
use memory_files::MemoryFiles;
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

/// The log is in memory, so it is kept shorter than on a disk.
const SNAPSHOT_EVERY_BYTES: u64 = 4 << 20;
/// How often a takeover is tried. Each attempt times out after a second, and a busy machine may stall for longer.
const TAKE_OVER_TRIES: usize = 10;

/// A replica whose time, leases and leadership a test controls. It keeps nothing beyond its process.
pub struct TestReplica {
    replica: Replica,
    quorum: Arc<Quorum>,
    /// Kept here too, since each takeover starts a new clock.
    is_frozen: bool,
}

impl TestReplica {
    /// Forms a cluster that no other node can join.
    ///
    /// # Errors
    /// When the consensus library doesn't start.
    pub async fn form(member: Member) -> Result<Self, OpenError> {
        Self::form_on(MemoryFiles::default(), member).await
    }

    async fn form_on(disk: MemoryFiles, member: Member) -> Result<Self, OpenError> {
        let config = ReplicaConfig {
            snapshot_every_bytes: SNAPSHOT_EVERY_BYTES,
            ..ReplicaConfig::new("/test", member)
        };
        let listener = Network::simulated(NoPeers).listen(([0, 0, 0, 0], 0).into());
        let listener = listener.map_err(|error| OpenError::Start(error.to_string()))?;
        let peers = PeerEndpoint::new(listener, PeerSecurity::Plain);
        let replica = files::using(disk, Replica::form(config, peers, None)).await?;
        let quorum =
            Arc::clone(replica.replication.quorum().map_err(|error| OpenError::Start(error.to_string()))?);
        Ok(Self { replica, quorum, is_frozen: false })
    }

    /// The replica, for everything that any replica does.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Moves cluster time forward by `ms` in one entry. Everything that is due then has ended when this returns.
    ///
    /// # Errors
    /// When the replica has failed.
    pub async fn advance(&mut self, ms: u64) -> Result<(), Refusal> {
        let parts = &self.replica.parts;
        let now =
            parts.leadership.term.now().unwrap_or_else(|| self.replica.local_view(LockTable::now).value);
        // Apply the new time in an entry without commands, and only then move the clock. Otherwise a renewal could be in the
        // first entry with the new time, and would save a lease that should have expired.
        let entry = EntryBytes(Entry::new(now.plus_ms(ms), Vec::new()).encode().into());
        loop {
            self.quorum.raft.client_write(entry.clone()).await.map_err(|_| Refusal::OutcomeUnknown)?;
            if !self.replica.local_view(LockTable::is_behind).value {
                break;
            }
        }
        if let Some(clock) = parts.leadership.term.clock().as_mut() {
            clock.advance(ms);
        }
        Ok(())
    }

    /// Stops cluster time, or lets it go on. [`TestReplica::advance`] moves it either way.
    pub fn set_frozen(&mut self, is_frozen: bool) {
        self.is_frozen = is_frozen;
        if let Some(clock) = self.replica.parts.leadership.term.clock().as_mut() {
            clock.set_frozen(is_frozen);
        }
    }

    /// Proposes a forced release that ends its lease as `how`.
    ///
    /// # Errors
    /// As [`Replica::propose`].
    pub async fn end_lease(
        &mut self,
        force: ForceRelease,
        how: LeaseEnd,
    ) -> Result<LogAnswer<Reply>, Refusal> {
        self.replica.check_serves()?;
        self.replica.parts.machine.state_mut().table.set_forced_end(force.token, how);
        self.replica.propose(Command::ForceRelease(force)).await
    }

    /// Stops serving, as a leader does that has lost its term, until [`TestReplica::take_over`].
    pub fn step_down(&mut self) {
        self.quorum.step_down(LeaderPhase::NotLeading, &self.quorum.metrics());
    }

    /// Takes over as a new leader does, unless this node serves.
    ///
    /// # Errors
    /// When the replica has failed.
    pub async fn take_over(&mut self) -> Result<(), Refusal> {
        if self.replica.check_serves().is_ok() {
            return Ok(());
        }
        let quorum = Arc::clone(&self.quorum);
        for _ in 0..TAKE_OVER_TRIES {
            if quorum.take_over(RaftTerm::new(quorum.metrics().current_term)).await {
                self.set_frozen(self.is_frozen);
                quorum.say_who_leads(&quorum.metrics());
                return Ok(());
            }
        }
        Err(Refusal::NoLeader)
    }

    /// Forgets the events that watches and histories read.
    pub fn forget_events(&mut self) {
        let machine = &self.replica.parts.machine;
        machine.view(|state| machine.events.reset(state.table.revision()));
    }
}

/// A network without other nodes.
struct NoPeers;

impl SimulatedNetwork for NoPeers {
    fn listen(&self, address: SocketAddr) -> io::Result<Arrivals> {
        Ok(Arrivals { address, streams: Box::pin(futures::stream::empty()) })
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        Box::pin(ready(Err(io::Error::other("a test server connects to no other node"))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Decision;
    use kunci_core::command::{Proof, Release};
    use kunci_harness::commands::acquire;
    use kunci_types::Origin;
    use std::time::Duration;

    #[tokio::test]
    async fn a_low_disk_refuses_the_acquires_of_a_batch_and_not_its_releases() {
        let test = TestReplica::form_on(MemoryFiles::low(), Member::default()).await.unwrap();
        assert!(test.replica().serving(Duration::from_secs(5)).await);
        let (resource, proof) = (acquire(0).locks.first().clone(), Proof::LeaseId(acquire(0).lease_id));
        let release =
            Command::Release(Release { resource, proof, close_for: None, session: None, report: None });
        let batch = vec![Command::Acquire(acquire(1)), release, Command::Acquire(acquire(2))];

        let decisions = test.replica().submit(batch, Origin::UNKNOWN).await;

        assert!(matches!(
            decisions[..],
            [
                Decision::Undecided(Refusal::StorageLow),
                Decision::Replied(LogAnswer { value: Reply::Release(_), .. }),
                Decision::Undecided(Refusal::StorageLow),
            ]
        ));
        test.replica().stop().await;
    }
}
