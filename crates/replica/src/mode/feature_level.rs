//! Chooses the feature level at which a leader serves, and checks whether the members know a level.
//!
//! Every member must know a level before it takes effect. So above [`FeatureLevel::LOWEST_SERVED`], which every member has to
//! know, a cluster that has served requests raises its level only when asked to.

use crate::members::ChangeRefused;
use crate::replica_parts::ReplicaParts;
use kunci_core::FeatureLevel;
use kunci_core::command::{Command, RaiseFeatureLevel};
use kunci_transport::{Member, NodeAtAddress};
use kunci_types::NodeId;

impl ReplicaParts {
    /// The feature level in force.
    pub(crate) fn feature_level(&self) -> FeatureLevel {
        self.machine.view(|state| state.table.feature_level())
    }

    /// The command that a leader's takeover entry needs before the leader may serve, if any. The first leader of a new cluster
    /// raises the level to that of its own release.
    pub(crate) fn raise_at_takeover(&self) -> Option<Command> {
        let (was_led, in_force) =
            self.machine.view(|state| (state.table.was_led(), state.table.feature_level()));
        let known = self.member.version.feature_level;
        let level = if was_led { known.min(FeatureLevel::LOWEST_SERVED) } else { known };
        #[cfg(kunci_inject)]
        let level = if was_led && crate::injected::is(crate::injected::Bug::LowLevelServed) {
            in_force
        } else {
            level
        };
        if was_led && in_force < level {
            tracing::warn!(
                from = in_force.get(),
                to = level.get(),
                "raising the feature level, because this release serves at no lower one"
            );
        }
        (in_force < level).then_some(Command::RaiseFeatureLevel(RaiseFeatureLevel { level }))
    }

    /// Asks the member whether it supports the level. Its last report isn't enough: it may have been downgraded since.
    pub(crate) async fn check_member_knows(
        &self,
        node_id: NodeId,
        member: &Member,
        level: FeatureLevel,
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
pub(crate) fn check_knows(member: &Member, level: FeatureLevel) -> Result<(), ChangeRefused> {
    if level <= member.version.feature_level {
        return Ok(());
    }
    Err(ChangeRefused::VersionTooOld { address: member.peer.clone(), version: member.version.clone(), level })
}
