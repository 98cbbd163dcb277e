//! Keys, sessions and transactions: the locks as clients of Redis and etcd know them.
//!
//! A key holds a name as a lease does, and has a fencing token. It has no lease id: a client shows ownership with the compares
//! of a transaction. The requests and replies here are independent of the wire protocol.

mod queue;
pub(crate) mod record;
mod reply;
mod request;
mod tag;
pub(crate) mod tree;

pub(crate) use queue::is_key_of_reader;
pub use queue::queue_of_key;
pub use reply::{
    KeyEvent, KeyRefusal, KeyReply, KeyView, OperationResult, SessionView, TransactionOutcome, ViewOf,
};
pub use request::{
    Compare, Compared, KeyLife, KeyOperation, KeyOrder, KeyRange, KeyRequest, KeySelection, Put, Relation,
    Transaction,
};
pub use tag::ValueTag;

/// The most compares and operations of one transaction, all together. Redisson, a Redis client for Java, renews 100 read locks
/// in one script, with a compare and a put for each lock and for each of its readers.
pub const TRANSACTION_SIZE_MAX: usize = 2_048;
/// The same below [`FeatureLevel::LASTING_KEYS`](crate::FeatureLevel::LASTING_KEYS).
pub const SMALL_TRANSACTION_SIZE_MAX: usize = 256;
/// The most compares and operations of a transaction with at most [`LARGE_TRANSACTION_PUTS_MAX`] puts, from
/// [`FeatureLevel::LARGE_RELEASES`](crate::FeatureLevel::LARGE_RELEASES). It lets a release compare and delete a key for each member
/// of the largest collection. A member takes at least four bytes, apart from the few that are shorter than two.
pub const LARGE_TRANSACTION_SIZE_MAX: usize = 2 * (COLLECTION_BYTES_MAX / 4 + TRANSACTION_SIZE_MAX);
/// See [`LARGE_TRANSACTION_SIZE_MAX`].
pub const LARGE_TRANSACTION_PUTS_MAX: usize = TRANSACTION_SIZE_MAX / 2;
/// The most bytes of a value: room for the configuration of Patroni.
pub const VALUE_BYTES_MAX: usize = 16 << 10;
/// The most bytes of a Redis hash, list or set: room for 1,024 readers or waiters of Redisson with the longest ids.
pub const COLLECTION_BYTES_MAX: usize = 72 << 10;
/// The most bytes of all values in one transaction.
pub const TRANSACTION_BYTES_MAX: usize = 512 << 10;
/// The most keys of one session: they all end in one step.
pub const SESSION_KEYS_MAX: usize = 1_024;
/// The most names that the ranges of one transaction look at. No other command is applied meanwhile. A key counts
/// once for each KiB of its value.
pub const RANGE_NAMES_MAX: usize = 16_384;
/// Marks the name of a Redis channel. It is a suffix, so that an access right on a prefix also covers the channels under that prefix.
pub const CHANNEL_SUFFIX: &str = "#channel";
