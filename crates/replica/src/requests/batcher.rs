//! Gathers the commands of many callers into few log entries.
//!
//! An entry takes renewals first, then the other commands; each in order of arrival, or with a fair share for each caller when
//! there are too many (`fair_queue`). A few entries are in flight at a time; commands that arrive meanwhile form the next. The
//! queues are bounded, and a command beyond the bound is refused at once. Acquires that waited too long here are handled by
//! `late`, and commands that would all change nothing by `read`. Only the keep of a session is delayed to wait for others.

use crate::config::{BatchLimits, ReplicaConfig};
use crate::leadership::Leadership;
use crate::log_answer::{LogAnswer, Refusal};
use crate::mode::WrittenEntry;
use crate::raft_types::EntryReplies;
use crate::replication::Replication;
use crate::requests::fair_queue::{FairQueue, NotQueued, Weighted};
use crate::requests::keep_window::KeepWindow;
use crate::requests::late::LateAcquires;
use crate::requests::proposal::{EntryTimes, Proposal, ProposalAnswers};
use crate::requests::read::UnchangedAnswers;
use crate::requests::ticket_check::TicketCheck;
use crate::state_machine::Machine;
use crate::state_machine::pending_calls::WaitingCall;
use kunci_core::command::{Command, Entry, Provenance};
use kunci_core::reply::{AcquireReply, Reply};
use kunci_core::session::SessionCommand;
use kunci_types::ClusterTime;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};

/// An entry that is full of renewals still takes other commands, up to its maximum weight divided by this. No quota limits
/// renewals, and a flood of them must not keep out all acquires and releases.
const OTHERS_MIN_OF: usize = 8;
/// How far one entry may take the weight in flight beyond its limit. That is more than any request weighs.
const EXCESS_WEIGHT: u32 = 1 << 16;

/// What an entry in flight holds: one of the places, and room for its weight.
type EntryPermit = (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>);

/// The queue of commands to propose.
pub(crate) struct Batcher {
    renewals: Arc<FairQueue<Proposal>>,
    keeps: Arc<FairQueue<Proposal>>,
    keep_window: Arc<KeepWindow>,
    others: Arc<FairQueue<Proposal>>,
    machine: Arc<Machine>,
    /// Ends the loop.
    _end: DropGuard,
}

impl Batcher {
    /// Starts the loop that forms entries, until this is dropped.
    pub(crate) fn start(
        machine: &Arc<Machine>,
        leadership: &Arc<Leadership>,
        replication: Replication,
        config: &ReplicaConfig,
    ) -> Self {
        let BatchLimits { entry_weight_max, entries_in_flight, .. } = config.batch;
        assert!(entry_weight_max > 0 && entries_in_flight > 0, "no command would ever be proposed");
        let renewals = Arc::new(FairQueue::new(config.batch.renewals_waiting_max));
        let keeps = Arc::new(FairQueue::new(config.batch.renewals_waiting_max));
        let keep_window = Arc::new(KeepWindow::new());
        let others = Arc::new(FairQueue::new(config.queued_commands_max));
        let end = CancellationToken::new();
        let forming = BatchLoop {
            machine: Arc::clone(machine),
            leadership: Arc::clone(leadership),
            replication,
            renewals: Arc::clone(&renewals),
            keeps: Arc::clone(&keeps),
            others: Arc::clone(&others),
            keep_window: Arc::clone(&keep_window),
            keeps_taken_at: None,
            limits: config.batch,
            last_stamp: (0, ClusterTime::START),
            changing: Arc::default(),
            ticket_check: TicketCheck::default(),
            end: end.clone(),
        };
        kunci_process::spawn(forming.run());
        Self { renewals, keeps, keep_window, others, machine: Arc::clone(machine), _end: end.drop_guard() }
    }

    /// Queues a proposal, or refuses it at once.
    pub(crate) fn submit(&self, mut proposal: Proposal) {
        proposal.weigh_state(&self.machine);
        let mut kept_ttl = None;
        let queue = match &proposal.commands[..] {
            [Command::Session(SessionCommand::Keep(claim))] => {
                kept_ttl = self.machine.view(|state| state.table.session_ttl(claim.id));
                &self.keeps
            }
            all if all.iter().all(Command::is_renewal) => &self.renewals,
            _ => &self.others,
        };
        match queue.push(&proposal.origin.clone(), proposal) {
            Ok(()) => kept_ttl.into_iter().for_each(|ttl| self.keep_window.shorten_for(ttl)),
            Err((NotQueued::Full, proposal)) => {
                self.machine.measures.batcher_full.add(proposal.commands.len() as u64);
                proposal.refuse(&self.machine, Refusal::Overloaded);
            }
            Err((NotQueued::Closed, proposal)) => proposal.refuse(&self.machine, Refusal::NoLeader),
        }
    }

