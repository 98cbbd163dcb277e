//! A proposal: commands of one client that arrived together. They are queued, put into an entry and answered as one.

use crate::log_answer::{LogAnswer, Refusal};
use crate::requests::fair_queue::Weighted;
use crate::state_machine::Machine;
use crate::state_machine::pending_calls::WaitingCall;
use crate::state_machine::tickets::{SentTicket, TicketKind};
use kunci_core::LARGE_REQUEST_NAMES;
use kunci_core::cell::CellCommand;
use kunci_core::command::{ChangeAccess, Command, OpenResources};
use kunci_core::key::KeyRequest;
use kunci_core::reply::Reply;
use kunci_types::{Origin, Pool};
use std::ops::Range;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Commands in the order in which they take effect, and the sender for their answers.
pub(crate) struct Proposal {
    pub(crate) commands: Vec<Command>,
    pub(crate) origin: Origin,
    /// Only a proposal of one command has one.
    pub(crate) ticket: Option<SentTicket>,
    /// When the commands were submitted, by the raw clock, which counts their waits; `None` if they are to be proposed however late it is.
    pub(crate) arrived: Option<Duration>,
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
        arrived: Option<Duration>,
    ) -> (Self, oneshot::Receiver<ProposalAnswers>) {
        let (reply, answers) = oneshot::channel();
        let weight = commands.iter().map(weight_of).sum::<usize>().max(1);
        (Self { commands, origin, ticket: None, arrived, reply, weight }, answers)
    }

    /// Whether it needs a log entry even though it changes nothing.
    pub(crate) fn is_barrier(&self) -> bool {
        self.ticket.is_some_and(|ticket| ticket.kind == TicketKind::Barrier)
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

    /// Adds the weight that depends on the state: the names that a request looks at, the leases that end with a session, and the
    /// queues that may move when a closure ends.
    pub(crate) fn weigh_state(&mut self, machine: &Machine) {
        for command in self.commands.iter().filter(|command| !command.is_renewal()) {
            let names = match command {
                Command::Keys(asked) => machine.view(|state| state.table.names_looked_at(&asked.request)),
                Command::Session(command) => machine.view(|state| state.table.records_ended_by(command)),
                Command::Open(OpenResources::Closure { .. }) => {
                    machine.view(|state| state.table.contended_count() as usize)
                }
                _ => 0,
            };
            // A large request may look at many more names than are counted.
            self.weight += if names < LARGE_REQUEST_NAMES { names / 8 } else { LARGE_REQUEST_NAMES };
        }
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

/// About the time to apply a command, as a multiple of an acquire's.
fn weight_of(command: &Command) -> usize {
    match command {
        Command::Renew(renew) => renew.leases.len().max(1),
        Command::Acquire(acquire) => {
            let list_bytes: usize = acquire
                .locks
                .pool()
                .into_iter()
                .flat_map(Pool::members)
                .map(|name| name.as_str().len())
                .sum();
            acquire.locks.count() + list_bytes / 1_024 + usize::from(acquire.metadata.is_some())
        }
        Command::Keys(asked) => weight_of_keys(&asked.request),
        Command::Import(import) => import.weight(),
        Command::Cell(command) => match &**command {
            CellCommand::Migrate(step) => step.weight().min(LARGE_REQUEST_NAMES),
            _ => 1,
        },
        Command::ChangeAccess(change) => weight_of_access(change),
        Command::Configure(configure) => weight_of_access(&configure.access),
        _ => 1,
    }
}

/// Even one change may look at every caller.
fn weight_of_access(change: &ChangeAccess) -> usize {
    change.changes.len().clamp(256, LARGE_REQUEST_NAMES)
}

/// Each KiB of values counts as one operation, and so does the parent of a written znode.
pub(crate) fn weight_of_keys(request: &KeyRequest) -> usize {
    let of_tree = request
        .of_tree()
        .map(|request| request.calls().iter().map(|call| call.weight() + call.writes().len()).sum());
    let of_transaction = request.transaction().map(|asked| asked.size() + (asked.value_bytes() >> 10));
    of_tree.or(of_transaction).unwrap_or(0).max(1)
}
