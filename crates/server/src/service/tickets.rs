//! The calls with which a node finds the writes of its Redis, etcd and ZooKeeper clients in its own log.

use super::keys::not_done;
use super::{Refused, Service};
use kunci_compat::KeyAnswer;
use kunci_core::reply::Reply;
use kunci_replica::{AwaitedTicket, LogAnswer, TicketKind};

impl Service {
    /// Issues a ticket for a request to the current leader. `None` if the cluster has no tickets.
    pub(crate) fn issue_ticket(&self, kind: TicketKind) -> Option<AwaitedTicket> {
        self.replica.issue_ticket(kind)
    }

    /// The answer to a request that this node has found in its own log.
    pub(crate) fn answer_from_log(&self, applied: &LogAnswer<Reply>) -> Result<KeyAnswer, Box<Refused>> {
        match &applied.value {
            Reply::Keys(Ok(reply)) => Ok(KeyAnswer { reply: reply.clone(), revision: applied.revision }),
            Reply::Keys(Err(refusal)) => Err(self.refused_at(not_done(self, refusal), applied)),
            _ => Err(self.astray(applied)),
        }
    }
}
