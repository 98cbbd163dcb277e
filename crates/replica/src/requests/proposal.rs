//! A proposal: commands of one client that arrived together. They are queued, put into an entry and answered as one.

use crate::log_answer::{LogAnswer, Refusal};
use crate::requests::fair_queue::Weighted;
use crate::state_machine::Machine;
use crate::state_machine::pending_calls::WaitingCall;
use kunci_core::command::Command;
use kunci_core::key::tree::TreeCall;
use kunci_core::key::{KeyOperation, KeySelection, Transaction};
use kunci_core::reply::Reply;
use kunci_types::Origin;
use std::ops::Range;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Commands in the order in which they take effect, and the sender for their answers.
pub(crate) struct Proposal {
    pub(crate) commands: Vec<Command>,
    pub(crate) origin: Origin,
    /// When the commands were submitted; `None` if they are to be proposed however late it is.
    pub(crate) arrived: Option<Instant>,
    pub(crate) reply: oneshot::Sender<ProposalAnswers>,
    weight: usize,
}

/// What became of the commands of a proposal.
#[derive(Default)]
pub(crate) struct ProposalAnswers {
    /// One for each command.
    pub(crate) answers: Vec<Result<LogAnswer<Reply>, Refusal>>,
    /// One for each acquire that was queued, in their order.
    pub(crate) waiting: Vec<WaitingCall>,
    pub(crate) times: EntryTimes,
}

/// When a proposal reached each stage.
#[derive(Clone, Debug, Default)]
pub(crate) struct EntryTimes {
    /// When it left the batcher's queue.
    pub(crate) proposed: Option<Instant>,
    /// When its entry was applied.
    pub(crate) applied: Option<Range<Instant>>,
}

impl Proposal {
    pub(crate) fn new(
        commands: Vec<Command>,
        origin: Origin,
        arrived: Option<Instant>,
    ) -> (Self, oneshot::Receiver<ProposalAnswers>) {
        let (reply, answers) = oneshot::channel();
        let weight = commands.iter().map(weight_of).sum::<usize>().max(1);
        (Self { commands, origin, arrived, reply, weight }, answers)
    }

    /// Makes one proposal of each command, for the rare cases in which they can't stay together. The sender still gets all
    /// answers at once.
    pub(crate) fn split(self) -> Vec<Self> {
        if self.commands.len() <= 1 {
            return vec![self];
        }
        let Self { commands, origin, arrived, reply, .. } = self;
        let (parts, receivers): (Vec<_>, Vec<_>) =
            commands.into_iter().map(|command| Self::new(vec![command], origin.clone(), arrived)).unzip();
        kunci_process::spawn(async move {
            let mut all = ProposalAnswers::default();
            for receiver in receivers {
                let mut one = receiver.await.unwrap_or_default();
                all.answers.push(one.answers.pop().unwrap_or(Err(Refusal::OutcomeUnknown)));
                all.waiting.append(&mut one.waiting);
                if one.times.proposed > all.times.proposed {
                    all.times = one.times;
                }
            }
            drop(reply.send(all));
        });
        parts
    }

    /// Answers every command with an error.
    pub(crate) fn refuse(self, machine: &Machine, refusal: Refusal) {
        if let Some(observer) = &machine.observer {
            self.commands.iter().for_each(|command| observer.refused(command, &self.origin, Some(refusal)));
        }
        let answers = vec![Err(refusal); self.commands.len()];
        self.answer(answers);
    }

    /// Answers the commands without an entry.
    pub(crate) fn answer(self, answers: Vec<Result<LogAnswer<Reply>, Refusal>>) {
        drop(self.reply.send(ProposalAnswers { answers, ..ProposalAnswers::default() }));
    }
}

impl Weighted for Proposal {
    fn weight(&self) -> usize {
        self.weight
    }

    fn count(&self) -> usize {
        self.commands.len()
    }
}

fn weight_of(command: &Command) -> usize {
    match command {
        Command::Renew(renew) => renew.leases.len().max(1),
        Command::Acquire(acquire) => acquire.locks.resources().len(),
        Command::Keys(asked) => match asked.request.of_tree() {
            Some(request) => request.calls().iter().map(TreeCall::weight).sum::<usize>().max(1),
            None => asked.request.transaction().map_or(1, weight_of_transaction),
        },
        _ => 1,
    }
}

/// The weight of a transaction on keys. A range read in it may look at thousands of names, or at all without a small limit.
/// Each KiB of values counts as one operation.
fn weight_of_transaction(transaction: &Transaction) -> usize {
    let of_ranges = transaction.operations().map(|operation| match operation {
        KeyOperation::Put(_) | KeyOperation::Delete(KeySelection::One(_)) => 0,
        KeyOperation::Range(range) if matches!(range.keys, KeySelection::One(_)) => 0,
        KeyOperation::Range(range) if range.limit.is_some_and(|limit| limit <= 16) => 8,
        KeyOperation::Range(_) | KeyOperation::Delete(_) => 128,
    });
    transaction.size().max(transaction.value_bytes() >> 10).max(of_ranges.max().unwrap_or(0)).max(1)
}
