//! The form that the consensus library's requests and answers have in the frames between members.
//!
//! postcard writes fields and variants by their position, so their order here is the peer protocol. `kept.rs` compares the bytes
//! with those of earlier releases.

use crate::raft_types::encoding::{self, Encode, LogIdForm, MembershipForm, VoteForm};
use crate::raft_types::{Entry, EntryBytes, LogId, Payload, TypeConfig, Vote};
use kunci_types::NodeId;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};
use std::io;

#[derive(Serialize, Deserialize)]
pub(crate) struct AppendForm {
    vote: VoteForm,
    previous: Option<LogIdForm>,
    entries: Vec<EntryForm>,
    committed: Option<LogIdForm>,
}

impl Encode for AppendEntriesRequest<TypeConfig> {
    type Form = AppendForm;

    fn to_form(&self) -> AppendForm {
        AppendForm {
            vote: self.vote.to_form(),
            previous: self.prev_log_id.to_form(),
            entries: self.entries.iter().map(Entry::to_form).collect(),
            committed: self.leader_commit.to_form(),
        }
    }

    fn from_form(form: AppendForm) -> io::Result<Self> {
        Ok(Self {
            vote: Encode::from_form(form.vote)?,
            prev_log_id: Encode::from_form(form.previous)?,
            entries: form.entries.into_iter().map(Entry::from_form).collect::<io::Result<_>>()?,
            leader_commit: Encode::from_form(form.committed)?,
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct EntryForm {
    id: LogIdForm,
    payload: PayloadForm,
}

#[derive(Serialize, Deserialize)]
enum PayloadForm {
    Blank,
    Commands(EntryBytes),
    Membership(MembershipForm),
}

impl Encode for Entry {
    type Form = EntryForm;

    fn to_form(&self) -> EntryForm {
        let payload = match &self.payload {
            Payload::Blank => PayloadForm::Blank,
            // The clone shares the bytes.
            Payload::Normal(commands) => PayloadForm::Commands(commands.clone()),
            Payload::Membership(membership) => PayloadForm::Membership(membership.to_form()),
        };
        EntryForm { id: self.log_id.to_form(), payload }
    }

    fn from_form(form: EntryForm) -> io::Result<Self> {
        let payload = match form.payload {
            PayloadForm::Blank => Payload::Blank,
            PayloadForm::Commands(commands) => Payload::Normal(commands),
            PayloadForm::Membership(membership) => Payload::Membership(Encode::from_form(membership)?),
        };
        Ok(Self { log_id: Encode::from_form(form.id)?, payload })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum AppendRefusalForm {
    /// The member lacks the entry that the request follows.
    Conflict(LogIdForm),
    HigherVote(VoteForm),
}

impl Encode for AppendResult<TypeConfig> {
    /// After a success, the last entry that the member has in common with the leader.
    type Form = Result<Option<LogIdForm>, AppendRefusalForm>;

    fn to_form(&self) -> Self::Form {
        match self {
            Ok(matching) => Ok(matching.to_form()),
            // The frame has no room for the hint. Without it, the leader finds the end of the member's log by a binary search.
            Err(AppendError::Conflict { log_id, hint: _ }) => {
                Err(AppendRefusalForm::Conflict(log_id.to_form()))
            }
            Err(AppendError::HigherVote(vote)) => Err(AppendRefusalForm::HigherVote(vote.to_form())),
        }
    }

    fn from_form(form: Self::Form) -> io::Result<Self> {
        Ok(match form {
            Ok(matching) => Ok(Encode::from_form(matching)?),
            Err(AppendRefusalForm::Conflict(id)) => {
                Err(AppendError::Conflict { log_id: Encode::from_form(id)?, hint: None })
            }
            Err(AppendRefusalForm::HigherVote(vote)) => {
                Err(AppendError::HigherVote(Encode::from_form(vote)?))
            }
        })
    }
}

/// A request for a vote or a pre-vote.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Candidacy {
    #[serde(with = "encoding")]
    pub(super) vote: Vote,
    #[serde(with = "encoding")]
    pub(super) last: Option<LogId>,
    /// Whether the leader of the term before has named this candidate as its successor. That leader's followers then don't wait
    /// for the end of its lease.
    pub(super) is_successor: bool,
}

impl Candidacy {
    pub(super) fn of(request: &VoteRequest<TypeConfig>) -> Self {
        let is_successor = request.leadership_transfer_from.is_some();
        Self { vote: request.vote, last: request.last_log_id, is_successor }
    }

    /// The library's request at a voter that follows `leader`, or is that leader.
    ///
    /// The library wants the vote of the leader that named the successor, and compares it with the voter's own. The frame doesn't
    /// have that vote, but a term has only one leader. If the voter is in any other term than the one before the candidate's, the
    /// votes differ, and its leader's lease holds.
    pub(super) fn into_request(self, leader: Option<NodeId>) -> VoteRequest<TypeConfig> {
        let named_by = self.vote.leader_id.term.checked_sub(1).zip(leader).filter(|_| self.is_successor);
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last,
            leadership_transfer_from: named_by.map(|(term, leader)| Vote::new_committed(term, leader)),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct VoteAnswerForm {
    /// The voter's vote after the request.
    vote: VoteForm,
    is_granted: bool,
    last: Option<LogIdForm>,
}

impl Encode for VoteResponse<TypeConfig> {
    type Form = VoteAnswerForm;

    fn to_form(&self) -> VoteAnswerForm {
        VoteAnswerForm {
            vote: self.vote.to_form(),
            is_granted: self.vote_granted,
            last: self.last_log_id.to_form(),
        }
    }

    fn from_form(form: VoteAnswerForm) -> io::Result<Self> {
        Ok(Self {
            vote: Encode::from_form(form.vote)?,
            vote_granted: form.is_granted,
            last_log_id: Encode::from_form(form.last)?,
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct LeadTransferForm {
    leader: VoteForm,
    successor: NodeId,
    /// The leader's last entry, which the successor must have.
    last: Option<LogIdForm>,
}

impl Encode for TransferLeaderRequest<TypeConfig> {
    type Form = LeadTransferForm;

    fn to_form(&self) -> LeadTransferForm {
        LeadTransferForm {
            leader: self.from_leader().to_form(),
            successor: *self.to_node_id(),
            last: self.last_log_id().map(Encode::to_form),
        }
    }

    fn from_form(form: LeadTransferForm) -> io::Result<Self> {
        Ok(Self::new(Encode::from_form(form.leader)?, form.successor, Encode::from_form(form.last)?))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum LeadTransferRefusalForm {
    VoteChanged { expected: VoteForm, actual: VoteForm },
    LogNotSynced { expected: Option<LogIdForm>, actual: Option<LogIdForm> },
}

impl Encode for TransferLeaderResponse<TypeConfig> {
    type Form = Result<(), LeadTransferRefusalForm>;

    fn to_form(&self) -> Self::Form {
        match self {
            Ok(()) => Ok(()),
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Err(LeadTransferRefusalForm::VoteChanged {
                    expected: expected.to_form(),
                    actual: actual.to_form(),
                })
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Err(LeadTransferRefusalForm::LogNotSynced {
                    expected: expected.to_form(),
                    actual: actual.to_form(),
                })
            }
        }
    }

    fn from_form(form: Self::Form) -> io::Result<Self> {
        Ok(match form {
            Ok(()) => Ok(()),
            Err(LeadTransferRefusalForm::VoteChanged { expected, actual }) => {
                Err(TransferLeaderError::VoteChanged {
                    expected: Encode::from_form(expected)?,
                    actual: Encode::from_form(actual)?,
                })
            }
            Err(LeadTransferRefusalForm::LogNotSynced { expected, actual }) => {
                Err(TransferLeaderError::LogNotFlushed {
                    expected: Encode::from_form(expected)?,
                    actual: Encode::from_form(actual)?,
                })
            }
        })
    }
}

impl Encode for SnapshotResponse<TypeConfig> {
    type Form = VoteForm;

    fn to_form(&self) -> VoteForm {
        self.vote.to_form()
    }

    fn from_form(form: VoteForm) -> io::Result<Self> {
        Encode::from_form(form).map(Self::new)
    }
}
