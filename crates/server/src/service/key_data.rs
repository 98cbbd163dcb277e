//! Tells the keys that are data, such as counters, from those that are locks. An operator's command deletes data only when asked to.

use kunci_api::wire::{Code, Problem};
use kunci_core::key::{KeyView, ValueTag, ViewOf};
use kunci_core::view::{ListedResource, View};
use kunci_types::{FencingToken, Metadata, Quoted, ResourceName, ValueForm};

/// What a forced release does with a key that is data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForcedData {
    /// The release is refused.
    Kept,
    /// The key is deleted.
    Deleted,
}

/// The kind of data that the key with this name and token is. `None` for a lock.
pub(super) fn data_kind(view: &View<'_>, name: &ResourceName, token: FencingToken) -> Option<&'static str> {
    view.key(name).filter(|key| key.of == ViewOf::Key && key.token == token).as_ref().and_then(kind_of)
}

/// A key is data if clients count with it, or mean it to last. A Redis string without a TTL is a lock, as `SETNX` takes it.
fn kind_of(key: &KeyView) -> Option<&'static str> {
    let tag = ValueTag::of(&key.value);
    let is_state = tag.has(ValueTag::COUNTER.with(ValueTag::STATE));
    if !is_state && (key.remaining_ms.is_some() || tag.has(ValueTag::MAY_BE_LOCK)) {
        return None;
    }
    Some(match key.value.form() {
        ValueForm::Message => return None,
        ValueForm::Plain if !is_state => "value",
        ValueForm::Plain if tag.has(ValueTag::ONLY_GROWS) => "counter",
        // As for a restore, a number that has been decreased or that a script keeps may be the permits of a semaphore.
        ValueForm::Plain if tag.has(ValueTag::DECREASED.with(ValueTag::STATE)) => "number",
        ValueForm::Plain => "counter",
        ValueForm::Hash => "hash",
        ValueForm::List if tag.has(ValueTag::SET) => "set",
        ValueForm::List if tag.has(ValueTag::SORTED_SET) => "sorted set",
        ValueForm::List => "list",
    })
}

/// Gives a key that is data its kind as metadata. No client can give a key any.
pub(super) fn with_data_kind(view: &View<'_>, mut row: ListedResource) -> ListedResource {
    if let Some(key) = row.status.holder.as_mut().filter(|held| held.of == ViewOf::Key) {
        key.metadata = data_kind(view, &row.resource, key.token).map(Metadata::from_log);
    }
    row
}

/// The error for a forced release that would delete data unasked.
pub(super) fn data_is_kept(name: &ResourceName, kind: &str) -> Problem {
    let loss = if kind == "counter" { ", so it would begin again at 1" } else { "" };
    // A lock that was taken without a TTL looks like any other value.
    let doubt = if kind == "value" { " without an end, and probably" } else { "," };
    let detail = format!(
        "{} is a {kind}{doubt} not a lock, and a forced release would delete it{loss}: if you mean that, add --delete-data on the \
         command line, or `deleteData` to the request",
        Quoted(name.as_str())
    );
    Problem { field: Some("deleteData".to_owned()), ..Problem::new(Code::Invalid, detail) }
}
