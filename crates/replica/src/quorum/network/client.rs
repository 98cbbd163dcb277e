//! Implements the consensus library's network traits, and maps our errors to the library's.

mod append_link;
mod append_stream;
mod heartbeats;
mod pacing;
mod requests;
mod spare;

use super::address::current_address;
use super::overdue::OverdueEntries;
use super::snapshot_link::send::send_snapshot;
use super::stored::StoredEntries;
use crate::quorum::Snapshot;
use crate::raft_types::{TypeConfig, Vote};
use crate::storage::snapshot_store::SnapshotFile;
use append_link::{Answered, AppendLink, Broken};
use futures::{Stream, StreamExt as _};
use kunci_transport::{DialError, Dialer, Member, Purpose};
use kunci_types::{LogIndex, NodeId};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RPCTypes,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use pacing::{MayWait, paced};
pub(crate) use requests::{PeerRequestError, PeerRequests};
use spare::QuickAnswers;
use std::iter;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The library's backoff after an error, which grows with each try. It is short, so that a member that is back is noticed
/// soon.
const RETRY_FIRST: Duration = Duration::from_millis(20);
const RETRY_LAST: Duration = Duration::from_millis(50);
/// The longest backoff for snapshots. It is longer, because a retry may send the whole snapshot again.
const SNAPSHOT_RETRY_LAST: Duration = Duration::from_secs(5);

/// Makes the library's clients.
#[derive(Clone)]
pub(crate) struct PeerNetworks {
    dialer: Dialer,
    peer_requests: PeerRequests,
    /// A member that owes an answer for this long loses its connection.
    silent_max: Duration,
    /// The entries that were unanswered at such a time.
    pub(crate) overdue: OverdueEntries,
    pub(crate) stored: StoredEntries,
    /// Kept apart, because a member with a slow disk still answers heartbeats quickly.
    quick_entries: QuickAnswers,
    quick_heartbeats: QuickAnswers,
}

impl PeerNetworks {
    pub(crate) fn new(dialer: Dialer, peer_requests: PeerRequests, silent_max: Duration) -> Self {
        Self {
            dialer,
            peer_requests,
            silent_max,
            overdue: OverdueEntries::default(),
            stored: StoredEntries::default(),
            quick_entries: QuickAnswers::default(),
            quick_heartbeats: QuickAnswers::default(),
        }
    }

    fn client(&self, to: NodeId, member: &Member, retry_last: Duration) -> PeerClient {
        let address = member.peer.clone();
        PeerClient {
            networks: self.clone(),
            to,
            address,
            idle_link: Mutex::default(),
            stored_before_link: LogIndex::default(),
            retry_last,
            is_for_heartbeats: false,
            heartbeat_due: kunci_process::now(),
        }
    }
}

/// Makes no connection: each client makes its own when it has something to say. The library makes a client for
/// the entries, one for the heartbeats and one for a snapshot, so that none of these waits for another.
impl RaftNetworkFactory<TypeConfig> for PeerNetworks {
    type Network = PeerClient;

    async fn new_client(&mut self, target: NodeId, node: &Member) -> PeerClient {
        self.client(target, node, RETRY_LAST)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Member) -> PeerClient {
        PeerClient { is_for_heartbeats: true, ..self.client(target, node, RETRY_LAST) }
    }

    async fn new_snapshot_client(&mut self, target: NodeId, node: &Member) -> PeerClient {
        self.client(target, node, SNAPSHOT_RETRY_LAST)
    }
}

/// The client that one part of the library uses to reach one member.
pub(crate) struct PeerClient {
    networks: PeerNetworks,
    to: NodeId,
    /// The member's address, used if the roster has none.
    address: String,
    /// The connection between two streams of requests. The lock is never waited for: it only lets the client be shared between
    /// threads, which the library demands.
    idle_link: Mutex<Option<AppendLink>>,
    /// The last entry that the member was known to have stored before the connection was made.
    stored_before_link: LogIndex,
    retry_last: Duration,
    is_for_heartbeats: bool,
    /// When a spare member gets its next heartbeat. Each read asks for one.
    heartbeat_due: Instant,
}