    /// How many commands wait to be proposed: renewals, and others.
    pub(crate) fn queued(&self) -> (usize, usize) {
        (self.renewals.len() + self.keeps.len(), self.others.len())
    }
}

struct BatchLoop {
    machine: Arc<Machine>,
    leadership: Arc<Leadership>,
    replication: Replication,
    renewals: Arc<FairQueue<Proposal>>,
    keeps: Arc<FairQueue<Proposal>>,
    others: Arc<FairQueue<Proposal>>,
    keep_window: Arc<KeepWindow>,
    /// When an entry last took all keeps. For a window from then, keeps only go along with other commands.
    keeps_taken_at: Option<Instant>,
    limits: BatchLimits,
    /// When the last entry was proposed: how often this node had taken over as leader, and the cluster time.
    last_stamp: (u64, ClusterTime),
    /// Each entry in flight whose commands may change the locks has a clone.
    changing: Arc<()>,
    ticket_check: TicketCheck,
    end: CancellationToken,
}

impl BatchLoop {
    async fn run(mut self) {
        let in_flight = Arc::new(Semaphore::new(self.limits.entries_in_flight));
        let room = Arc::new(Semaphore::new(self.limits.weight_in_flight + EXCESS_WEIGHT as usize));
        while let Ok(place) = Arc::clone(&in_flight).acquire_owned().await {
            drop(room.acquire_many(EXCESS_WEIGHT + 1).await);
            let Some(proposals) = self.gather().await else { break };
            let weight = self.weight_of(&proposals).min(room.available_permits());
            let permit = (place, Arc::clone(&room).try_acquire_many_owned(weight as u32).ok());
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
        drop((self.renewals.close(), self.keeps.close(), self.others.close()));
    }

    /// While many expiries are due, every entry does thousands of them.
    fn weight_of(&self, proposals: &[Proposal]) -> usize {
        if self.machine.view(|state| state.table.is_behind()) {
            return self.limits.weight_in_flight;
        }
        proposals.iter().map(Proposal::weight).sum()
    }

    /// Waits for a command, then takes all others that wait, up to the bound of an entry.
    async fn gather(&mut self) -> Option<Vec<Proposal>> {
        let keeps_are_due = async {
            self.keeps.ready().await;
            if let Some(start) = self.keeps_taken_at {
                self.keep_window.end(start).await;
            }
        };
        tokio::select! {
            biased;
            () = self.end.cancelled() => return None,
            () = self.renewals.ready() => {}
            () = self.others.ready() => {}
            () = self.leadership.time_is_due.notified() => {}
            () = keeps_are_due => {}
        }
        // Tasks that are ready to run may submit further commands.
        tokio::task::yield_now().await;
        let weight_max = self.limits.entry_weight_max;
        let others_min = weight_max.div_ceil(OTHERS_MIN_OF);
        // Keeps take at most half of an entry, so that renewals have room too.
        let mut gathered = self.take_keeps(weight_max.div_ceil(2));
        gathered.extend(self.renewals.take(weight_max - gathered.len()));
        let weight: usize = gathered.iter().map(Proposal::weight).sum();
        let others = self.others.take(weight_max.saturating_sub(weight).max(others_min));
        // Take renewals again: another thread may have just submitted a renewal and then one of `others`, which must not overtake
        // it.
        let weight = weight + others.iter().map(Proposal::weight).sum::<usize>();
        gathered.extend(self.renewals.take(weight_max.saturating_sub(weight)));
        gathered.extend(others);
        Some(gathered)
    }

    fn take_keeps(&mut self, count_max: usize) -> Vec<Proposal> {
        if self.keeps.is_empty() {
            return Vec::new();
        }
        self.keep_window.reset();
        let taken = self.keeps.take(count_max);
        self.keeps_taken_at = (taken.len() < count_max).then(kunci_process::now);
        taken
    }

    /// Answers commands that change nothing, after one check for all of them that this node still leads.
    fn read(&self, proposals: Vec<Proposal>, answers: UnchangedAnswers, permit: EntryPermit) {
        let (replication, machine) = (self.replication.clone(), Arc::clone(&self.machine));
        kunci_process::spawn(async move {
            let proved = replication.prove_lead().await;
            drop(permit);
            answers.give(proposals, &machine, proved);
        });
    }

    /// Proposes the commands as one entry. `held` is dropped once the entry's outcome is known.
    async fn propose(&mut self, proposals: Vec<Proposal>, held: (EntryPermit, Option<Arc<()>>)) {
        // The time is read after the last command arrived, so no lease can end before its renewal came.
        let Some((in_flight, now)) = self.leadership.term.propose() else {
            return self.refuse(proposals, self.leadership.term.refusal());
        };
        let (mut proposals, late) = LateAcquires::part(proposals, &self.machine, &self.others);
        let is_void = |proposal: &mut Proposal| {
            proposal.ticket.is_some_and(|ticket| !self.ticket_check.accepts(ticket, in_flight.term()))
        };
        let void = proposals.extract_if(.., is_void).collect();
        self.refuse(void, Refusal::NoLeader);
        let stamp = (in_flight.takeover(), now);
        debug_assert!(stamp >= self.last_stamp, "the time of a term's entries never goes back");
        self.last_stamp = stamp;
        let began = kunci_process::now();
        let (entry, senders) = entry_of(now, proposals);
        self.machine.measures.batch_commands.record(entry.commands.len() as u64);
        let (bytes, mut applied) = self.machine.own_entries.keep(entry);
        // Appending in this loop, not in a task, keeps the entries in the order of their time.
        let appended = self.replication.append(bytes, &in_flight).await;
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
            let (waiting, applied) = applied.try_recv().ok().map(|here| (here.waiting, here.during)).unzip();
            let waiting = waiting.unwrap_or_default();
            // The end of a term ends the calls that are registered by then, and these may have come later.
            if in_flight.is_over() {
                waiting.iter().for_each(WaitingCall::end);
            }
            drop((held, in_flight));
            let proven = outcome.as_ref().map(drop).map_err(|refusal| *refusal);
            give_answers(outcome, senders, waiting, &EntryTimes { proposed: Some(began), applied });
            late.settle(proven);
        });
    }

    fn refuse(&self, proposals: Vec<Proposal>, refusal: Refusal) {
        for proposal in proposals {
            proposal.refuse(&self.machine, refusal);
        }
    }
}

