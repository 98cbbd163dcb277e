//! Converts etcd's keys, ranges, values and lease ids to kunci's, and back.
//!
//! A name is accepted as it is or refused, never rewritten.

use crate::etcd::refusal::{self, EMPTY_KEY};
use crate::etcd::wire::Kv;
use kunci_core::key::{KeySelection, KeyView, VALUE_BYTES_MAX};
use kunci_types::{KeyValue, ResourceName, ResourceScope, SessionId, ValueForm};
use tonic::Status;

/// The bytes of a key as text.
pub(crate) fn text(key: &[u8]) -> Result<&str, Status> {
    str::from_utf8(key).map_err(|fault| {
        refusal::invalid(format_args!("the key isn't UTF-8 at byte {}: expected text", fault.valid_up_to()))
    })
}

/// The name of one key.
pub(crate) fn name(key: &[u8]) -> Result<ResourceName, Status> {
    if key.is_empty() {
        return Err(EMPTY_KEY.into());
    }
    ResourceName::parse(text(key)?).map_err(refusal::invalid)
}

/// Selects the keys of etcd clients whose names begin with these bytes.
pub(crate) fn prefix(key: &[u8]) -> Result<KeySelection, Status> {
    let scope = ResourceScope::prefix(text(key)?).map_err(refusal::invalid)?;
    Ok(KeySelection::OfEtcd(scope.as_str().into()))
}

/// The keys from `key` up to `end`, if that range is one key or a prefix.
pub(crate) fn selection(key: &[u8], end: &[u8]) -> Result<KeySelection, Status> {
    if key.is_empty() || end.is_empty() || end.strip_suffix(&[0]) == Some(key) {
        return name(key).map(KeySelection::One);
    }
    // To ask for all keys, or all keys under their namespace prefix, clients begin the range with a final byte 0.
    let start = key.strip_suffix(&[0]).unwrap_or(key);
    let is_prefix = match (start.split_last(), end.split_last()) {
        (None, _) => end == [0],
        (Some((last, stem)), Some((after, end_stem))) => {
            stem == end_stem && last.checked_add(1) == Some(*after)
        }
        (Some(_), None) => false,
    };
    if !is_prefix {
        return Err(refusal::not_served(
            "the range is neither one key nor all keys with a prefix: ask for one of the two",
        ));
    }
    prefix(start)
}

pub(crate) fn value(bytes: &[u8]) -> Result<KeyValue, Status> {
    if bytes.len() > VALUE_BYTES_MAX {
        return Err(refusal::invalid(format_args!(
            "the value has {} bytes: expected at most {VALUE_BYTES_MAX}",
            bytes.len()
        )));
    }
    Ok(KeyValue::from_log(ValueForm::Plain, bytes))
}

/// The session with this lease id; none for 0.
pub(crate) fn session(lease: i64) -> Option<SessionId> {
    SessionId::new(lease.cast_unsigned())
}

/// The lease id of a session.
pub(crate) fn lease(session: SessionId) -> i64 {
    session.get().cast_signed()
}

/// A key as etcd shows it.
pub(crate) fn kv(key: &KeyView) -> Kv {
    Kv {
        key: key.name.as_str().into(),
        create_revision: key.token.get().cast_signed(),
        mod_revision: key.changed.get().cast_signed(),
        version: key.version.cast_signed(),
        value: key.value.as_bytes().into(),
        lease: key.session.map_or(0, lease),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Code;

    #[test]
    fn a_range_is_one_key_or_a_prefix() {
        let one = KeySelection::One(ResourceName::parse("a/").unwrap());
        assert_eq!(selection(b"a/", b"").unwrap(), one);
        assert_eq!(selection(b"a/", b"a/\0").unwrap(), one);
        for (key, end, prefix) in
            [("a/", "a0", "a/"), ("a/\0", "a0", "a/"), ("\0", "\0", ""), ("é", "ê", "é")]
        {
            let found = selection(key.as_bytes(), end.as_bytes()).unwrap();
            assert_eq!(found, KeySelection::OfEtcd(prefix.into()));
        }
    }

    #[test]
    fn any_other_range_is_refused() {
        for (key, end) in [("a", "c"), ("a", "\0"), ("a", "a"), ("ab", "b"), ("\0", "a"), ("ab", "bc")] {
            let refusal = selection(key.as_bytes(), end.as_bytes()).unwrap_err();
            assert_eq!(refusal.code(), Code::Unimplemented, "{key} to {end}");
        }
    }

    #[test]
    fn a_name_at_fault_is_refused_with_the_position() {
        assert!(name(b"ab\xff").unwrap_err().message().contains("at byte 2"));
        assert!(name(b"a\nb").unwrap_err().message().contains("at byte 1"));
        assert_eq!(selection(b"", b"a").unwrap_err().message(), "etcdserver: key is not provided");
    }
}
