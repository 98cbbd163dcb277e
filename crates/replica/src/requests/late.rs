//! Handles late acquires: those whose timeout passed in this node's queue, before they could be proposed.
//!
//! Such an acquire times out without an entry in the log: under overload nearly all acquires are late, and the log should be
//! left to those that aren't. If the table remembers the request, though, the acquire is proposed, however late, and gets its
//! recorded answer. Whether the table remembers it is known once an entry is applied that was proposed after the acquire
//! arrived: all earlier entries are applied then, and this node has proven that it still leads.

use crate::log_answer::Refusal;
use crate::requests::batcher::Proposal;
use crate::requests::fair_queue::FairQueue;
use crate::state_machine::Machine;
use kunci_core::RequestKey;
use kunci_core::command::Command;
use kunci_core::reply::{AcquireRefusal, AcquireReply, Repeated, Reply};
use std::sync::Arc;

/// The late acquires among the commands that were gathered for one entry.
pub(crate) struct LateAcquires {
    proposals: Vec<Proposal>,
    machine: Arc<Machine>,
    again: Arc<FairQueue>,
}

impl LateAcquires {
    /// Separates the late acquires from the commands to propose now. `again` puts a command into a later entry.
    pub(crate) fn part(
        proposals: Vec<Proposal>,
        machine: &Arc<Machine>,
        again: &Arc<FairQueue>,
    ) -> (Vec<Proposal>, Self) {
        let now = kunci_process::now();
        let is_late = |proposal: &Proposal| proposal.too_late.is_some_and(|too_late| too_late <= now);
        let (late, in_time) = if proposals.iter().any(is_late) {
            proposals.into_iter().partition(is_late)
        } else {
            (Vec::new(), proposals)
        };
        (in_time, Self { proposals: late, machine: Arc::clone(machine), again: Arc::clone(again) })
    }

    /// Answers or proposes the late acquires, once the entry that they were separated from is applied; `proven` is an
    /// error when that can't be known.
    pub(crate) async fn settle(self, proven: Result<(), Refusal>) {
        let Self { proposals, machine, again } = self;
        for proposal in proposals {
            if let Err(refusal) = proven {
                proposal.refuse(&machine, refusal);
            } else if is_remembered(&machine, &proposal.command) {
                let proposal = Proposal { too_late: None, ..proposal };
                again.put_back(&proposal.origin.clone(), proposal);
            } else {
                if let Some(observer) = &machine.observer {
                    observer.refused(&proposal.command, &proposal.origin, None);
                }
                let timed_out = Reply::Acquire(AcquireReply::Refused(AcquireRefusal::TimedOut(Repeated::No)));
                drop(proposal.reply.send(Ok(machine.answered(|_| timed_out))));
            }
        }
    }
}

fn is_remembered(machine: &Machine, command: &Command) -> bool {
    let Command::Acquire(acquire) = command else { return true };
    let request = RequestKey::new(&acquire.caller, &acquire.request_id);
    machine.view(|state| state.table.remembers(&request))
}
