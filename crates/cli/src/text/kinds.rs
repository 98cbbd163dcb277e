//! Formats lock modes, transfers and closures (maintenance blocks) in the same way for every command.

use crate::output::quoted;
use crate::text::duration::human;
use kunci_api::wire::{ClosureBody, EventBody, ListedBody, WaiterBody};

/// `shared` or `permits 2/10`; `None` for an exclusive lock.
pub(crate) fn mode(word: Option<&str>, permits: Option<u64>, total: Option<u64>) -> Option<String> {
    word.map(|word| match permits.zip(total) {
        Some((permits, total)) => format!("{word} {permits}/{total}"),
        None => word.to_owned(),
    })
}

/// `key` for what a client of Redis or etcd holds; `None` for a lease.
pub(crate) fn key(is_key: Option<bool>) -> Option<String> {
    is_key.unwrap_or_default().then(|| "key".to_owned())
}

/// The kind of a key that is data and no lock, such as `counter`.
pub(crate) fn data(row: &ListedBody) -> Option<&str> {
    row.metadata.as_deref().filter(|_| row.key.is_some())
}

/// `waiting key` for the key with which an etcd or ZooKeeper client waits for a lock; `None` for any other row of a list.
pub(crate) fn waiting_key(row: &ListedBody) -> Option<String> {
    (row.key.is_some() && !row.held).then(|| "waiting key".to_owned())
}

/// The oldest holder, with the others and their mode: `w-7 and 2 more (shared)`.
pub(crate) fn holders(oldest: &str, count: Option<u64>, mode: Option<String>) -> String {
    let more = count.filter(|count| *count > 1).map(|count| format!(" and {} more", count - 1));
    let mode = mode.map(|mode| format!(" ({mode})"));
    format!("{oldest}{}{}", more.unwrap_or_default(), mode.unwrap_or_default())
}

/// What an event or a closure is about: `orders/42`, `prefix orders/` or `every resource`. A resource whose name could be
/// mistaken for one of the last two is in quotes.
pub(crate) fn scope(resource: Option<&str>, prefix: Option<&str>) -> Option<String> {
    match prefix {
        Some("") => Some("every resource".to_owned()),
        Some(prefix) => Some(format!("prefix {}", quoted(prefix))),
        None => resource.map(quoted),
    }
}

/// `prefix orders/ is closed for another 1h59m (migration)`
pub(crate) fn closure(closure: &ClosureBody) -> String {
    let scope = scope(closure.resource.as_deref(), closure.prefix.as_deref()).unwrap_or_default();
    let until = closure.remaining_ms.map(|ms| format!("for another {}", human(ms)));
    format!(
        "{scope} is closed {} ({})",
        until.as_deref().unwrap_or("until it is opened"),
        quoted(&closure.reason)
    )
}

/// What an event says beyond its kind, scope, owner, token and reason.
pub(crate) fn details(event: &EventBody) -> impl Iterator<Item = String> + use<> {
    let parts = [
        key(event.key),
        mode(event.mode.as_deref(), event.permits, event.permits_of),
        event.fence_epoch.map(|epoch| format!("epoch {epoch}")),
        event.to.as_deref().map(|to| format!("to {}", quoted(to))),
        event.closed_ms.map(|ms| format!("opens in {}", human(ms))),
    ];
    parts.into_iter().flatten()
}

/// An event's kind with its details: `granted, shared, epoch 7`.
pub(crate) fn happened(event: &EventBody) -> String {
    details(event).fold(event.kind.to_string(), |text, detail| format!("{text}, {detail}"))
}

/// What a waiter for several resources needs, and of a pool how many are free for it.
pub(crate) fn need(waiter: &WaiterBody) -> Option<String> {
    match (waiter.any.zip(waiter.ready), waiter.resource_count) {
        (Some((any, ready)), count) => {
            Some(format!("any {any} of {}, with {ready} free for it", count.unwrap_or(1)))
        }
        (None, count) => count.map(|count| format!("all {count}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_resource_can_be_mistaken_for_a_prefix() {
        assert_ne!(scope(Some("prefix a"), None), scope(None, Some("a")));
        assert_ne!(scope(Some("every resource"), None), scope(None, Some("")));
    }
}
