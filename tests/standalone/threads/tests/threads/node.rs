//! A leader made of the product's parts, and the commands that scenarios send to it.

use crate::batcher::Batcher;
use crate::call::Decision;
use crate::leadership::{Leadership, own_entry};
use crate::log_answer::{LogAnswer, Refusal};
use crate::observer::Observer;
use crate::replica::Replica;
use crate::replica_parts::ReplicaParts;
use crate::replication::Replication;
use crate::snapshot_store::SnapshotStore;
use crate::state_machine::StateMachine;
use crate::submit::Submitted;
use kunci_core::command::{Acquire, Command, LeaseLasts, Proof, Release, Renew, Renewal, RequestIdFrom};
use kunci_core::reply::{AcquireReply, Grant, Reply};
use kunci_replica::{BatchLimits, Member, NodeVersion, ReplicaConfig};
use kunci_types::{
    Attempt, Caller, ClusterTime, LeaseId, LockDelay, Origin, Owner, RaftTerm, ReplicationMode, RequestId,
    ResourceName, Revision, Ttl, Wait,
};
use std::sync::Arc;
use std::time::Duration;

/// So many commands may wait in the batcher.
const QUEUED_MAX: usize = 4;
/// Few enough that the batcher has to wait for the end of an entry.
const IN_FLIGHT_MAX: usize = 2;
/// Longer than any run.
pub(crate) const LONG_WAIT: Wait = Wait::UpToMs(60_000);

impl Replica {
    /// A node that serves. Its tasks end when its last handle is dropped.
    pub(crate) async fn leading(observer: Option<Arc<dyn Observer>>) -> Self {
        let (snapshots, version) = (SnapshotStore::default(), NodeVersion::default());
        let machine =
            StateMachine::observed(snapshots, ReplicationMode::Quorum, version, observer).unwrap().machine();
        let leadership = Arc::new(Leadership::new(Arc::clone(&machine), Revision::ZERO));
        let parts = Arc::new(ReplicaParts { machine, leadership });
        let replication = Replication::start(&parts);
        let batch = BatchLimits { entries_in_flight: IN_FLIGHT_MAX, ..BatchLimits::default() };
        let config = ReplicaConfig::new("", Member::default());
        let config = ReplicaConfig { queued_commands_max: QUEUED_MAX, batch, ..config };
        let batcher =
            Arc::new(Batcher::start(&parts.machine, &parts.leadership, replication.clone(), &config));
        let replica = Self { parts, replication, batcher };
        replica.take_over().await;
        replica
    }

    /// Begins a term, after all entries of the one before.
    pub(crate) async fn take_over(&self) {
        self.parts.leadership.term.idle().await;
        self.parts
            .leadership
            .term
            .begin(RaftTerm::new(1), self.apply_after(0, vec![Command::TakeOver]).await);
    }

    /// Applies an entry that bypasses the batcher, `ms` after the last entry. Returns its time.
    pub(crate) async fn apply_after(&self, ms: u64, commands: Vec<Command>) -> ClusterTime {
        let now = self.parts.machine.view(|state| state.table.now()).plus_ms(ms);
        self.replication.write(own_entry(now, commands)).outcome().await.unwrap().replies.now
    }

    /// Submits a command without waiting for its reply, as a client does that sends several at once.
    pub(crate) fn send(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<LogAnswer<Reply>, Refusal>> + use<> {
        let answers = self.enqueue(vec![command], Origin::UNKNOWN, None);
        async { answers.await.unwrap().answers.pop().unwrap() }
    }

    /// Submits an acquire whose client may go away.
    pub(crate) fn acquire(&self, acquire: Acquire) -> Submitted {
        self.submit(vec![Command::Acquire(acquire)], Origin::UNKNOWN)
    }

    /// One whole call, up to its delivered answer.
    pub(crate) async fn call(&self, acquire: Acquire) -> Result<AcquireReply, Refusal> {
        final_reply(self.acquire(acquire)).await
    }

    /// The grant of the free [`resource`] to this client.
    pub(crate) async fn grant(&self, client: u8) -> Grant {
        match self.call(acquire(client, LONG_WAIT)).await {
            Ok(AcquireReply::Granted(grant)) => grant,
            other => panic!("expected a grant, found {other:?}"),
        }
    }
}

/// Waits for the answer to one submitted acquire, and delivers it.
async fn final_reply(submitted: Submitted) -> Result<AcquireReply, Refusal> {
    let mut decision = submitted.await.pop().unwrap();
    if let Decision::Queued(call) = decision {
        decision = call.answer(Duration::MAX).await;
    }
    match decision {
        Decision::Granted(answer, delivery) => {
            delivery.delivered();
            Ok(AcquireReply::Granted(answer.value))
        }
        Decision::Replied(LogAnswer { value: Reply::Acquire(reply), .. }) => Ok(reply),
        Decision::Undecided(refusal) => Err(refusal),
        Decision::Replied(_) | Decision::Queued(_) | Decision::StillQueued(_) => {
            panic!("no timeout ends here")
        }
    }
}

/// Runs a part of a scenario beside the others.
pub(crate) fn beside<T: 'static>(
    replica: &Replica,
    part: impl AsyncFnOnce(Replica) -> T + 'static,
) -> shuttle::future::JoinHandle<T> {
    let replica = replica.clone();
    shuttle::future::spawn_local(async move { part(replica).await })
}

/// What all clients ask for.
pub(crate) fn resource() -> ResourceName {
    ResourceName::parse("r").unwrap()
}

pub(crate) fn acquire(client: u8, wait: Wait) -> Acquire {
    let owner = Owner::parse(&format!("client-{client}")).unwrap();
    Acquire {
        locks: resource().into(),
        caller: Caller::Unproven(owner.clone()),
        request_id: RequestId::parse(owner.as_str()).unwrap(),
        owner,
        lasts: LeaseLasts::ForTtl,
        job: None,
        request_id_from: RequestIdFrom::Client,
        ttl: Some(Ttl::from_ms(30_000)),
        wait,
        lock_delay: LockDelay::from_ms(0),
        metadata: None,
        lease_id: LeaseId::from_bytes([client; 16]),
        attempt: Attempt::new(client.into()),
        session: None,
    }
}

pub(crate) fn proof(client: u8) -> Proof {
    Proof::LeaseId(LeaseId::from_bytes([client; 16]))
}

pub(crate) fn release(client: u8) -> Command {
    Command::Release(Release {
        resource: resource(),
        proof: proof(client),
        close_for: None,
        session: None,
        report: None,
    })
}

pub(crate) fn renew(client: u8) -> Command {
    Command::Renew(Renew { leases: vec![Renewal { resource: resource(), proof: proof(client), ttl: None }] })
}
