//! Answers commands that change nothing with a linearizable read instead of a log entry.

use crate::leadership::TIME_COMMITTED_EVERY_MS;
use crate::leadership::term::LeaderTerm;
use crate::log_answer::{LogAnswer, Refusal};
use crate::requests::proposal::{EntryTimes, Proposal, ProposalAnswers};
use crate::state_machine::Machine;
use kunci_core::reply::Reply;
use tokio::time::Instant;

/// The answers to commands that were gathered for an entry and that all would change nothing, such as acquires without a wait
/// (tries) on held locks.
///
/// The batcher computes these, not each caller's task: a try must not overtake the release that its client has sent just before.
pub(crate) struct UnchangedAnswers {
    replies: LogAnswer<Vec<Reply>>,
    is_time_due: bool,
    computed: Instant,
}

impl UnchangedAnswers {
    /// Computes the answers from the current state; `None` if any command needs a log entry.
    pub(crate) fn of(proposals: &[Proposal], machine: &Machine, term: &LeaderTerm) -> Option<Self> {
        if proposals.iter().any(Proposal::is_barrier) {
            return None;
        }
        let now = term.now()?;
        let mut answered = machine.answered(|table| {
            let view = table.seen_at(now);
            let answers = proposals.iter().flat_map(|Proposal { commands, origin, .. }| {
                commands.iter().map(|command| view.answer(command, origin))
            });
            answers.collect::<Option<_>>()
        });
        let replies = answered.value.take()?;
        let is_time_due =
            proposals.is_empty() || now.ms_since(answered.cluster_time) >= TIME_COMMITTED_EVERY_MS;
        Some(Self { replies: answered.map(|_| replies), is_time_due, computed: kunci_process::now() })
    }

    /// Whether an entry is needed all the same, to commit the time.
    pub(crate) fn is_time_due(&self) -> bool {
        self.is_time_due
    }

    /// Sends the answers. `proved` is the result of a check that this node leads, which must have begun after the answers were
    /// computed.
    pub(crate) fn give(self, proposals: Vec<Proposal>, machine: &Machine, proved: Result<(), Refusal>) {
        if let Err(refusal) = proved {
            return proposals.into_iter().for_each(|proposal| proposal.refuse(machine, refusal));
        }
        let LogAnswer { value: replies, position, revision, cluster_time } = self.replies;
        let mut replies = replies.into_iter();
        for Proposal { commands, origin, reply, .. } in proposals {
            let answers = commands.iter().zip(&mut replies).map(|(command, value)| {
                if let Some(observer) = &machine.observer {
                    observer.answered(command, &origin, &value);
                }
                Ok(LogAnswer { value, position, revision, cluster_time })
            });
            let times = EntryTimes { proposed: Some(self.computed), applied: None };
            drop(reply.send(ProposalAnswers { answers: answers.collect(), waiting: Vec::new(), times }));
        }
    }
}
