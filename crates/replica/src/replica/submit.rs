//! Checks commands, hands them to the batcher, and turns its answers into decisions.

use crate::log_answer::{LogAnswer, Refusal};
use crate::replica::Replica;
use crate::replica::call::{CallId, Decision};
use crate::requests::proposal::{Proposal, ProposalAnswers};
use crate::state_machine::tickets::SentTicket;
use futures::FutureExt as _;
use kunci_core::RequestKey;
use kunci_core::command::Command;
use kunci_core::reply::Reply;
use kunci_types::Origin;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Submitted commands. It resolves to one decision for each, in their order.
///
/// Dropping it means that the client is gone. The commands still take effect, and their decisions are dropped.
pub struct Submitted {
    /// `None` once it has resolved, or if no decision is needed.
    answers: Option<oneshot::Receiver<ProposalAnswers>>,
    /// For each command, its call if it is an acquire.
    calls: Vec<Option<CallId>>,
    replica: Arc<Replica>,
    arrived: Instant,
}

impl Replica {
    /// Proposes commands that came together from `origin`. They take effect in this order, and after those that were submitted
    /// earlier. Only a batch of nothing but renewals may overtake others.
    pub fn submit(&self, commands: Vec<Command>, origin: Origin) -> Submitted {
        let (replica, arrived) = (Arc::new(self.clone()), kunci_process::now());
        let call = |command: &Command| {
            let Command::Acquire(acquire) = command else { return None };
            let request = RequestKey::new(&acquire.caller, &acquire.request_id);
            Some(CallId { replica: Arc::clone(&replica), request, attempt: acquire.attempt })
        };
        let calls = commands.iter().map(call).collect();
        Submitted { answers: Some(self.enqueue(commands, origin, None)), calls, replica, arrived }
    }

    /// Proposes a command and waits until it is applied, and in a quorum on a majority of the disks.
    ///
    /// # Errors
    /// When nothing was proposed, or the outcome can't be known here.
    pub async fn propose(&self, command: Command) -> Result<LogAnswer<Reply>, Refusal> {
        self.propose_from(command, Origin::UNKNOWN).await
    }

    /// Proposes a command that came from `origin`; the audit log says so. An acquire needs [`Replica::submit`], which cleans up
    /// after a client that is gone.
    ///
    /// # Errors
    /// As [`Replica::propose`].
    pub async fn propose_from(&self, command: Command, origin: Origin) -> Result<LogAnswer<Reply>, Refusal> {
        self.propose_with(command, origin, None).await
    }

    pub(crate) async fn propose_with(
        &self,
        command: Command,
        origin: Origin,
        ticket: Option<SentTicket>,
    ) -> Result<LogAnswer<Reply>, Refusal> {
        let arrived = kunci_process::now();
        let mut decided = self.enqueue(vec![command], origin, ticket).await.unwrap_or_default();
        self.note_if_slow(arrived, &decided);
        decided.answers.pop().unwrap_or(Err(Refusal::OutcomeUnknown))
    }

    pub(crate) fn enqueue(
        &self,
        commands: Vec<Command>,
        origin: Origin,
        ticket: Option<SentTicket>,
    ) -> oneshot::Receiver<ProposalAnswers> {
        let (mut proposal, answers) = Proposal::new(commands, origin, Some(kunci_process::raw_now()));
        proposal.ticket = ticket;
        #[cfg(kunci_inject)]
        if crate::injected::with(|_| ()).is_some() {
            proposal
                .split()
                .into_iter()
                .filter_map(|one| self.answer_alone(one))
                .for_each(|one| self.check(one));
            return answers;
        }
        self.check(proposal);
        answers
    }

    /// Gives the batcher the commands that may be proposed now, and refuses the others.
    fn check(&self, proposal: Proposal) {
        match self.check_proposed(&proposal.commands) {
            Ok(()) => self.batcher.submit(proposal),
            Err(refusal) if proposal.commands.len() <= 1 => proposal.refuse(&self.parts.machine, refusal),
            // A nearly full disk refuses acquires, and must not refuse the releases that came with them.
            Err(_) => proposal.split().into_iter().for_each(|one| self.check(one)),
        }
    }

    /// Lets an injected bug answer a command without a quorum. Returns what is still to be proposed.
    #[cfg(kunci_inject)]
    fn answer_alone(&self, proposal: Proposal) -> Option<Proposal> {
        let alone = crate::injected::with(|injected| {
            self.check_proposed(&proposal.commands).ok()?;
            let at = self.parts.machine.answered(Clone::clone);
            Some((injected.answers_alone(&at.value, proposal.commands.first()?)?, at))
        });
        let Some((alone, at)) = alone.flatten() else { return Some(proposal) };
        let unanswered = Proposal::new(proposal.commands.clone(), Origin::UNKNOWN, None).0;
        if let Some(reply) = alone.reply {
            proposal.answer(vec![Ok(at.map(|_| reply))]);
        }
        alone.is_proposed.then_some(unanswered)
    }
}

impl Future for Submitted {
    type Output = Vec<Decision>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Vec<Decision>> {
        let Some(answers) = &mut self.answers else { return Poll::Ready(Vec::new()) };
        let decided = ready!(answers.poll_unpin(context)).unwrap_or_default();
        self.answers = None;
        self.replica.note_if_slow(self.arrived, &decided);
        Poll::Ready(decisions(std::mem::take(&mut self.calls), decided))
    }
}

impl Drop for Submitted {
    fn drop(&mut self) {
        if let Some(answers) = self.answers.take()
            && self.calls.iter().any(Option::is_some)
            && tokio::runtime::Handle::try_current().is_ok()
        {
            let calls = std::mem::take(&mut self.calls);
            kunci_process::spawn(async move { drop(decisions(calls, answers.await.unwrap_or_default())) });
        }
    }
}

fn decisions(calls: Vec<Option<CallId>>, decided: ProposalAnswers) -> Vec<Decision> {
    let (mut answers, mut waiting) = (decided.answers.into_iter(), decided.waiting.into_iter());
    let decision = |call: Option<CallId>| match (answers.next(), call) {
        (Some(Ok(answer)), Some(call)) => call.decision(answer, || waiting.next()),
        (Some(Ok(answer)), None) => Decision::Replied(answer),
        (Some(Err(refusal)), _) => Decision::Undecided(refusal),
        (None, _) => Decision::Undecided(Refusal::OutcomeUnknown),
    };
    calls.into_iter().map(decision).collect()
}