impl PeerClient {
    fn idle_link(&mut self) -> &mut Option<AppendLink> {
        self.idle_link.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    async fn connect(&mut self) -> Result<AppendLink, DialError> {
        self.stored_before_link = self.networks.stored.of(self.to);
        let PeerNetworks { dialer, silent_max, .. } = &self.networks;
        let address = current_address(dialer, self.to, &self.address);
        Ok(AppendLink::over(dialer.connect(self.to, &address, Purpose::Append).await?, *silent_max))
    }

    fn note_answer(&self, Answered { answer, took, had_entries }: &Answered) {
        if self.is_for_heartbeats {
            self.networks.quick_heartbeats.note_answer(self.to, *took);
        } else if *had_entries {
            self.networks.quick_entries.note_answer(self.to, *took);
        }
        if let Err(AppendError::Conflict { log_id, .. }) = answer {
            self.networks.stored.note_lack(self.to, LogIndex::new(log_id.index), self.stored_before_link);
        }
    }

    /// Notes an overdue entry, and gives the error for the library. Its kind decides what the library does next: a timeout or a
    /// network error lets it try again at once, for some times; after `Unreachable` it waits. None of them can hold up the
    /// replication for good.
    fn append_failed(&self, broken: Broken) -> RPCError<TypeConfig> {
        match broken {
            Broken::Connect(error) => Unreachable::new(&error).into(),
            Broken::Refused(_) => Unreachable::new(&broken).into(),
            Broken::Io(error) => NetworkError::new(&error).into(),
            Broken::Closed => NetworkError::new(&broken).into(),
            Broken::Silent { time, entry } => {
                if let Some(entry) = entry {
                    self.networks.overdue.note(self.to, entry);
                }
                self.timeout(RPCTypes::AppendEntries, time).into()
            }
        }
    }

    fn ask_failed(&self, action: RPCTypes, error: &PeerRequestError) -> RPCError<TypeConfig> {
        match error {
            PeerRequestError::Slow { within } => self.timeout(action, *within).into(),
            PeerRequestError::Ended { .. } | PeerRequestError::Malformed(_) => {
                NetworkError::new(error).into()
            }
            PeerRequestError::Connect(_) | PeerRequestError::Refused { .. } | PeerRequestError::Busy => {
                Unreachable::new(error).into()
            }
        }
    }

    fn timeout(&self, action: RPCTypes, timeout: Duration) -> Timeout<TypeConfig> {
        Timeout { action, id: self.networks.dialer.me().node_id, target: self.to, timeout }
    }
}

impl NetBackoff<TypeConfig> for PeerClient {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(waits(self.retry_last)))
    }
}

/// The backoff times: they double from `RETRY_FIRST` up to `last`, and then stay there.
fn waits(last: Duration) -> impl Iterator<Item = Duration> {
    iter::successors(Some(RETRY_FIRST), move |wait| Some((*wait * 2).min(last)))
}

impl NetStreamAppend<TypeConfig> for PeerClient {
    /// The library's time limit is one heartbeat interval, which is shorter than a slow sync. `silent_max` is used instead.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let answers = if self.is_for_heartbeats {
            heartbeats::run(self, input, option.hard_ttl())
        } else {
            let (dialer, quick, to) =
                (self.networks.dialer.clone(), self.networks.quick_entries.clone(), self.to);
            let may_wait = move || match dialer.roster().has_clients(to) {
                true => MayWait::Nothing,
                false if quick.is_spare(&dialer, to) => MayWait::NoticesAndEntries,
                false => MayWait::Notices,
            };
            append_stream::run(self, paced(input, may_wait).boxed())
        };
        Box::pin(async move { Ok(answers) })
    }
}

/// What a stream of entries gives back.
type Appended = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// `pre_vote` and `transfer_leader` must be implemented: the library's defaults for them look like success.
impl NetVote<TypeConfig> for PeerClient {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer =
            self.networks.peer_requests.vote(self.to, &self.address, &request, option.soft_ttl()).await;
        answer.map_err(|error| self.ask_failed(RPCTypes::Vote, &error))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer =
            self.networks.peer_requests.pre_vote(self.to, &self.address, &request, option.soft_ttl()).await;
        answer.map_err(|error| self.ask_failed(RPCTypes::Vote, &error))
    }
}

impl NetTransferLeader<TypeConfig> for PeerClient {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let answer =
            self.networks.peer_requests.transfer(self.to, &self.address, request, option.soft_ttl()).await;
        answer.map_err(|error| self.ask_failed(RPCTypes::TransferLeader, &error))
    }
}

impl NetSnapshot<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotFile;

    /// The library's time limit is meant for single chunks, which it doesn't see here. Each step has its own limit instead.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sent = send_snapshot(&self.networks.dialer, self.to, &self.address, vote, &snapshot);
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            // Report `Unreachable`, so that the library waits before the next try, which may send everything again. A storage
            // error would stop the leader.
            answer = sent => answer.map_err(|error| Unreachable::new(&error).into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The library's own wait after an error is 200 ms, longer than an election.
    #[test]
    fn after_an_error_the_next_try_comes_in_20_to_50_ms() {
        let millis = |last| waits(last).map(|wait| wait.as_millis()).take(4).collect::<Vec<_>>();
        assert_eq!(millis(RETRY_LAST), [20, 40, 50, 50]);
        assert_eq!(millis(SNAPSHOT_RETRY_LAST), [20, 40, 80, 160]);
    }
}
