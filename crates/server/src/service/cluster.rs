//! The calls that show the cluster's leader and members, and that ask the replica to change them.

mod endings;
mod notice;
mod verdict;
mod warnings;

use super::{CallKind, CallSource, Outcome, Refused, Service, Stamped, refusal};
use kunci_api::wire::{
    AddBody, ClusterBody, Code, NodeBody, NoticeBody, Problem, RaiseLevelBody, RemoveBody, ReplaceBody,
    TransferBody, VerdictBody,
};
use kunci_core::access::{AccessNeed, AccessVerdict};
use kunci_core::reply::Repeated;
use kunci_core::{FeatureLevel, LockTable};
use kunci_process::BoxedStream;
use kunci_replica::{
    CallsFrom, ChangeRefused, DiskState, Lead, LeadInTerm, MemberStatus, NoLead, NodeStatus, PendingChange,
    Removal,
};
use kunci_types::{AccessRight, NodeId, ReplicationMode, ResourceScope};
use notice::NoticeDetail;
use std::io;
use tokio::sync::{mpsc, watch};

impl Service {
    /// The replication mode of its cluster.
    pub fn replication(&self) -> ReplicationMode {
        self.replica.replication()
    }

    /// Who leads, as far as this node can tell now.
    pub fn lead(&self) -> Lead {
        self.replica.lead()
    }

    /// A receiver that is notified at every change of who leads.
    pub fn lead_changes(&self) -> watch::Receiver<Lead> {
        self.replica.lead_changes()
    }

    /// The leader of a quorum cluster with its term, and each change of either.
    pub(crate) fn term_changes(&self) -> watch::Receiver<Option<LeadInTerm>> {
        self.replica.term_changes()
    }

    /// The addresses at which the members serve clients, and each change of them.
    pub(crate) fn client_addresses(&self) -> watch::Receiver<Vec<String>> {
        self.replica.client_addresses()
    }

    /// A new connection to another member, for calls that are forwarded to it.
    ///
    /// # Errors
    /// When it can't be reached.
    pub async fn open_calls(&self, node_id: NodeId) -> io::Result<BoxedStream> {
        // Every forwarded call has this future, but few need a new connection.
        Box::pin(self.replica.open_calls(node_id)).await
    }

    /// The connections over which other members forward calls. Only the first call of this function gets them.
    pub fn take_calls(&self) -> Option<mpsc::Receiver<CallsFrom>> {
        self.replica.take_calls()
    }

    /// The term of this node's last vote, if it can be read at once.
    pub(crate) fn voted_term(&self) -> Option<kunci_types::RaftTerm> {
        self.replica.voted_term()
    }

    /// Notes that a member has forwarded a call.
    pub(crate) fn note_call_from(&self, node_id: NodeId) {
        self.replica.note_call_from(node_id);
    }

    /// The error for a call while there is no leader.
    pub fn without_leader(why: NoLead) -> Problem {
        let (code, detail) = match why {
            NoLead::NoQuorum => {
                (Code::NoQuorum, "this node reaches no leader with a quorum; nothing was proposed")
            }
            NoLead::Electing => (Code::NoLeader, "a leader is being elected; nothing was proposed"),
            NoLead::HandingOver => (Code::NoLeader, "leadership is being handed over; nothing was proposed"),
            NoLead::Removed => (
                Code::NoLeader,
                "this node was removed from its cluster; ask another one. Nothing was proposed",
            ),
        };
        Problem::new(code, detail)
    }

