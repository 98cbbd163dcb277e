//! Gathers the commands of many callers into few log entries.
//!
//! Owns: the content of the next entry: renewals first, then the other commands; each in order of arrival, or with a fair share
//! for each caller when there are too many (`fair_queue`). A few entries are in flight at a time; commands that arrive meanwhile
//! form the next. The queues are bounded, and a command beyond the bound is refused at once. An entry that the library puts off
//! is tried again, in its turn. Acquires that waited too long here are handled by `late`, and commands that would all change
//! nothing by `read`. Never: delays a command to wait for others.

use crate::fair_queue::{FairQueue, NotQueued, Weighted};
use crate::late::LateAcquires;
use crate::log_answer::{LogAnswer, Refusal};
use crate::measures::Measures;
use crate::raft_types::{EntryBytes, EntryReplies, LogId, TypeConfig};
use crate::read::{UnchangedAnswers, prove_lead};
use crate::replica::Raft;
use crate::state_machine::Machine;
use crate::term::LeaderTerm;
use crate::wall_clock;
use kunci_core::command::{Command, Entry, Provenance};
use kunci_core::key::{KeyOperation, KeySelection, Transaction};
use kunci_core::reply::Reply;
use kunci_process::{sleep, timeout};
use kunci_types::{LogIndex, Origin};
use openraft::errors::{ClientWriteError, ForwardReason};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The most leases whose renewals wait to be proposed. They have a bound of their own, so that a flood of acquires can't
/// cost a live holder its lease.
const RENEWALS_WAITING_MAX: usize = 262_144;
/// The weight of one entry's commands, where each lease to renew and each resource to acquire counts as one.
const ENTRY_WEIGHT_MAX: usize = 2_048;
/// An entry that is full of renewals still takes this many other commands: no quota limits renewals, and a flood of them
/// mustn't keep out all acquires and releases.
const OTHERS_MIN: usize = 256;
/// Entries in flight at a time: enough to keep disk and network busy, few enough that commands gather in the next one.
const ENTRIES_IN_FLIGHT: usize = 4;
/// How long a proposed entry may take before its commands' outcomes count as unknown.
const OUTCOME_WITHIN: Duration = Duration::from_secs(10);
/// The time until an entry that the library puts off is tried again.
pub(crate) const AGAIN_AFTER: Duration = Duration::from_millis(20);

/// One command, and the sender for its reply.
pub(crate) struct Proposal {
    pub(crate) command: Command,
    pub(crate) origin: Origin,
    pub(crate) reply: oneshot::Sender<Result<LogAnswer<Reply>, Refusal>>,
    /// After this time the command is proposed only if the table remembers its request; `None` for commands without
    /// such a limit.
    pub(crate) too_late: Option<Instant>,
}

/// The queue of commands to propose.
#[derive(Clone)]
pub(crate) struct Batcher {
    renewals: Arc<FairQueue>,
    others: Arc<FairQueue>,
    time: Arc<Notify>,
    measures: Arc<Measures>,
    /// Ends the loop when the last handle is gone.
    _end: Arc<DropGuard>,
}

impl Batcher {
    /// Starts the loop that forms entries. It ends when the last handle is gone. At most `others_max` commands wait
    /// beside the renewals.
    pub(crate) fn start(raft: Raft, machine: Arc<Machine>, term: Arc<LeaderTerm>, others_max: usize) -> Self {
        let renewals = Arc::new(FairQueue::new(RENEWALS_WAITING_MAX));
        let others = Arc::new(FairQueue::new(others_max));
        let time = Arc::<Notify>::default();
        let measures = Arc::clone(&machine.measures);
        let end = CancellationToken::new();
        let forming = BatchLoop {
            raft,
            machine,
            term,
            renewals: Arc::clone(&renewals),
            others: Arc::clone(&others),
            time: Arc::clone(&time),
            turn: Arc::default(),
            changing: Arc::default(),
            end: end.clone(),
        };
        kunci_process::spawn(forming.run());
        Self { renewals, others, time, measures, _end: Arc::new(end.drop_guard()) }
    }

    /// Queues a command, or refuses it at once and gives it back.
    pub(crate) fn submit(&self, proposal: Proposal) -> Result<(), (Refusal, Box<Proposal>)> {
        let queue = if proposal.command.is_renewal() { &self.renewals } else { &self.others };
        queue.push(&proposal.origin.clone(), proposal).map_err(|(why, proposal)| match why {
            NotQueued::Full => {
                self.measures.batcher_full.count();
                (Refusal::Overloaded, Box::new(proposal))
            }
            NotQueued::Closed => (Refusal::NoLeader, Box::new(proposal)),
        })
    }

    /// How many commands wait to be proposed: renewals, and others.
    pub(crate) fn queued(&self) -> (usize, usize) {
        (self.renewals.len(), self.others.len())
    }

    /// Asks for an entry that carries the time, with or without commands.
    pub(crate) fn advance_time(&self) {
        // If one is asked for already, it serves both.
        self.time.notify_one();
    }
}

