//! The form that the consensus library's requests and answers have in the frames between members.
//!
//! postcard writes fields and variants by their position, so their order here is the peer protocol. `kept.rs` compares the bytes
//! with those of earlier releases.

use crate::raft_types::encoding::{Encode, LogIdForm, MembershipForm, VoteForm};
use crate::raft_types::{Entry, EntryBytes, Payload, TypeConfig};
use kunci_types::NodeId;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, StreamAppendError, StreamAppendResult, TransferLeaderError,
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

impl Encode for StreamAppendResult<TypeConfig> {
    /// After a success, the last entry that the member has in common with the leader.
    type Form = Result<Option<LogIdForm>, AppendRefusalForm>;

    fn to_form(&self) -> Self::Form {
        match self {
            Ok(matching) => Ok(matching.to_form()),
            Err(StreamAppendError::Conflict(id)) => Err(AppendRefusalForm::Conflict(id.to_form())),
            Err(StreamAppendError::HigherVote(vote)) => Err(AppendRefusalForm::HigherVote(vote.to_form())),
        }
    }

    fn from_form(form: Self::Form) -> io::Result<Self> {
        Ok(match form {
            Ok(matching) => Ok(Encode::from_form(matching)?),
            Err(AppendRefusalForm::Conflict(id)) => Err(StreamAppendError::Conflict(Encode::from_form(id)?)),
            Err(AppendRefusalForm::HigherVote(vote)) => {
                Err(StreamAppendError::HigherVote(Encode::from_form(vote)?))
            }
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct VoteRequestForm {
    vote: VoteForm,
    last: Option<LogIdForm>,
    /// Whether the leader has named this candidate as its successor. A voter then doesn't wait for the end of the leader's lease.
    is_successor: bool,
}

impl Encode for VoteRequest<TypeConfig> {
    type Form = VoteRequestForm;

    fn to_form(&self) -> VoteRequestForm {
        VoteRequestForm {
            vote: self.vote.to_form(),
            last: self.last_log_id.to_form(),
            is_successor: self.leadership_transfer,
        }
    }

    fn from_form(form: VoteRequestForm) -> io::Result<Self> {
        Ok(Self {
            vote: Encode::from_form(form.vote)?,
            last_log_id: Encode::from_form(form.last)?,
            leadership_transfer: form.is_successor,
        })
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
