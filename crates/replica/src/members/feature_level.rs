//! Raises the cluster's feature level: the second step of an upgrade, which can't be undone.
//!
//! Every member must know a level before it takes effect. A cluster that has served requests raises its level only when asked
//! to.

use crate::members::ChangeRefused;
use crate::replica::Replica;
use crate::replica_parts::ReplicaParts;
use kunci_core::command::{Command, RaiseFeatureLevel};
use kunci_core::reply::Repeated;
use kunci_transport::{Member, NodeAtAddress};
use kunci_types::{NodeId, Origin};

impl Replica {
    /// Raises the feature level to `level`, for a caller at `origin`. A level that is in force already is `Repeated::Yes`.
    ///
    /// # Errors
    /// When a member doesn't answer or doesn't know the level, or this node doesn't lead.
    pub async fn raise_feature_level(&self, level: u32, origin: Origin) -> Result<Repeated, ChangeRefused> {
        let parts = &self.parts;
        parts.leadership.term.check_served()?;
        if level <= parts.feature_level() {
            return Ok(Repeated::Yes);
        }
        let members = parts.roster.members();
        let checks =
            members.iter().map(|(node_id, member)| parts.check_member_knows(*node_id, member, level));
        futures::future::join_all(checks).await.into_iter().collect::<Result<(), _>>()?;
        self.propose_from(Command::RaiseFeatureLevel(RaiseFeatureLevel { level }), origin).await?;
        tracing::info!(level, "raised the feature level");
        Ok(Repeated::No)
    }
}

impl ReplicaParts {
    /// The feature level in force.
    pub(crate) fn feature_level(&self) -> u32 {
        self.machine.view(|state| state.table.feature_level())
    }

    /// The command with which the first leader of a new cluster brings it to the level of its own release, if it needs one.
    pub(crate) fn first_raise(&self) -> Option<Command> {
        let level = self.member.version.feature_level;
        let is_due = self.machine.view(|state| !state.table.was_led() && state.table.feature_level() < level);
        is_due.then_some(Command::RaiseFeatureLevel(RaiseFeatureLevel { level }))
    }

    /// Asks the member whether it supports the level. Its last report isn't enough: it may have been downgraded since.
    async fn check_member_knows(
        &self,
        node_id: NodeId,
        member: &Member,
        level: u32,
    ) -> Result<(), ChangeRefused> {
        if node_id == self.me.node_id {
            return check_knows(&self.member, level);
        }
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::LevelRaisedUnasked) {
            return Ok(());
        }
        let why = match self.dialer.who(&member.peer, self.roster.id_in_certificate(node_id)).await {
            Ok(NodeAtAddress::Node { cluster_id, node_id: found, member })
                if (cluster_id, found) == (self.me.cluster_id, node_id) =>
            {
                return check_knows(&member, level);
            }
            Ok(_) => format!("another node answers at {}", member.peer),
            Err(error) => error.to_string(),
        };
        Err(ChangeRefused::VersionUnknown { node_id, why })
    }
}

/// Fails unless a node's release knows a feature level.
pub(crate) fn check_knows(member: &Member, level: u32) -> Result<(), ChangeRefused> {
    if level <= member.version.feature_level {
        return Ok(());
    }
    Err(ChangeRefused::VersionTooOld { address: member.peer.clone(), version: member.version.clone(), level })
}