struct BatchLoop {
    raft: Raft,
    machine: Arc<Machine>,
    term: Arc<LeaderTerm>,
    renewals: Arc<FairQueue>,
    others: Arc<FairQueue>,
    /// Asks for an entry that carries the time.
    time: Arc<Notify>,
    /// Held while an entry is handed to the library, so that entries keep their order.
    turn: Arc<Mutex<()>>,
    /// Each entry in flight whose commands may change the locks has a clone.
    changing: Arc<()>,
    end: CancellationToken,
}

impl BatchLoop {
    async fn run(mut self) {
        let in_flight = Arc::new(Semaphore::new(ENTRIES_IN_FLIGHT));
        while let Ok(permit) = Arc::clone(&in_flight).acquire_owned().await {
            let Some(proposals) = self.gather().await else { break };
            // Asked first, so that the state has all earlier changes in it when it is looked at.
            let is_settled = Arc::strong_count(&self.changing) == 1;
            match UnchangedAnswers::of(&proposals, &self.machine, &self.term) {
                Some(answers) if is_settled && !answers.is_time_due() => {
                    self.read(proposals, answers, permit);
                }
                // These don't count as changing, or clients that poll would keep each other in the log for ever.
                Some(_) => self.propose(proposals, (permit, None)).await,
                None => self.propose(proposals, (permit, Some(Arc::clone(&self.changing)))).await,
            }
        }
        // Whoever waits for an answer hears that its outcome isn't known.
        drop((self.renewals.close(), self.others.close()));
    }

    /// Waits for a command, then takes all others that wait, up to the bound of an entry.
    async fn gather(&mut self) -> Option<Vec<Proposal>> {
        tokio::select! {
            biased;
            () = self.end.cancelled() => return None,
            () = self.renewals.ready() => {}
            () = self.others.ready() => {}
            () = self.time.notified() => {}
        }
        // Tasks that are ready to run may submit further commands.
        tokio::task::yield_now().await;
        let mut gathered = self.renewals.take(ENTRY_WEIGHT_MAX);
        let weight: usize = gathered.iter().map(Proposal::weight).sum();
        gathered.extend(self.others.take(ENTRY_WEIGHT_MAX.saturating_sub(weight).max(OTHERS_MIN)));
        Some(gathered)
    }

    /// Answers commands that change nothing, after one proof for all of them.
    fn read(&self, proposals: Vec<Proposal>, answers: UnchangedAnswers, permit: OwnedSemaphorePermit) {
        let (raft, term, machine) = (self.raft.clone(), Arc::clone(&self.term), Arc::clone(&self.machine));
        kunci_process::spawn(async move {
            let proved = prove_lead(&raft, &term).await;
            drop(permit);
            answers.give(proposals, &machine, proved);
        });
    }

    /// `held` is dropped once the outcome of the entry is there.
    async fn propose(&mut self, proposals: Vec<Proposal>, held: (OwnedSemaphorePermit, Option<Arc<()>>)) {
        // The time is read after the last command arrived, so no lease can end before its renewal came.
        let Some((in_flight, now)) = self.term.propose() else {
            return self.refuse(proposals, self.term.refusal());
        };
        let (proposals, late) = LateAcquires::part(proposals, &self.machine, &self.others);
        let (began, measures) = (kunci_process::now(), Arc::clone(&self.machine.measures));
        measures.batch_commands.record(proposals.len() as u64);
        let count = proposals.len();
        let (mut commands, mut origins, mut replies) =
            (Vec::with_capacity(count), Vec::with_capacity(count), Vec::with_capacity(count));
        for Proposal { command, origin, reply, .. } in proposals {
            commands.push(command);
            origins.push(origin);
            replies.push(reply);
        }
        let provenance = Provenance::new(wall_clock::now(), origins);
        let bytes = EntryBytes(Entry { now, commands, provenance }.encode().into());
        let proposed = ProposedEntry {
            raft: self.raft.clone(),
            term: Arc::clone(&self.term),
            turn: Arc::clone(&self.turn),
            bytes,
        };
        // Handing over in this loop, not in a task, keeps the entries in the order of their time.
        let turn = self.turn.lock().await;
        let handed_over = proposed.hand_over().await;
        drop(turn);
        let (machine, time) = (Arc::clone(&self.machine), Arc::clone(&self.time));
        kunci_process::spawn(async move {
            let outcome = proposed.outcome(handed_over).await;
            if let Some(Ok(_)) = outcome {
                measures.commit.record_time(kunci_process::now().saturating_duration_since(began));
                // More leases are due than one entry ends, so the next entry follows without waiting for a tick.
                if machine.view(|state| state.table.is_behind()) {
                    time.notify_one();
                }
            }
            drop((held, in_flight));
            let proven = give_replies(outcome, replies);
            late.settle(proven).await;
        });
    }

    fn refuse(&self, proposals: Vec<Proposal>, refusal: Refusal) {
        for proposal in proposals {
            proposal.refuse(&self.machine, refusal);
        }
    }
}

impl Proposal {
    /// Answers the command with a refusal.
    pub(crate) fn refuse(self, machine: &Machine, refusal: Refusal) {
        if let Some(observer) = &machine.observer {
            observer.refused(&self.command, &self.origin, Some(refusal));
        }
        drop(self.reply.send(Err(refusal)));
    }
}

