//! Sends each request about keys to a read or to the log.
//!
//! A caller has one large read and one large write in progress at a time. A large read uses a frozen state, so no entry waits
//! for it.

use crate::log_answer::{LogAnswer, Refusal};
use crate::replica::Replica;
use crate::replica::forwarder_term::ForwarderTerm;
use crate::requests::proposal::weight_of_keys;
use crate::state_machine::tickets::{AwaitedTicket, SentTicket, TicketKind};
use kunci_core::FeatureLevel;
use kunci_core::command::{AskKeys, Command};
use kunci_core::key::tree::TreeRequest;
use kunci_core::key::{KeyRefusal, KeyReply, KeyRequest, Transaction};
use kunci_core::reply::Reply;
use kunci_process::fair::{self, LargeRequest};
use kunci_types::{Origin, Owner, ReplicationMode};

/// A request of this weight fills an entry.
const LARGE_REQUEST_WEIGHT: usize = 512;
/// Taking, renewing or releasing a lock looks at no more names.
const SMALL_REQUEST_NAMES: usize = 4;

/// How much a request about keys reads or writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestSize {
    /// Its answer has a few KiB at most.
    Small,
    Medium,
    /// It needs its caller's turn.
    Large(LargeRequest),
}

type DecidedKeys = LogAnswer<Result<KeyReply, KeyRefusal>>;

impl Replica {
    /// Issues a ticket for a request to the current leader. `None` below [`FeatureLevel::TICKETS`], and in a priority cluster, whose
    /// log may lose an entry that this node has applied.
    pub fn issue_ticket(&self, kind: TicketKind) -> Option<AwaitedTicket> {
        if self.replication() != ReplicationMode::Quorum || self.parts.feature_level() < FeatureLevel::TICKETS
        {
            return None;
        }
        self.parts.machine.tickets.issue(self.term(), kind, || kunci_process::random_u64().ok())
    }

    /// Carries out a request about keys: as a linearizable read if it changes nothing, and otherwise through the log.
    ///
    /// # Errors
    /// As [`Replica::propose`].
    pub async fn ask_keys(
        &self,
        request: KeyRequest,
        origin: Origin,
        forwarder: Option<ForwarderTerm>,
    ) -> Result<DecidedKeys, Refusal> {
        let ticket = forwarder.and_then(|forwarder| forwarder.ticket);
        if ticket.is_some_and(|ticket| ticket.kind == TicketKind::Barrier) {
            return self.propose_keys(request, origin, ticket).await;
        }
        if let RequestSize::Large(kind) = self.size_of(&request) {
            return Box::pin(self.ask_large(kind, request, origin, ticket)).await;
        }
        // The first check needs no round trip, so a request that will change something goes to the log at once.
        let looks_unchanged = request.of_tree().is_some_and(TreeRequest::only_reads)
            || self.parts.leadership.term.now().is_some_and(|now| {
                self.parts
                    .machine
                    .view(|state| state.table.seen_at(now).answer_keys(&request, &origin).is_some())
            });
        if looks_unchanged {
            let mut read = self.read_with(forwarder, |view| view.answer_keys(&request, &origin)).await?;
            if let Some(reply) = read.value.take() {
                return Ok(read.map(|_| reply));
            }
        }
        self.propose_keys(request, origin, ticket).await
    }

    /// The size of a request, according to this node's state.
    pub fn size_of(&self, request: &KeyRequest) -> RequestSize {
        let names = self.parts.machine.view(|state| state.table.names_looked_at(request));
        if names >= self.parts.large_request_names || weight_of_keys(request) >= LARGE_REQUEST_WEIGHT {
            RequestSize::Large(if request.can_read_frozen_state() {
                LargeRequest::Read
            } else {
                LargeRequest::Write
            })
        } else if names > SMALL_REQUEST_NAMES {
            RequestSize::Medium
        } else {
            RequestSize::Small
        }
    }

    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "the method alone would fit only one lifetime of a view"
    )]
    async fn ask_large(
        &self,
        kind: LargeRequest,
        request: KeyRequest,
        origin: Origin,
        ticket: Option<SentTicket>,
    ) -> Result<DecidedKeys, Refusal> {
        // The frozen state must lack what had expired when the read began, and only an entry ends that.
        if kind == LargeRequest::Read && self.read(|view| view.is_anything_due()).await?.value {
            let owner = Owner::from_log("kunci");
            let nothing =
                Transaction { owner, compares: Vec::new(), then: Vec::new(), otherwise: Vec::new() };
            self.propose_keys(KeyRequest::Transact(nothing), origin.clone(), None).await?;
        }
        let turn = fair::turn(kind).await;
        let now = self.parts.leadership.term.now().ok_or(Refusal::NoLeader)?;
        let mut read = self.parts.machine.answered(|table| table.seen_at(now).freeze_for(&request));
        if let Some(frozen) = read.value.take()
            && let Some(reply) = turn.run(|| frozen.answer(&origin)).await
        {
            return Ok(read.map(|_| reply));
        }
        self.propose_keys(request, origin, ticket).await
    }

    async fn propose_keys(
        &self,
        request: KeyRequest,
        origin: Origin,
        ticket: Option<SentTicket>,
    ) -> Result<DecidedKeys, Refusal> {
        let command = Command::Keys(AskKeys { caller: origin.caller.clone(), request });
        let answered = self.propose_with(command, origin, ticket).await?;
        let LogAnswer { value: Reply::Keys(value), position, revision, cluster_time } = answered else {
            return Err(Refusal::OutcomeUnknown);
        };
        Ok(LogAnswer { value, position, revision, cluster_time })
    }
}
