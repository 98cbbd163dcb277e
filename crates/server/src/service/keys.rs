//! The calls about keys and sessions, for the Redis, etcd and ZooKeeper protocols.
//!
//! Neither an error nor an audit record contains the value of a key.

use super::{CallSource, KeyIntent, Outcome, Refused, Service, Stamped, refusal};
use crate::audit::Denied;
use kunci_api::wire::import::REASON_IMPORT;
use kunci_api::wire::{Code, Problem};
use kunci_compat::{ClusterFacts, ClusterIds, KeyAnswer};
use kunci_core::FeatureLevel;
use kunci_core::cell::Misplaced;
use kunci_core::key::tree::{ChildListing, TreeReply};
use kunci_core::key::{
    KeyRefusal, KeyReply, KeyRequest, KeyView, RANGE_NAMES_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_SIZE_MAX,
};
use kunci_replica::{Compacted, RequestSize, Watch};
use kunci_types::{AccessRight, Origin, Quoted, ResourceName, Revision, Ttl};

impl Service {
    /// Carries out a request about keys or sessions.
    ///
    /// # Errors
    /// When the access rules or the state don't allow it, or the node can't commit the request.
    pub async fn ask_keys(&self, request: KeyRequest, from: &CallSource) -> Outcome<KeyAnswer> {
        // The size is checked before the access rights, because checking those takes longer with each name.
        if let KeyRequest::Transact(asked) = &request
            && asked.is_too_large(FeatureLevel::NEWEST)
        {
            return Err(self.counted(Refused::without_state(not_done(self, &KeyRefusal::TooLarge))));
        }
        let intent = KeyIntent::of(&request, |name| self.guess_key(name).is_some());
        let admitted = self.admit_keys(from, intent, &request).await?;
        let denied = denial_of(&request, intent, admitted.origin());
        let answered = self.ask_unless_closed(request, &admitted).await?;
        let (revision, position) = (answered.revision, answered.position);
        let refusal = match answered.value {
            Ok(reply) => return Ok(Stamped { body: KeyAnswer { reply, revision }, position }),
            Err(ref refusal) => refusal,
        };
        let problem = not_done(self, refusal);
        // Most errors are found by reading and have no log entry, so this node records all of them.
        if let Some(audit) = &self.audit {
            let resource = problem.resource.as_deref().map(ResourceName::from_log).or(denied.resource);
            let denied = Denied { outcome: problem.code.as_str(), resource, ..denied };
            match refusal {
                KeyRefusal::Blocked { .. } | KeyRefusal::Importing => audit.refused_try(denied),
                _ => audit.denied(denied),
            }
        }
        Err(self.refused_at(problem, &answered))
    }

    /// Answers the reads of a ZooKeeper session from this node's state, if that has reached the revision `at_least`. Large reads
    /// and all refusals are left to the leader.
    pub(crate) fn read_tree_here(
        &self,
        request: &KeyRequest,
        from: &CallSource,
        at_least: Revision,
    ) -> Option<KeyAnswer> {
        #[cfg(kunci_inject)]
        let at_least = if kunci_replica::injected::is(kunci_replica::injected::Bug::LocalReadGoesBack) {
            Revision::ZERO
        } else {
            at_least
        };
        let level = self.replica.local_view(kunci_core::LockTable::feature_level);
        if level.revision < at_least
            || level.value < FeatureLevel::LOWEST_SERVED
            || matches!(self.size_of(request), RequestSize::Large(_))
        {
            return None;
        }
        let origin = self.admit_tree_reads_here(from, request.of_tree()?)?.origin();
        let read = self.replica.local_view(|table| table.view().answer_keys(request, &origin));
        // A state that doesn't know the session's connection yet would call the session expired or moved. So does one that is
        // being replaced by a snapshot.
        let reply = read.value?.ok().filter(|reply| matches!(reply, KeyReply::Tree(TreeReply::Ran(_))))?;
        Some(KeyAnswer { reply, revision: read.revision })
    }

