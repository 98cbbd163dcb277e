//! Keys, sessions and transactions: the locks as clients of Redis and etcd know them.
//!
//! A key holds a name as a lease does, and has a fencing token. It has no lease id: a client shows ownership with the compares
//! of a transaction. The requests and replies here are independent of the wire protocol.

pub(crate) mod change;
pub(crate) mod decide;
mod read;
pub(crate) mod record;
mod reply;
mod request;

pub use reply::{
    KeyEvent, KeyRefusal, KeyReply, KeyView, OperationResult, SessionView, TransactionOutcome, ViewOf,
};
pub use request::{
    Compare, Compared, KeyLife, KeyOperation, KeyOrder, KeyRange, KeyRequest, KeySelection, Put, Relation,
    Transaction,
};

/// The most compares and operations of one transaction, all together. Redisson, a Redis client for Java, renews 100 locks in one
/// script, each with a compare and a put.
pub const TRANSACTION_SIZE_MAX: usize = 256;
/// The most keys of one session: they all end in one step.
pub const SESSION_KEYS_MAX: usize = 1_024;
/// The most names that the ranges of one transaction look at. No other command is applied meanwhile.
pub const RANGE_NAMES_MAX: usize = 16_384;
