//! Refuses an invalid name before a server is asked, with the message that the server would send.

use crate::exit::Failure;
use crate::output::quoted;
use kunci_api::wire::{Invalid, Problem};
use kunci_types::{InvalidText, LockSet, ResourceName};

/// A message names so many members of a large pool.
const POOL_NAMES_SHOWN: usize = 4;

/// Reads a name; `field` is its field in the JSON.
pub(crate) fn read<T>(field: &str, name: Result<T, InvalidText>) -> Result<T, Failure> {
    name.map_err(|cause| invalid(Invalid::Text { field: field.to_owned(), cause }))
}

/// Reads the name of a resource.
pub(crate) fn resource(text: &str) -> Result<ResourceName, Failure> {
    kunci_api::wire::resource(text).map_err(invalid)
}

/// Reads the name of a resource that is only read, closed or forced, as `kunci ls` shows it.
pub(crate) fn listed(text: &str) -> Result<ResourceName, Failure> {
    kunci_api::wire::listed_resource(text).map_err(invalid)
}

/// The failure for an invalid name.
pub(crate) fn invalid(invalid: Invalid) -> Failure {
    Failure::refusal(&Problem::from(invalid))
}

/// What a request asks for, for a message.
pub(crate) fn asked(locks: &LockSet) -> String {
    let names: Vec<_> = locks.resources().iter().map(|name| quoted(name.as_str())).collect();
    match (locks.pool(), names.split_at_checked(POOL_NAMES_SHOWN)) {
        (None, _) => names.join(", "),
        (Some(_), Some((shown, more @ [_, _, ..]))) => {
            format!("any {} of {} and {} more", locks.count(), shown.join(", "), more.len())
        }
        (Some(_), _) => format!("any {} of {}", locks.count(), names.join(", ")),
    }
}

/// A note for a name that may be meant as a path of ZooKeeper, which would be another resource.
pub(crate) fn note_on_path(name: &str) -> Option<String> {
    let rest = name.strip_prefix('/').filter(|rest| !rest.is_empty())?;
    Some(format!("if you mean a path of ZooKeeper, its name has no leading slash: {}", quoted(rest)))
}
