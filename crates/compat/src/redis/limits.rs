//! The limits of the Redis protocol, each with its reason. The limits on keys and those of the policy belong to the cluster.

use kunci_core::key::TRANSACTION_SIZE_MAX;
use std::time::Duration;

/// The size of one command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandSize {
    pub(crate) words_max: usize,
    /// The most bytes of all its words together.
    pub(crate) bytes_max: usize,
}

/// Far more than a lock needs, so that a value that is too long is an error and not the end of the connection.
pub(crate) const COMMAND: CommandSize = CommandSize { words_max: 1_024, bytes_max: 1 << 20 };
/// The limit before a required authentication: enough for `HELLO` with `AUTH` and `SETNAME`. Redis has the same.
pub(crate) const STRANGERS_COMMAND: CommandSize = CommandSize { words_max: 10, bytes_max: 16 << 10 };
/// The most wrong access tokens on one connection. Tokens can't be guessed, but each attempt costs the leader a read.
pub(crate) const WRONG_TOKENS_MAX: u32 = 5;

/// The time to authenticate, where a client must.
pub(crate) const ADMITTED_WITHIN: Duration = Duration::from_secs(10);
/// The time from the first byte of a command to its last, as in the native protocol.
pub(crate) const COMMAND_WITHIN: Duration = Duration::from_secs(30);
/// The time for a client to read a batch of responses, as in the native protocol.
pub(crate) const WRITE_WITHIN: Duration = Duration::from_secs(10);
/// The longest silence of a connection that neither waits nor subscribes, as in the native protocol.
pub(crate) const IDLE_WITHIN: Duration = Duration::from_secs(10 * 60);
/// Answers are written once this many bytes are buffered, even though more commands have arrived.
pub(crate) const UNSENT_BYTES_MAX: usize = 64 << 10;

/// The most names that one command, script or `MULTI` block may use, because one transaction reads them all.
pub(crate) const NAMES_MAX: usize = TRANSACTION_SIZE_MAX;
/// The commands of a pipeline that one transaction decides. They run without a pause, and each may be a script.
pub(crate) const BATCH_MAX: usize = 40;
/// How often a command runs before its client gets an error that says to retry. It runs again when another client changed its
/// keys first.
pub(crate) const ROUNDS_MAX: usize = 32;
/// The commands between `MULTI` and `EXEC`.
pub(crate) const QUEUED_MAX: usize = 128;
/// The channels of one connection, and the keys of one `BLPOP`: each is a watch.
pub(crate) const WATCHES_MAX: usize = 32;
/// The most watch events that a connection handles before it checks its client's input again.
pub(crate) const EVENTS_AT_ONCE_MAX: usize = 64;
/// The TTL of the key that carries a channel's messages. Subscribers read a message from the key's event, so it can be short.
pub(crate) const MESSAGE_LIFE_MS: u64 = 1_000;

/// The longest script. The longest one that a lock library sends has 1 KiB.
pub(crate) const SCRIPT_BYTES_MAX: usize = 8 << 10;
/// The scripts that a node keeps.
pub(crate) const SCRIPTS_MAX: usize = 256;
/// The scripts that a connection keeps for itself, whatever other clients load. No lock library has more.
pub(crate) const OWN_SCRIPTS_MAX: usize = 8;
/// The deepest nesting of blocks and expressions. The parser and the evaluator recurse, so this bounds their stack.
pub(crate) const SCRIPT_DEPTH_MAX: usize = 32;
/// The most steps (statements and expressions) in one run of a script. Renewing 100 locks of Redisson takes 2,200.
pub(crate) const STEPS_MAX: usize = 10_000;
/// A script is charged one step for copying this many bytes of text, which bounds its memory.
pub(crate) const STEP_BYTES: usize = 64;
/// The longest string in a script: room for a name and a value, several times.
pub(crate) const TEXT_BYTES_MAX: usize = 4 << 10;

const _: () = assert!(SCRIPT_BYTES_MAX < COMMAND.bytes_max && 2 * NAMES_MAX < COMMAND.words_max);