/// The sender for a proposal's answers, and the number of its commands.
type AnswerSender = (oneshot::Sender<ProposalAnswers>, usize);

fn entry_of(now: ClusterTime, proposals: Vec<Proposal>) -> (Entry, Vec<AnswerSender>) {
    let count = proposals.iter().map(Proposal::count).sum();
    let (mut commands, mut origins) = (Vec::with_capacity(count), Vec::with_capacity(count));
    let mut tickets = Vec::new();
    let senders = proposals.into_iter().map(|mut proposal| {
        let count = proposal.count();
        tickets.extend(proposal.ticket.map(|sent| (commands.len(), sent.ticket)));
        commands.append(&mut proposal.commands);
        origins.extend(std::iter::repeat_n(proposal.origin, count));
        (proposal.reply, count)
    });
    let senders = senders.collect();
    let provenance = Provenance::new(kunci_process::wall_time(), origins).with_tickets(tickets);
    (Entry { now, commands, provenance }, senders)
}

/// Sends each proposal of an entry its replies, or else the entry's error.
fn give_answers(
    outcome: Result<WrittenEntry, Refusal>,
    senders: Vec<AnswerSender>,
    waiting: Vec<WaitingCall>,
    times: &EntryTimes,
) {
    let send = |sender: oneshot::Sender<_>, answers, waiting| {
        // A caller that stopped waiting gets nothing, unless it has to clean up after an acquire (see `submit`).
        drop(sender.send(ProposalAnswers { answers, waiting, times: times.clone() }));
    };
    let WrittenEntry { index, replies: EntryReplies { now, replies } } = match outcome {
        Ok(written) => written,
        Err(refusal) => {
            return senders
                .into_iter()
                .for_each(|(sender, count)| send(sender, vec![Err(refusal); count], vec![]));
        }
    };
    assert_eq!(
        senders.iter().map(|(_, count)| count).sum::<usize>(),
        replies.len(),
        "each command has one reply, or callers would get those of others"
    );
    let (mut replies, mut waiting) = (replies.into_iter(), waiting.into_iter());
    for (sender, count) in senders {
        let mut queued = 0;
        let answers = replies.by_ref().take(count).map(|reply| {
            queued += usize::from(matches!(reply.value, Reply::Acquire(AcquireReply::Queued)));
            Ok(LogAnswer::placed(index, now, reply))
        });
        let answers = answers.collect();
        send(sender, answers, waiting.by_ref().take(queued).collect());
    }
}