impl Weighted for Proposal {
    fn weight(&self) -> usize {
        match &self.command {
            Command::Renew(renew) => renew.leases.len().max(1),
            Command::Acquire(acquire) => acquire.locks.resources().len(),
            Command::Keys(asked) => asked.request.transaction().map_or(1, weight_of_transaction),
            _ => 1,
        }
    }
}

/// A range may look at thousands of names, and one without a small limit may read them all.
fn weight_of_transaction(transaction: &Transaction) -> usize {
    let of_ranges = transaction.operations().map(|operation| match operation {
        KeyOperation::Put(_) | KeyOperation::Delete(KeySelection::One(_)) => 0,
        KeyOperation::Range(range) if matches!(range.keys, KeySelection::One(_)) => 0,
        KeyOperation::Range(range) if range.limit.is_some_and(|limit| limit <= 16) => 8,
        KeyOperation::Range(_) | KeyOperation::Delete(_) => 128,
    });
    transaction.size().max(of_ranges.max().unwrap_or(0)).max(1)
}

/// An entry on its way.
struct ProposedEntry {
    raft: Raft,
    term: Arc<LeaderTerm>,
    turn: Arc<Mutex<()>>,
    bytes: EntryBytes,
}

/// An entry that the library has taken.
struct AcceptedEntry {
    /// Unused, but the library logs a warning if it is dropped.
    _committed: oneshot::Receiver<LogId>,
    outcome: oneshot::Receiver<ClientWriteResult<TypeConfig>>,
}

impl ProposedEntry {
    async fn hand_over(&self) -> Option<AcceptedEntry> {
        let (responder, committed, outcome) =
            ProgressResponder::<TypeConfig, ClientWriteResult<TypeConfig>>::new();
        self.raft.client_write_ff(self.bytes.clone(), Some(responder)).await.ok()?;
        Some(AcceptedEntry { _committed: committed, outcome })
    }

    /// The outcome of the entry; `None` when it can't be known any more.
    ///
    /// The library puts entries off when its followers were silent for longer than an election takes. A disk may just
    /// be slow for a moment, so callers aren't refused: until this node gives up its term, the entry is tried again,
    /// before all later ones.
    async fn outcome(self, handed_over: Option<AcceptedEntry>) -> Option<ClientWriteResult<TypeConfig>> {
        let mut outcome = self.heard(handed_over?).await;
        let mut turn = None;
        while outcome.as_ref().is_some_and(is_put_off) {
            if turn.is_none() {
                turn = Some(self.turn.lock().await);
            }
            tokio::select! {
                biased;
                () = self.term.over() => return outcome,
                () = sleep(AGAIN_AFTER) => {}
            }
            let mut again = self.hand_over().await?;
            outcome = match timeout(AGAIN_AFTER, &mut again.outcome).await {
                Ok(outcome) => outcome.ok(),
                // The library puts an entry off at once or takes it. It has taken this one, so the next entry may
                // follow.
                Err(_) => {
                    turn = None;
                    self.heard(again).await
                }
            };
        }
        outcome
    }

    async fn heard(&self, handed_over: AcceptedEntry) -> Option<ClientWriteResult<TypeConfig>> {
        tokio::select! {
            biased;
            outcome = timeout(OUTCOME_WITHIN, handed_over.outcome) => outcome.ok().and_then(Result::ok),
            // A node that has lost its quorum or its leadership can't learn the outcome, so callers are answered at
            // once.
            () = self.term.over() => None,
        }
    }
}

fn is_put_off(outcome: &ClientWriteResult<TypeConfig>) -> bool {
    outcome.as_ref().is_err_and(puts_off)
}

/// Whether the library hasn't taken a write now, but may take it later.
pub(crate) fn puts_off(error: &ClientWriteError<TypeConfig>) -> bool {
    matches!(error, ClientWriteError::ForwardToLeader(to) if to.reason == ForwardReason::LeaseExpired)
}

type ReplySender = oneshot::Sender<Result<LogAnswer<Reply>, Refusal>>;

/// Sends the replies of an entry to its callers. An error when the outcome can't be known.
fn give_replies(
    outcome: Option<ClientWriteResult<TypeConfig>>,
    replies: Vec<ReplySender>,
) -> Result<(), Refusal> {
    let refusal = match outcome {
        Some(Ok(written)) => {
            let index = LogIndex::new(written.log_id.index);
            let EntryReplies { now, replies: applied } = written.data;
            for (sender, reply) in replies.into_iter().zip(applied) {
                // A caller that stopped waiting gets nothing. A call that ended early still waits for its reply in a
                // task (see `call`).
                drop(sender.send(Ok(LogAnswer::placed(index, now, reply))));
            }
            return Ok(());
        }
        // The library returns this error only for entries that it never appended.
        Some(Err(ClientWriteError::ForwardToLeader(_))) => Refusal::NoLeader,
        Some(Err(_)) | None => Refusal::OutcomeUnknown,
    };
    for sender in replies {
        drop(sender.send(Err(refusal)));
    }
    Err(refusal)
}
