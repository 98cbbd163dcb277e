//! Gathers the commands of many callers into few log entries.
//!
//! An entry takes renewals first, then the other commands; each in order of arrival, or with a fair share for each caller when
//! there are too many (`fair_queue`). A few entries are in flight at a time; commands that arrive meanwhile form the next. The
//! queues are bounded, and a command beyond the bound is refused at once. Acquires that waited too long here are handled by
//! `late`, and commands that would all change nothing by `read`. A command is never delayed to wait for others.

use crate::agreement::{Agreement, WrittenEntry};
use crate::config::{BatchLimits, ReplicaConfig};
use crate::leadership::Leadership;
use crate::log_answer::{LogAnswer, Refusal};
use crate::measures::Measures;
use crate::raft_types::{EntryBytes, EntryReplies};
use crate::requests::fair_queue::{FairQueue, NotQueued, Weighted};
use crate::requests::late::LateAcquires;
use crate::requests::read::UnchangedAnswers;
use crate::state_machine::Machine;
use kunci_core::command::{Command, Entry, Provenance};
use kunci_core::key::{KeyOperation, KeySelection, Transaction};
use kunci_core::reply::Reply;
use kunci_types::{ClusterTime, Origin};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

/// An entry that is full of renewals still takes other commands, up to its maximum weight divided by this. No quota limits
/// renewals, and a flood of them must not keep out all acquires and releases.
const OTHERS_MIN_OF: usize = 8;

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
pub(crate) struct Batcher {
    renewals: Arc<FairQueue>,
    others: Arc<FairQueue>,
    measures: Arc<Measures>,
    /// Ends the loop.
    _end: DropGuard,
}

impl Batcher {
    /// Starts the loop that forms entries, until this is dropped.
    pub(crate) fn start(
        machine: &Arc<Machine>,
        leadership: &Arc<Leadership>,
        agreement: Agreement,
        config: &ReplicaConfig,
    ) -> Self {
        let BatchLimits { entry_weight_max, entries_in_flight, .. } = config.batch;
        assert!(entry_weight_max > 0 && entries_in_flight > 0, "no command would ever be proposed");
        let renewals = Arc::new(FairQueue::new(config.batch.renewals_waiting_max));
        let others = Arc::new(FairQueue::new(config.queued_commands_max));
        let end = CancellationToken::new();
        let forming = BatchLoop {
            machine: Arc::clone(machine),
            leadership: Arc::clone(leadership),
            agreement,
            renewals: Arc::clone(&renewals),
            others: Arc::clone(&others),
            limits: config.batch,
            last_stamp: (0, ClusterTime::START),
            changing: Arc::default(),
            end: end.clone(),
        };
        kunci_process::spawn(forming.run());
        Self { renewals, others, measures: Arc::clone(&machine.measures), _end: end.drop_guard() }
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
}

struct BatchLoop {
    machine: Arc<Machine>,
    leadership: Arc<Leadership>,
    agreement: Agreement,
    renewals: Arc<FairQueue>,
    others: Arc<FairQueue>,
    limits: BatchLimits,
    /// When the last entry was proposed: how often this node had taken over as leader, and the cluster time.
    last_stamp: (u64, ClusterTime),
    /// Each entry in flight whose commands may change the locks has a clone.
    changing: Arc<()>,
    end: CancellationToken,
}

impl BatchLoop {
    async fn run(mut self) {
        let in_flight = Arc::new(Semaphore::new(self.limits.entries_in_flight));
        while let Ok(permit) = Arc::clone(&in_flight).acquire_owned().await {
            let Some(proposals) = self.gather().await else { break };
            // Asked first, so that the state has all earlier changes in it when it is looked at.
            let is_settled = Arc::strong_count(&self.changing) == 1;
            match UnchangedAnswers::of(&proposals, &self.machine, &self.leadership.term) {
                Some(answers) if is_settled && !answers.is_time_due() => {
                    self.read(proposals, answers, permit);
                }
                // The entry doesn't count in `changing`. Otherwise clients that poll would always find one in flight, and would
                // never be answered by a read.
                Some(_) => self.propose(proposals, (permit, None)).await,
                None => self.propose(proposals, (permit, Some(Arc::clone(&self.changing)))).await,
            }
        }
        // The waiting callers get an "outcome unknown" error.
        drop((self.renewals.close(), self.others.close()));
    }