    /// The cluster, its members and the verdict, as this node knows them; no quorum is asked. `certificates_left_ms` says for whom
    /// this node has certificates, and when they end.
    ///
    /// # Errors
    /// When the rules, as this node knows them, don't allow it.
    pub(crate) fn cluster(
        &self,
        certificates_left_ms: &[(&str, u64)],
        from: &CallSource,
    ) -> Outcome<ClusterBody> {
        self.admit_here(from, CallKind::ReadCluster, ResourceScope::everything())?;
        let status = self.status_of_node();
        let of_members = warnings::of_members(&status);
        let texts = warnings::texts(&status, &of_members);
        let certificates = certificates_left_ms
            .iter()
            .filter_map(|(whom, left_ms)| endings::certificate_warning(status.node_id.get(), whom, *left_ms));
        let tokens = self.token_warnings(self.detail_for(from, AccessRight::Access));
        let verdict = VerdictBody::new(
            self.reasons(&status, self.detail_for(from, AccessRight::Read)),
            of_members.into_iter().chain(certificates).chain(tokens).collect(),
        );
        let body = ClusterBody {
            cluster_id: Some(status.cluster_id.to_string()),
            agreement: status.replication.as_str().into(),
            leader: status.leader.map(NodeId::get),
            nodes: status.members.iter().map(node).collect(),
            node_id: Some(status.node_id.get()),
            next_node_id: Some(status.ids_used.next().get()),
            feature_level: Some(status.feature_level.get()),
            warnings: texts,
            revision: status.revision.get(),
            cluster_time_ms: status.cluster_time.as_ms(),
            verdict,
            recent: None,
            peer_authorities: Vec::new(),
            own_peer_authorities: Vec::new(),
        };
        Ok(Stamped { body, position: self.position() })
    }

    /// The reasons of this node's verdict, for the metrics.
    pub(crate) fn reasons_not_granting(&self, status: &NodeStatus) -> Vec<NoticeBody> {
        self.reasons(status, NoticeDetail::Withheld)
    }

    /// Details are shown to a caller that has `right` for everything. Lacking it isn't recorded as a denial.
    fn detail_for(&self, from: &CallSource, right: AccessRight) -> NoticeDetail {
        let (access, need) = (self.replica.access(), AccessNeed::Rule(right, ResourceScope::everything()));
        let state = &access.borrow().state;
        match state.verdict(state.prove(&from.credentials).as_ref(), &from.credentials, &need) {
            AccessVerdict::Allowed | AccessVerdict::AllowedInTrial(_) => NoticeDetail::Shown,
            AccessVerdict::Refused(_) => NoticeDetail::Withheld,
        }
    }

    /// Adds the node at `peer`, which belongs to no cluster.
    ///
    /// # Errors
    /// When this node doesn't lead, or the change can't be made. The same holds for every change here.
    pub async fn add_member(&self, peer: &str, from: &CallSource) -> Outcome<AddBody> {
        self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        let added = self.changed(self.replica.add_member(peer).await)?;
        let (node_id, already) = (added.node_id, added.repeated == Repeated::Yes);
        Ok(self.here(|revision| AddBody { node_id: node_id.get(), already, revision }))
    }

    /// Replaces a member with the node at `peer`, which belongs to no cluster, once that has caught up.
    ///
    /// # Errors
    /// See [`Self::add_member`].
    pub async fn replace_member(
        &self,
        replaces: NodeId,
        peer: &str,
        from: &CallSource,
    ) -> Outcome<ReplaceBody> {
        self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        let added = self.changed(self.replica.replace_member(replaces, peer).await)?;
        Ok(self.here(|revision| ReplaceBody {
            node_id: added.node_id.get(),
            replaces: replaces.get(),
            revision,
        }))
    }

    /// Takes a member out; with `force` also when the rest may have no quorum.
    ///
    /// # Errors
    /// See [`Self::add_member`].
    pub async fn remove_member(
        &self,
        node_id: NodeId,
        removal: Removal,
        from: &CallSource,
    ) -> Outcome<RemoveBody> {
        self.admit(from, CallKind::ChangeMembers, ResourceScope::everything()).await?;
        let removed = self.changed(self.replica.remove_member(node_id, removal).await)?;
        Ok(self.here(|revision| RemoveBody {
            removed: true,
            already: removed.repeated == Repeated::Yes,
            revision,
        }))
    }

