//! The limits of the Redis protocol, each with its reason. The limits on keys and those of the policy belong to the cluster.

use kunci_core::key::{LARGE_TRANSACTION_SIZE_MAX, TRANSACTION_SIZE_MAX, VALUE_BYTES_MAX};
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandSize {
    pub(crate) words_max: usize,
    /// The most bytes of all its words together.
    pub(crate) bytes_max: usize,
}

/// Far more than a lock needs, so that a value that is too long is an error and not the end of the connection.
pub(crate) const COMMAND: CommandSize = CommandSize { words_max: 8_192, bytes_max: 1 << 20 };
/// The limit before a required authentication: enough to subscribe to all of a sentinel's channels at once.
pub(crate) const STRANGERS_COMMAND: CommandSize =
    CommandSize { words_max: 1 + STRANGERS_TOPICS_MAX, bytes_max: 16 << 10 };
/// The most wrong access tokens on one connection. Tokens can't be guessed, but each attempt costs the leader a read.
pub(crate) const WRONG_TOKENS_MAX: u32 = 5;

/// The time to authenticate, where a client must.
pub(crate) const ADMITTED_WITHIN: Duration = Duration::from_secs(10);
/// How long a node without a quorum waits for a new client to show that it only wants a sentinel.
pub(crate) const TURNED_AWAY_WITHIN: Duration = Duration::from_millis(500);
/// The time from the first byte of a command to its last, as in the native protocol.
pub(crate) const COMMAND_WITHIN: Duration = Duration::from_secs(30);
/// The time for a client to read a batch of responses, as in the native protocol.
pub(crate) const WRITE_WITHIN: Duration = Duration::from_secs(10);
/// Answers are written once this many bytes are buffered, even though more commands have arrived.
pub(crate) const UNSENT_BYTES_MAX: usize = 64 << 10;

/// The longest key. Each of its bytes may take three in its name.
pub(crate) const KEY_BYTES_MAX: usize = 1_024;
/// The most names that one command, script or `MULTI` block may read, and also write, because one transaction compares them all.
pub(crate) const NAMES_MAX: usize = LARGE_TRANSACTION_SIZE_MAX / 2;
/// The size of those names, which go into one log entry. A name that is read and written counts twice.
pub(crate) const NAME_BYTES_MAX: usize = 4 << 20;
/// The size of the values under those names, which the leader may have to send.
pub(crate) const READ_BYTES_MAX: usize = TRANSACTION_SIZE_MAX * VALUE_BYTES_MAX;
/// The keys that one connection may `WATCH`.
pub(crate) const WATCHED_MAX: usize = TRANSACTION_SIZE_MAX;
/// The commands of a pipeline that one transaction decides. They run without a pause, and each may be a script.
pub(crate) const BATCH_MAX: usize = 40;
/// How often a command runs before its client gets an error that says to retry. It runs again when a client of another node
/// changed its keys first.
pub(crate) const ROUNDS_MAX: usize = 256;
/// How long a command waits behind others for a hot name before it is refused. Lock clients give up after about 3 s, and a command
/// that is carried out after that takes a lock for nobody.
pub(crate) const WAITED_MAX: Duration = Duration::from_secs(1);
/// The further connections whose commands on a hot name one transaction decides.
pub(crate) const HOT_GROUP_CONNECTIONS_MAX: usize = 256;
/// No further command joins such a transaction once its commands have run for this long.
pub(crate) const HOT_GROUP_TIME_MAX: Duration = Duration::from_millis(100);
/// The size of the answer to one command, script or `MULTI` block.
pub(crate) const ANSWER_BYTES_MAX: usize = 1 << 20;
/// The sets or sorted sets that one command combines.
pub(crate) const COMBINED_MAX: usize = 16;
/// The keys that one `SCAN` looks at.
pub(crate) const SCAN_KEYS_MAX: u64 = 1_000;
/// The commands between `MULTI` and `EXEC`.
pub(crate) const QUEUED_MAX: usize = 128;
/// The keys that one command waits for: each is a watch.
pub(crate) const AWAITED_MAX: usize = 32;
/// The channels and patterns of one connection, and also its tracked keys: each is a watch.
pub(crate) const WATCHES_MAX: usize = 1_024;
/// The channels and patterns of a client that hasn't authenticated: enough for each channel of a sentinel.
pub(crate) const STRANGERS_TOPICS_MAX: usize = 64;
/// The most watch events that a connection handles before it checks its client's input again.
pub(crate) const EVENTS_AT_ONCE_MAX: usize = 64;
/// The TTL of the key that carries a channel's messages. Subscribers read a message from the key's event, so it can be short.
pub(crate) const MESSAGE_LIFE_MS: u64 = 1_000;

/// The longest script. It bounds the time to compile one.
pub(crate) const SCRIPT_BYTES_MAX: usize = 16 << 10;
/// The scripts that a node keeps.
pub(crate) const SCRIPTS_MAX: usize = 256;
/// The scripts that a connection keeps for itself, whatever other clients load.
pub(crate) const OWN_SCRIPTS_MAX: usize = 16;
/// The memory of one script, with its arguments and its garbage.
pub(crate) const SCRIPT_MEMORY_BYTES_MAX: usize = 2 << 20;
/// Luau checks no budget between a script's operators, and each may read the longest string that fits into its memory. So a script
/// with more operators than this gets less memory, in proportion.
pub(crate) const OPERATORS_WITH_ALL_MEMORY: usize = 32;
/// The deepest nesting of tables in a script's answer or in JSON. The conversions recurse, so this bounds their stack.
pub(crate) const TABLE_DEPTH_MAX: usize = 32;
/// The largest product of the lengths of a string and of the pattern that is searched in it. Between two checks of a script's
/// budget, a search may compare each byte of one with each byte of the other.
pub(crate) const SEARCH_BYTES_MAX: usize = 1 << 22;

/// What the scripts of one job may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScriptBudget {
    /// Calls, returns, iterations of loops and steps of pattern matching.
    pub(crate) steps: u32,
    /// Processor time.
    pub(crate) time: Duration,
    /// Further processor time for each key that they look at.
    pub(crate) time_per_key: Duration,
}

/// The budget of a first run, which no lock script exceeds. The thread serves nobody else meanwhile.
pub(crate) const QUICK_BUDGET: ScriptBudget =
    ScriptBudget { steps: 20_000, time: Duration::from_millis(2), time_per_key: Duration::ZERO };
/// The bytes of values that the commands of a first run may go through. A command can't be interrupted, so it counts them before.
pub(crate) const QUICK_BYTES_MAX: usize = 96 << 10;
/// The budget of a second run, which has a thread to itself.
pub(crate) const FULL_BUDGET: ScriptBudget = ScriptBudget {
    steps: 1_000_000,
    time: Duration::from_millis(100),
    time_per_key: Duration::from_micros(50),
};

const _: () = assert!(SCRIPT_BYTES_MAX < COMMAND.bytes_max && 2 * TRANSACTION_SIZE_MAX < COMMAND.words_max);
