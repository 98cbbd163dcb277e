//! The limits of the Redis protocol, each with its reason. The limits on keys and those of the policy belong to the cluster.

use kunci_core::key::TRANSACTION_SIZE_MAX;
use std::time::Duration;

/// The size of one command.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandSize {
    pub(crate) words_max: usize,
    /// Of all its words together.
    pub(crate) bytes_max: usize,
}

/// Far more than a lock needs, so that a value that is too long is an error and not the end of the connection.
pub(crate) const COMMAND: CommandSize = CommandSize { words_max: 1_024, bytes_max: 1 << 20 };
/// The limit before a required authentication: enough for `HELLO` with `AUTH` and `SETNAME`. Redis has the same.
pub(crate) const STRANGERS_COMMAND: CommandSize = CommandSize { words_max: 10, bytes_max: 16 << 10 };
/// Access tokens can't be guessed, but each try costs the leader a read.
pub(crate) const WRONG_TOKENS_MAX: u32 = 5;

/// The time to authenticate, where a client must.
pub(crate) const ADMITTED_WITHIN: Duration = Duration::from_secs(10);
/// The time from the first byte of a command to its last, as in the native protocol.
pub(crate) const COMMAND_WITHIN: Duration = Duration::from_secs(30);
/// The time for a client to read a batch of responses, as in the native protocol.
pub(crate) const WRITE_WITHIN: Duration = Duration::from_secs(10);
/// The longest silence of a connection that neither waits nor subscribes, as in the native protocol.
pub(crate) const IDLE_WITHIN: Duration = Duration::from_secs(10 * 60);
/// Answers are written when there are so many, even though more commands have arrived.
pub(crate) const UNSENT_BYTES_MAX: usize = 64 << 10;

/// The most names that a job may use, because one transaction reads them all.
pub(crate) const NAMES_MAX: usize = TRANSACTION_SIZE_MAX;
/// The commands of a pipeline that one transaction decides. They run without a pause, and each may be a script.
pub(crate) const BATCH_MAX: usize = 40;
/// How often a command runs before its client gets an error that says to retry. A lost round means that another client won one.
pub(crate) const ROUNDS_MAX: usize = 32;
/// The commands between `MULTI` and `EXEC`.
pub(crate) const QUEUED_MAX: usize = 128;
/// The channels of one connection, and the keys of one `BLPOP`: each is a watch.
pub(crate) const WATCHES_MAX: usize = 32;
/// The events that a connection takes in before it looks at its client again.
pub(crate) const EVENTS_AT_ONCE_MAX: usize = 64;
/// Subscribers take a message from its event, so its key needn't last. Messages within this time share one key.
pub(crate) const MESSAGE_LIFE_MS: u64 = 1_000;

/// The longest script of a lock library has 1 KiB.
pub(crate) const SCRIPT_BYTES_MAX: usize = 8 << 10;
/// The scripts that a node keeps.
pub(crate) const SCRIPTS_MAX: usize = 256;
/// The scripts that a connection keeps for itself, whatever other clients load. No lock library has more.
pub(crate) const OWN_SCRIPTS_MAX: usize = 8;
/// Blocks and expressions within each other. The parser and the evaluator recurse, so this bounds their stack.
pub(crate) const SCRIPT_DEPTH_MAX: usize = 32;
/// The statements and expressions of one run. Renewing 100 locks of Redisson takes 2,200.
pub(crate) const STEPS_MAX: usize = 10_000;
/// Text that a script copies costs a step for so many bytes, which bounds its memory.
pub(crate) const STEP_BYTES: usize = 64;
/// One text in a script: room for a name and a value, several times.
pub(crate) const TEXT_BYTES_MAX: usize = 4 << 10;

const _: () = assert!(SCRIPT_BYTES_MAX < COMMAND.bytes_max && 2 * NAMES_MAX < COMMAND.words_max);
