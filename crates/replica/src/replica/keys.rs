//! Sends each request about keys to a read or to the log.

use crate::log_answer::{LogAnswer, Refusal};
use crate::replica::Replica;
use kunci_core::command::{AskKeys, Command};
use kunci_core::key::tree::TreeRequest;
use kunci_core::key::{KeyRefusal, KeyReply, KeyRequest};
use kunci_core::reply::Reply;
use kunci_types::Origin;

impl Replica {
    /// Carries out a request about keys: as a linearizable read if it changes nothing, and otherwise through the log.
    ///
    /// # Errors
    /// As [`Replica::propose`].
    pub async fn ask_keys(
        &self,
        request: KeyRequest,
        origin: Origin,
    ) -> Result<LogAnswer<Result<KeyReply, KeyRefusal>>, Refusal> {
        // The first check needs no round trip, so a request that will change something goes to the log at once.
        let looks_unchanged = request.of_tree().is_some_and(TreeRequest::only_reads)
            || self.parts.leadership.term.now().is_some_and(|now| {
                self.parts
                    .machine
                    .view(|state| state.table.seen_at(now).answer_keys(&request, &origin).is_some())
            });
        if looks_unchanged {
            let mut read = self.read(|view| view.answer_keys(&request, &origin)).await?;
            if let Some(reply) = read.value.take() {
                return Ok(read.map(|_| reply));
            }
        }
        let command = Command::Keys(AskKeys { caller: origin.caller.clone(), request });
        let answered = self.propose_from(command, origin).await?;
        let LogAnswer { value: Reply::Keys(value), position, revision, cluster_time } = answered else {
            return Err(Refusal::OutcomeUnknown);
        };
        Ok(LogAnswer { value, position, revision, cluster_time })
    }
}
