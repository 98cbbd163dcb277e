//! Checks histories of calls: whether a lock service that keeps its guarantees could have given these answers.
//!
//! The simulator and the tests of real processes share this crate, and its client that records the calls.
//! The checks look only at calls and answers, and never at a server.

mod history;
mod invariants;
mod random;
mod recorder;

pub use history::{
    AccessCall, AskedMode, AskedScope, History, HolderInfo, Operation, ParsedAnswer, ParsedRefusal, Position,
    PrefixRight, RecordedAnswer, RecordedCall, RecordedOutcome, RulesChange, RulesVerdict, TokenRights,
};
pub use invariants::{
    Breach, ClockStep, Falsification, HandOver, Summary, check_access, check_history, check_in_order,
    falsify, hand_overs,
};
pub use random::Random;
pub use recorder::{ANSWER_WITHIN, RecordingClient, TestedCluster, call_unrecorded};