    /// Lets another member lead: `to`, or the one that is best suited.
    ///
    /// # Errors
    /// See [`Self::add_member`].
    pub async fn transfer_lead(&self, to: Option<NodeId>, from: &CallSource) -> Outcome<TransferBody> {
        self.admit(from, CallKind::TransferLead, ResourceScope::everything()).await?;
        let leader = self.changed(self.replica.transfer_lead(to).await)?;
        Ok(self.here(|revision| TransferBody { leader: leader.get(), revision }))
    }

    /// Raises the feature level, if every member knows `level`.
    ///
    /// # Errors
    /// See [`Self::add_member`].
    pub async fn raise_feature_level(
        &self,
        level: FeatureLevel,
        from: &CallSource,
    ) -> Outcome<RaiseLevelBody> {
        let admitted = self.admit(from, CallKind::RaiseLevel, ResourceScope::everything()).await?;
        let raised = self.changed(self.replica.raise_feature_level(level, admitted.origin()).await)?;
        let feature_level = self.replica.local_view(LockTable::feature_level).value.get();
        Ok(self.here(|revision| RaiseLevelBody { feature_level, already: raised == Repeated::Yes, revision }))
    }

    fn changed<T>(&self, change: Result<T, ChangeRefused>) -> Result<T, Box<Refused>> {
        change.map_err(|refused| self.refuse(not_changed(&refused)))
    }

    /// An answer about the members, stamped with this node's state.
    fn here<T>(&self, body: impl FnOnce(u64) -> T) -> Stamped<T> {
        let local = self.replica.local_view(|_| ());
        Stamped { body: body(local.revision.get()), position: local.position }
    }
}

fn not_changed(refused: &ChangeRefused) -> Problem {
    let code = match refused {
        ChangeRefused::Undecided(refusal) => return refusal::undecided(*refusal),
        ChangeRefused::BySettings => Code::NotEnabled,
        ChangeRefused::InProgress(_) => Code::ChangeInProgress,
        ChangeRefused::Unreachable { .. } | ChangeRefused::VersionUnknown { .. } => Code::PeerUnreachable,
        ChangeRefused::OtherCluster { .. } => Code::OtherCluster,
        ChangeRefused::VersionTooOld { .. } => Code::VersionTooOld,
        ChangeRefused::NotNew { .. } => Code::AlreadyFormed,
        ChangeRefused::NotAMember { .. } => Code::UnknownNode,
        ChangeRefused::Unsafe { .. }
        | ChangeRefused::LastVoter { .. }
        | ChangeRefused::FormsByItself { .. } => Code::UnsafeChange,
        ChangeRefused::WasRemoved { .. }
        | ChangeRefused::Emptied { .. }
        | ChangeRefused::NotReady { .. }
        | ChangeRefused::NobodyReady => Code::NotReady,
    };
    Problem::new(code, refused.to_string())
}

fn node(member: &MemberStatus) -> NodeBody {
    NodeBody {
        id: member.id.get(),
        role: member.role.as_str().into(),
        pending: member.pending.map(|pending| match pending {
            PendingChange::Joins => "joins".into(),
            PendingChange::BecomesVoter => "becomes_voter".into(),
            PendingChange::Leaves => "leaves".into(),
        }),
        peer: member.peer.clone(),
        address: member.address.clone(),
        zone: member.zone.clone(),
        priority: member.priority,
        tls: member.tls,
        must_prove: member.must_prove,
        version: member.version.as_ref().map(|version| version.number.clone()),
        feature_level: member.version.as_ref().map(|version| version.feature_level.get()),
        healthy: member.healthy,
        disk: member.disk.map(|disk| match disk {
            DiskState::Ok => "ok".into(),
            DiskState::Low => "low".into(),
            DiskState::Stuck => "stuck".into(),
        }),
        applied_index: member.applied_index.get(),
    }
}
