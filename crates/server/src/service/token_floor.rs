//! The call that raises the fencing tokens of a running cluster.

use super::read::stamped;
use super::{AdmittedCall, CallKind, CallSource, Outcome, Refused, Service};
use kunci_api::wire::{Code, Problem, TokenFloorBody};
use kunci_core::command::{Command, RaiseRevision};
use kunci_core::reply::{RaiseRevisionReply, Reply};
use kunci_types::{ReplicationMode, ResourceScope, Revision};

impl Service {
    /// Makes all later tokens of this cluster, or this cell, larger than `floor`.
    pub(crate) async fn raise_tokens(&self, floor: Revision, from: &CallSource) -> Outcome<TokenFloorBody> {
        let admitted = self.admit_to_set_tokens(from).await?;
        let answered = self.propose(Command::RaiseRevision(RaiseRevision { floor }), &admitted).await?;
        let already = match answered.value {
            Reply::RaiseRevision(RaiseRevisionReply::Raised) => false,
            Reply::RaiseRevision(RaiseRevisionReply::AlreadyAbove) => true,
            _ => return Err(self.astray(&answered)),
        };
        Ok(stamped(&answered, |revision| TokenFloorBody { already, revision }))
    }

    /// Admits a raise of the tokens or a step of an import, if the cluster can have them.
    pub(crate) async fn admit_to_set_tokens(&self, from: &CallSource) -> Result<AdmittedCall, Box<Refused>> {
        let admitted = self.admit(from, CallKind::SetTokens, ResourceScope::everything()).await?;
        if self.replica.replication() == ReplicationMode::Priority {
            let detail = "a priority cluster could lose a token floor or an import in a failover: use a quorum cluster";
            return Err(self.refuse(Problem::new(Code::NotEnabled, detail)));
        }
        Ok(admitted)
    }
}