    /// The key of this name in this node's state, which may be behind the leader's.
    pub(crate) fn guess_key(&self, name: &ResourceName) -> Option<KeyView> {
        self.replica.local_view(|table| table.view().key(name)).value
    }

    /// How many keys and how many sessions of etcd clients this node's state has.
    pub(crate) fn key_counts(&self) -> (u64, u64) {
        let etcd_sessions = |table: &kunci_core::LockTable| {
            table.session_count() - table.native_session_count() - table.tree_session_count()
        };
        self.replica.local_view(|table| (table.key_count(), etcd_sessions(table))).value
    }

    /// How many znodes and how many sessions of ZooKeeper clients this node's state has.
    pub(crate) fn tree_counts(&self) -> (u64, u64) {
        self.replica.local_view(|table| (table.znode_count(), table.tree_session_count())).value
    }

    /// The children of a znode in this node's state.
    pub(crate) fn child_listing(&self, name: &ResourceName) -> Option<ChildListing> {
        self.replica.local_view(|table| table.child_listing(name)).value
    }

    /// The timeout that this node's policy gives to a ZooKeeper session.
    pub(crate) fn tree_timeout(&self, wanted: Ttl) -> Ttl {
        self.replica.local_view(|table| table.tree_timeout(wanted)).value
    }

    /// How many native sessions this node's state has, and how many leases in them.
    pub(crate) fn native_session_counts(&self) -> (u64, u64) {
        self.replica.local_view(|table| (table.native_session_count(), table.session_lease_count())).value
    }

    /// How much of the policy's `stateBytesMax` this node's state uses.
    pub(crate) fn state_bytes(&self) -> u64 {
        self.replica.local_view(kunci_core::LockTable::state_bytes).value
    }

    /// The size of a request, according to this node's state.
    pub(crate) fn size_of(&self, request: &KeyRequest) -> RequestSize {
        self.replica.size_of(request)
    }

    /// The revision of this node's state.
    pub(crate) fn local_revision(&self) -> Revision {
        self.replica.local_view(|_| ()).revision
    }

    /// A copy of this node's state, and its revision. The caller must check the reader's rights.
    pub(crate) fn frozen_state(&self) -> (kunci_core::Snapshot, Revision) {
        self.replica.local_view(|table| (table.snapshot(), table.revision())).value
    }

    /// This node's events after a revision, which it may not have reached yet. The caller must check the reader's rights.
    pub(crate) fn watch_here(&self, after: Revision) -> Result<Watch, Compacted> {
        self.replica.watch(Some(after))
    }

    /// The cluster, this node and its term.
    pub(crate) fn cluster_ids(&self) -> ClusterIds {
        ClusterIds {
            cluster_id: self.short_cluster_id,
            node_id: self.replica.node_id(),
            term: self.replica.term(),
        }
    }

    /// The cluster as this node knows it.
    pub(crate) fn cluster_facts(&self, from: &CallSource) -> Result<ClusterFacts, Box<Refused>> {
        self.admit_beside(from)?;
        let status = self.status_of_node();
        let members = status.members.into_iter().map(|member| {
            let scheme = if member.tls { "https" } else { "http" };
            (member.id, format!("{scheme}://{}", member.address))
        });
        Ok(ClusterFacts {
            ids: self.cluster_ids(),
            leader: status.leader,
            revision: status.revision,
            state_bytes: self.state_bytes(),
            members: members.collect(),
        })
    }

    /// Records in the audit log a request that reached no leader, unless it only reads.
    pub(crate) fn record_undecided_keys(&self, request: &KeyRequest, from: &CallSource, code: Code) {
        let intent = KeyIntent::of(request, |name| self.guess_key(name).is_some());
        if let Some(audit) = self.audit.as_ref().filter(|_| intent < KeyIntent::Read) {
            audit.denied(Denied {
                outcome: code.as_str(),
                ..denial_of(request, intent, Origin::at(from.address))
            });
        }
    }
}

