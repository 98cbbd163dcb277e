//! The form that the consensus library's log ids, votes and memberships have in kunci's frames and files.
//!
//! The library is built without serde, so an update of it can't change a byte that is sent or stored. The types here decide
//! those bytes. The order of their fields matters for postcard, and their names matter for JSON: never change either.

use super::{LeaderId, LogId, Membership, SnapshotMeta, StoredMembership, Vote};
use kunci_transport::Member;
use kunci_types::NodeId;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// A value of the consensus library that kunci sends or stores. A field of such a type has `#[serde(with = "encoding")]`.
pub(crate) trait Encode: Sized {
    /// kunci's own type for it.
    type Form: Serialize + DeserializeOwned;

    fn to_form(&self) -> Self::Form;

    /// # Errors
    /// If the library has no such value, such as a membership with a voter who isn't a member.
    fn from_form(form: Self::Form) -> io::Result<Self>;
}

/// Gives serde a value of the consensus library that is no field, such as a whole message.
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent, bound = "T: Encode")]
pub(crate) struct Encoded<T>(#[serde(with = "self")] pub(crate) T);

pub(crate) fn serialize<T: Encode, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_form().serialize(serializer)
}

pub(crate) fn deserialize<'de, T: Encode, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::from_form(T::Form::deserialize(deserializer)?).map_err(D::Error::custom)
}

impl<T: Encode> Encode for Option<T> {
    type Form = Option<T::Form>;

    fn to_form(&self) -> Self::Form {
        self.as_ref().map(T::to_form)
    }

    fn from_form(form: Self::Form) -> io::Result<Self> {
        form.map(T::from_form).transpose()
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct LogIdForm {
    #[serde(rename = "leader_id")]
    term: u64,
    index: u64,
}

impl Encode for LogId {
    type Form = LogIdForm;

    fn to_form(&self) -> LogIdForm {
        LogIdForm { term: self.leader_id.term, index: self.index }
    }

    fn from_form(form: LogIdForm) -> io::Result<Self> {
        Ok(Self::new_term_index(form.term, form.index))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct VoteForm {
    term: u64,
    /// It is always present, but has the bytes of an option.
    candidate: Option<NodeId>,
    is_elected: bool,
}

impl Encode for Vote {
    type Form = VoteForm;

    fn to_form(&self) -> VoteForm {
        let LeaderId { term, voted_for } = self.leader_id;
        VoteForm { term, candidate: Some(voted_for), is_elected: self.committed }
    }

    fn from_form(form: VoteForm) -> io::Result<Self> {
        let voted_for = form.candidate.ok_or_else(|| invalid("a vote names no candidate".to_owned()))?;
        Ok(Self { leader_id: LeaderId { term: form.term, voted_for }, committed: form.is_elected })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct MembershipForm {
    /// The sets of voters. There are two while the voters change.
    configs: Vec<BTreeSet<NodeId>>,
    /// The voters and the learners.
    nodes: BTreeMap<NodeId, Member>,
}

impl Encode for Membership {
    type Form = MembershipForm;

    fn to_form(&self) -> MembershipForm {
        let nodes = self.nodes().map(|(id, member)| (*id, member.clone())).collect();
        MembershipForm { configs: self.get_joint_config().clone(), nodes }
    }

    fn from_form(form: MembershipForm) -> io::Result<Self> {
        Self::new(form.configs, form.nodes).map_err(|error| invalid(error.to_string()))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotMetaForm {
    last_log_id: Option<LogIdForm>,
    last_membership: StoredMembershipForm,
    /// It is written empty, and never used.
    #[serde(default)]
    snapshot_id: String,
}

#[derive(Serialize, Deserialize)]
struct StoredMembershipForm {
    log_id: Option<LogIdForm>,
    membership: MembershipForm,
}

impl Encode for SnapshotMeta {
    type Form = SnapshotMetaForm;

    fn to_form(&self) -> SnapshotMetaForm {
        let (log_id, membership) = (self.last_membership.log_id(), self.last_membership.membership());
        SnapshotMetaForm {
            last_log_id: self.last_log_id.to_form(),
            last_membership: StoredMembershipForm {
                log_id: log_id.to_form(),
                membership: membership.to_form(),
            },
            snapshot_id: String::new(),
        }
    }

    fn from_form(form: SnapshotMetaForm) -> io::Result<Self> {
        let StoredMembershipForm { log_id, membership } = form.last_membership;
        Ok(Self {
            last_log_id: Encode::from_form(form.last_log_id)?,
            last_membership: StoredMembership::new(
                Encode::from_form(log_id)?,
                Encode::from_form(membership)?,
            ),
        })
    }
}

fn invalid(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_without_a_candidate_is_refused() {
        assert!(postcard::from_bytes::<Encoded<Vote>>(&[5, 1, 2, 1]).is_ok());
        assert!(postcard::from_bytes::<Encoded<Vote>>(&[5, 0, 1]).is_err());
    }

    #[test]
    fn a_membership_whose_voter_is_no_member_is_refused() {
        let read = serde_json::from_str::<Encoded<Membership>>;

        assert_eq!(read(r#"{"configs":[],"nodes":{}}"#).unwrap().0, Membership::default());
        assert!(read(r#"{"configs":[[1]],"nodes":{}}"#).is_err());
    }
}
