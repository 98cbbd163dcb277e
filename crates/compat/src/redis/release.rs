//! Lets a release succeed although it also writes names that the acquire didn't: messages, lists that wake waiters, and
//! Redisson's latch.

use crate::redis::draft::Footprint;
use crate::redis::fault::{CommandFault, CommandResult};
use crate::redis::helper::{HelperName, is_latch};
use crate::redis::limits::NAME_BYTES_MAX;
use crate::redis::names::is_channel;
use crate::redis::value::{RedisType, member_count};
use kunci_core::key::{COLLECTION_BYTES_MAX, ValueTag};
use kunci_types::{KeyValue, ResourceName};

/// Refuses to give a lock one more holder if a release could then no longer look at the key of each holder, and delete it.
///
/// A job that creates a key and puts a collection is taken for an acquire, and the collection for the holders. No collection has
/// too many members for a release, so only long names can exceed its limits.
pub(crate) fn check_holders(footprint: &Footprint) -> CommandResult<()> {
    let puts = || footprint.written.iter().filter_map(|(name, after)| Some((name, &after.as_ref()?.0)));
    let created = puts().filter(|(name, _)| footprint.looked.get(*name) == Some(&0));
    let name_bytes = created.map(|(name, _)| name.as_str().len()).max().unwrap_or(1);
    // A third is left for the other names of a release.
    let holders_max = NAME_BYTES_MAX / 3 / name_bytes;
    if holders_max < COLLECTION_BYTES_MAX / 4
        && footprint.released.is_empty()
        && let Some((name, _)) = puts().find(|(_, value)| member_count(value) > holders_max)
    {
        return Err(CommandFault::refused(format_args!(
            "{name} would have more than {holders_max} members, and a release couldn't look at a key of {name_bytes} bytes for each: \
             try later, or use shorter keys"
        )));
    }
    Ok(())
}

/// Tags the puts of one job that closures and limits let through: a short message or list for each lock that it deletes, or else
/// one message.
pub(crate) fn tag_wake_ups(footprint: &mut Footprint) {
    let released =
        footprint.released.iter().filter(|name| footprint.written.get(*name) == Some(&None)).count();
    let wake_ups = footprint.written.iter_mut().filter_map(|(name, after)| {
        let (value, _) = after.as_mut()?;
        let wakes = is_channel(name) || (released > 0 && RedisType::of(value) == RedisType::List);
        (wakes && value.as_bytes().len() <= KeyValue::BYTES_MAX).then_some(value)
    });
    for value in wake_ups.take(released.max(1)) {
        *value = ValueTag::of(value).with(ValueTag::EXEMPT).on(value.clone());
    }
}

/// Lets `SET … XX` through a closure. Another value gets a new fencing token, but no library acquires a lock this way.
pub(crate) fn tag_extension(footprint: &mut Footprint) {
    if footprint.has_set_if_held
        && footprint.written.len() == 1
        && footprint.replaced.len() == 1
        && footprint.released.is_empty()
    {
        for (value, _) in footprint.written.values_mut().flatten() {
            *value = ValueTag::of(value).with(ValueTag::EXEMPT).on(value.clone());
        }
    }
}

/// What a script does without, after the cluster has refused it. Each step includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Omitted {
    Nothing,
    /// Writing Redisson's latch. An unlock that is sent twice then runs twice.
    Latch,
    /// Reading and writing the helper keys of known libraries, which may belong to another cell.
    HelperKeys,
    /// The messages of a script that deletes a lock. Its waiters notice when the TTL would have ended.
    Messages,
}

impl Omitted {
    /// The next step that would change the request for this run.
    pub(crate) fn next(self, footprint: &Footprint) -> Option<Self> {
        [Self::Latch, Self::HelperKeys, Self::Messages]
            .into_iter()
            .find(|step| *step > self && !step.names(footprint).is_empty())
    }

    pub(crate) fn remove_from(self, footprint: &mut Footprint) {
        for name in self.names(footprint) {
            footprint.written.remove(&name);
            footprint.replaced.remove(&name);
            if self >= Self::HelperKeys {
                footprint.looked.remove(&name);
            }
        }
    }

    fn names(self, footprint: &Footprint) -> Vec<ResourceName> {
        if self == Self::Nothing || footprint.looked.keys().all(|name| HelperName::of(name).is_some()) {
            return Vec::new();
        }
        let is_omitted = |name: &&ResourceName| match is_channel(name) {
            true => self == Self::Messages && !footprint.released.is_empty(),
            false if self == Self::Latch => is_latch(name) && footprint.written.contains_key(*name),
            false => HelperName::of(name).is_some(),
        };
        footprint.looked.keys().chain(footprint.written.keys()).filter(is_omitted).cloned().collect()
    }
}