/// The audit record of a denied request, without its outcome. Of several names, only the first is recorded.
fn denial_of(request: &KeyRequest, intent: KeyIntent, origin: Origin) -> Denied {
    let compared = request.transaction().and_then(|asked| asked.compares.first());
    let resource = request.first_written().or(compared.map(|compare| &compare.name)).cloned();
    let owner = request.transaction().map(|asked| asked.owner.clone());
    Denied {
        action: intent.kind().action(),
        outcome: "",
        resource,
        owner,
        token: None,
        lease_id: None,
        origin,
        access_token: None,
        reason: None,
    }
}

fn too_large_transaction() -> String {
    format!(
        "the transaction has more than {TRANSACTION_SIZE_MAX} compares and operations, or more than \
         {TRANSACTION_BYTES_MAX} bytes of values: name fewer keys; from feature level {} it may read and delete more",
        FeatureLevel::LARGE_RELEASES
    )
}

pub(super) fn not_done(service: &Service, refusal: &KeyRefusal) -> Problem {
    let about =
        |resource: &ResourceName, problem| Problem { resource: Some(resource.to_string()), ..problem };
    let too_large =
        |max: usize, detail| Problem { max: Some(max as u64), ..Problem::new(Code::TooLarge, detail) };
    match refusal {
        KeyRefusal::Blocked { resource, by } => about(resource, refusal::obstacle(by)),
        KeyRefusal::Misplaced(resource, why) => {
            // The target of a move must not send a client back to the source, which has given the name up.
            let is_receiving =
                service.replica.local_view(|table| table.is_receiving(resource.as_str())).value;
            let is_arriving = is_receiving && matches!(why, Misplaced::Elsewhere(_));
            let problem = service.misplaced(resource, if is_arriving { Misplaced::Moving } else { *why });
            if resource.as_str().is_empty() { problem } else { about(resource, problem) }
        }
        KeyRefusal::Importing => {
            let detail = "`kunci import` hasn't finished: try again; `kunci closures` shows its names";
            Problem { reason: Some(REASON_IMPORT.to_owned()), ..Problem::new(Code::NotReady, detail) }
        }
        KeyRefusal::Forced(resource) => {
            let name = Quoted(resource.as_str());
            let detail = format!(
                "an operator has forced the release of {name}, so it can't be extended: stop the work, and delete the key"
            );
            about(resource, Problem { detail, ..refusal::lease_ended(kunci_types::LeaseEnd::Forced, None) })
        }
        KeyRefusal::OthersKey(resource) => {
            let right = AccessRight::Force.as_str();
            let detail = format!(
                "key {} is another caller's: changing or deleting it needs the right `{right}`",
                Quoted(resource.as_str())
            );
            about(
                resource,
                Problem { right: Some(right.to_owned()), ..Problem::new(Code::Forbidden, detail) },
            )
        }
        KeyRefusal::WrittenTwice(resource) => {
            let detail = format!(
                "key {} is written twice in one transaction: expected one put, or only deletes",
                Quoted(resource.as_str())
            );
            about(resource, Problem::new(Code::Invalid, detail))
        }
        KeyRefusal::TooLarge => too_large(TRANSACTION_SIZE_MAX, too_large_transaction()),
        KeyRefusal::RangeTooLarge => too_large(
            RANGE_NAMES_MAX,
            format!(
                "more than {RANGE_NAMES_MAX} names begin with the prefixes of the request: use longer prefixes"
            ),
        ),
        KeyRefusal::Endless => {
            let detail = "the policy allows no key without end: give it a TTL or a lease, or run `kunci policy \
                          keysWithoutEndMax=10000 keyHoldMsMax=0`";
            Problem { field: Some("keysWithoutEnd".to_owned()), ..Problem::new(Code::OutOfPolicy, detail) }
        }
        KeyRefusal::TooManyEndless { max } => {
            let detail = format!(
                "there are {max} keys without end, which is the policy's keysWithoutEndMax: give the key a TTL or a lease, \
                 delete others, or raise the limit"
            );
            Problem { max: Some(*max), ..Problem::new(Code::OverLimit, detail) }
        }
        KeyRefusal::OutOfPolicy(out) => refusal::out_of_policy(*out),
        KeyRefusal::OverLimit(limit) => refusal::over_limit(*limit),
    }
}
