//! How each type of Redis is stored in the value of a key. Values are in the replicated log, so these formats can't change.

use crate::redis::fault::{CommandFault, CommandResult};
use bytes::Bytes;
use kunci_core::key::{COLLECTION_BYTES_MAX, VALUE_BYTES_MAX, ValueTag};
use kunci_types::{KeyValue, ValueForm};
use std::collections::BTreeSet;

/// What `TYPE` answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RedisType {
    String,
    Hash,
    List,
    Set,
    SortedSet,
}

impl RedisType {
    pub(crate) fn of(value: &KeyValue) -> Self {
        match value.form() {
            ValueForm::Plain | ValueForm::Message => Self::String,
            ValueForm::Hash => Self::Hash,
            ValueForm::List if ValueTag::of(value).has(ValueTag::SET) => Self::Set,
            ValueForm::List if ValueTag::of(value).has(ValueTag::SORTED_SET) => Self::SortedSet,
            ValueForm::List => Self::List,
        }
    }

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Hash => "hash",
            Self::List => "list",
            Self::Set => "set",
            Self::SortedSet => "zset",
        }
    }

    /// A value of this type.
    pub(crate) fn of_parts(self, parts: &[Bytes]) -> CommandResult<KeyValue> {
        let size = parts.iter().map(|part| size_of::<u16>() + part.len()).sum();
        check_size(size, COLLECTION_BYTES_MAX)?;
        let mut bytes = Vec::with_capacity(size);
        parts.iter().try_for_each(|part| push_part(&mut bytes, part))?;
        self.of_stored_parts(&bytes)
    }

    /// A value of this type, from what [`push_part`] has written.
    pub(crate) fn of_stored_parts(self, bytes: &[u8]) -> CommandResult<KeyValue> {
        check_size(bytes.len(), COLLECTION_BYTES_MAX)?;
        let (form, tag) = match self {
            Self::Hash => (ValueForm::Hash, ValueTag::NONE),
            Self::String | Self::List => (ValueForm::List, ValueTag::NONE),
            Self::Set => (ValueForm::List, ValueTag::SET),
            Self::SortedSet => (ValueForm::List, ValueTag::SORTED_SET),
        };
        Ok(tag.on(KeyValue::from_log(form, bytes)))
    }
}

/// Each part is stored as a length of two bytes, little-endian, and its bytes.
pub(crate) fn push_part(bytes: &mut Vec<u8>, part: &[u8]) -> CommandResult<()> {
    check_size(part.len(), VALUE_BYTES_MAX)?;
    bytes.extend(u16::try_from(part.len()).unwrap_or(u16::MAX).to_le_bytes());
    bytes.extend_from_slice(part);
    Ok(())
}

/// A value with these bytes.
pub(crate) fn value(form: ValueForm, bytes: &[u8]) -> CommandResult<KeyValue> {
    check_size(bytes.len(), VALUE_BYTES_MAX).map(|()| KeyValue::from_log(form, bytes))
}

/// The parts that [`RedisType::of_parts`] has stored.
pub(crate) fn parts(value: &KeyValue) -> Vec<Bytes> {
    let all = Bytes::copy_from_slice(value.as_bytes());
    StoredParts(&all).map(|part| all.slice_ref(part)).collect()
}

/// The parts in the rest of a value's bytes. A command that scripts call in a loop reads only as far as it must.
pub(crate) struct StoredParts<'a>(pub(crate) &'a [u8]);

impl<'a> Iterator for StoredParts<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let [low, high, after @ ..] = self.0 else { return None };
        let (part, rest) = after.split_at_checked(u16::from_le_bytes([*low, *high]).into())?;
        self.0 = rest;
        Some(part)
    }
}

/// Finds the fields of hashes and the members of sorted sets. A search begins where the last one in the same value has ended, so
/// a script that asks for all fields in their order takes linear time.
#[derive(Default)]
pub(crate) struct PairSearch(Option<(KeyValue, usize)>);

impl PairSearch {
    /// The value of a field, or the score of a member.
    pub(crate) fn find<'a>(&mut self, value: &'a KeyValue, wanted: &[u8]) -> Option<&'a [u8]> {
        let bytes = value.as_bytes();
        let last = self.0.as_ref().filter(|(searched, _)| std::ptr::eq(searched.as_bytes(), bytes));
        let start = last.map_or(0, |(_, ended)| *ended);
        for range in [start..bytes.len(), 0..start] {
            let mut parts = StoredParts(&bytes[range.clone()]);
            while let (Some(name), Some(paired)) = (parts.next(), parts.next()) {
                if name == wanted {
                    self.0 = Some((value.clone(), range.end - parts.0.len()));
                    return Some(paired);
                }
            }
        }
        None
    }
}

/// The fields of a hash, or the members of a set or a sorted set. `None` for any other value.
fn members(value: &KeyValue) -> Option<impl Iterator<Item = &[u8]>> {
    let step = match RedisType::of(value) {
        RedisType::Hash | RedisType::SortedSet => 2,
        RedisType::Set => 1,
        RedisType::String | RedisType::List => return None,
    };
    Some(StoredParts(value.as_bytes()).step_by(step))
}

/// Whether a value is a hash, a set or a sorted set. A lock with several holders has a field or a member for each.
pub fn has_members(value: &KeyValue) -> bool {
    members(value).is_some()
}

/// How many fields, members or elements a value has.
pub(crate) fn member_count(value: &KeyValue) -> usize {
    match RedisType::of(value) {
        RedisType::List => StoredParts(value.as_bytes()).count(),
        _ => members(value).map_or(0, Iterator::count),
    }
}

/// Whether `after` has a field or a member that `before` lacks.
pub fn adds_member(before: &KeyValue, after: &KeyValue) -> bool {
    let known: BTreeSet<_> = members(before).into_iter().flatten().collect();
    members(after).into_iter().flatten().any(|member| !known.contains(member))
}

fn check_size(bytes: usize, max: usize) -> CommandResult<()> {
    if bytes > max {
        return Err(CommandFault::refused(format_args!(
            "the value would have {bytes} bytes: expected at most {max}"
        )));
    }
    Ok(())
}