    /// Waits for a command, then takes all others that wait, up to the bound of an entry.
    async fn gather(&mut self) -> Option<Vec<Proposal>> {
        tokio::select! {
            biased;
            () = self.end.cancelled() => return None,
            () = self.renewals.ready() => {}
            () = self.others.ready() => {}
            () = self.leadership.time_is_due.notified() => {}
        }
        // Tasks that are ready to run may submit further commands.
        tokio::task::yield_now().await;
        let weight_max = self.limits.entry_weight_max;
        let mut gathered = self.renewals.take(weight_max);
        let weight: usize = gathered.iter().map(Proposal::weight).sum();
        let others_min = weight_max.div_ceil(OTHERS_MIN_OF);
        let others = self.others.take(weight_max.saturating_sub(weight).max(others_min));
        // Take renewals again: another thread may have just submitted a renewal and then one of `others`, which must not overtake
        // it.
        let weight = weight + others.iter().map(Proposal::weight).sum::<usize>();
        gathered.extend(self.renewals.take(weight_max.saturating_sub(weight)));
        gathered.extend(others);
        Some(gathered)
    }

    /// Answers commands that change nothing, after one check for all of them that this node still leads.
    fn read(&self, proposals: Vec<Proposal>, answers: UnchangedAnswers, permit: OwnedSemaphorePermit) {
        let (agreement, machine) = (self.agreement.clone(), Arc::clone(&self.machine));
        kunci_process::spawn(async move {
            let proved = agreement.prove_lead().await;
            drop(permit);
            answers.give(proposals, &machine, proved);
        });
    }

    /// Proposes the commands as one entry. `held` is dropped once the entry's outcome is known.
    async fn propose(&mut self, proposals: Vec<Proposal>, held: (OwnedSemaphorePermit, Option<Arc<()>>)) {
        // The time is read after the last command arrived, so no lease can end before its renewal came.
        let Some((in_flight, now)) = self.leadership.term.propose() else {
            return self.refuse(proposals, self.leadership.term.refusal());
        };
        let (proposals, late) = LateAcquires::part(proposals, &self.machine, &self.others);
        let stamp = (in_flight.takeover(), now);
        debug_assert!(stamp >= self.last_stamp, "the time of a term's entries never goes back");
        self.last_stamp = stamp;
        let began = kunci_process::now();
        self.machine.measures.batch_commands.record(proposals.len() as u64);
        let count = proposals.len();
        let (mut commands, mut origins, mut replies) =
            (Vec::with_capacity(count), Vec::with_capacity(count), Vec::with_capacity(count));
        for Proposal { command, origin, reply, .. } in proposals {
            commands.push(command);
            origins.push(origin);
            replies.push(reply);
        }
        let provenance = Provenance::new(kunci_process::wall_time(), origins);
        let bytes = EntryBytes(Entry { now, commands, provenance }.encode().into());
        // Appending in this loop, not in a task, keeps the entries in the order of their time.
        let appended = self.agreement.append(bytes, &in_flight).await;
        let (machine, leadership) = (Arc::clone(&self.machine), Arc::clone(&self.leadership));
        kunci_process::spawn(async move {
            let outcome = appended.outcome().await;
            if outcome.is_ok() {
                machine.measures.commit.record_time(kunci_process::since(began));
                // More leases are due than one entry ends, so the next entry follows without waiting for a tick.
                if machine.view(|state| state.table.is_behind()) {
                    leadership.time_is_due.notify_one();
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
    /// Answers the command with an error.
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

/// The weight of a transaction on keys. A range read in it may look at thousands of names, or at all without a small limit.
fn weight_of_transaction(transaction: &Transaction) -> usize {
    let of_ranges = transaction.operations().map(|operation| match operation {
        KeyOperation::Put(_) | KeyOperation::Delete(KeySelection::One(_)) => 0,
        KeyOperation::Range(range) if matches!(range.keys, KeySelection::One(_)) => 0,
        KeyOperation::Range(range) if range.limit.is_some_and(|limit| limit <= 16) => 8,
        KeyOperation::Range(_) | KeyOperation::Delete(_) => 128,
    });
    transaction.size().max(of_ranges.max().unwrap_or(0)).max(1)
}

type ReplySender = oneshot::Sender<Result<LogAnswer<Reply>, Refusal>>;

/// Sends the replies of an entry to its callers, or else its error, which it returns too.
fn give_replies(outcome: Result<WrittenEntry, Refusal>, replies: Vec<ReplySender>) -> Result<(), Refusal> {
    match outcome {
        Ok(WrittenEntry { index, replies: EntryReplies { now, replies: applied } }) => {
            assert_eq!(
                replies.len(),
                applied.len(),
                "each command has one reply, or callers would get those of others"
            );
            for (sender, reply) in replies.into_iter().zip(applied) {
                // A caller that stopped waiting gets nothing. A call that ended early still waits for its reply in a
                // task (see `call`).
                drop(sender.send(Ok(LogAnswer::placed(index, now, reply))));
            }
            Ok(())
        }
        Err(refusal) => {
            replies.into_iter().for_each(|sender| drop(sender.send(Err(refusal))));
            Err(refusal)
        }
    }
}
