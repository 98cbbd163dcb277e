//! The prefixes with which lock libraries derive further names from the name of a lock, as in `redisson_unlock_latch:{jobs/1}:5f0c`.

/// Redisson notes the result of an unlock under this prefix, in case it has to send it again.
pub(crate) const LATCH: &str = "redisson_unlock_latch:";
/// The prefix of each name that a release uses, and the text for which it stands in the name of the lock. The last two are of
/// python-redis-lock and walrus.
pub(crate) const OF_RELEASE: [(&str, &str); 7] = [
    (LATCH, ""),
    ("redisson_lock__channel:", ""),
    ("redisson_rwlock:", ""),
    ("redisson_sc:", ""),
    ("redisson_countdownlatch__channel__", ""),
    ("lock-signal:", "lock:"),
    ("lock.event:", "lock:"),
];
/// The waiters of Redisson's fair lock, and their deadlines.
const QUEUE: &str = "redisson_lock_queue:";
const DEADLINES: &str = "redisson_lock_timeout:";
/// The last token of Redisson's fenced lock.
pub(crate) const FENCE_COUNTER: &str = "redisson_lock_token:";
/// The prefixes under which Redisson keeps state of a lock.
pub(crate) const OF_STATE: [&str; 4] = [LATCH, QUEUE, DEADLINES, FENCE_COUNTER];
/// Redisson has a key with this in its name for each hold of a read lock.
const READ_HOLD: &str = ":rwlock_timeout:";
/// Parts of the names that Redisson's acquires use.
const OF_ACQUIRE: [&str; 5] = [QUEUE, DEADLINES, FENCE_COUNTER, READ_HOLD, "}:timeout"];

/// Whether a known library has made this key from the name of a lock.
pub(crate) fn is_derived(key: &str) -> bool {
    OF_RELEASE.iter().any(|(prefix, _)| key.starts_with(prefix))
        || OF_ACQUIRE.iter().any(|part| key.contains(part))
}
