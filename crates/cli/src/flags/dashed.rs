//! Keeps a lease id that begins with a dash from being read as an option.

use std::ffi::OsString;

/// Characters of a lease id: 16 bytes in unpadded base64url.
const LEASE_ID_CHARS: usize = 22;

/// Rewrites a lease id that begins with a dash as `--lease=ID`, so that it isn't read as options.
///
/// One in 64 lease ids begins with a dash. No option has 22 characters with its dashes, so no option is taken for a
/// lease id.
pub(crate) fn with_plain_lease_ids(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut all: Vec<OsString> = arguments.collect();
    if !matches!(all.get(1).and_then(|command| command.to_str()), Some("renew" | "release" | "transfer")) {
        return all;
    }
    for at in 2..all.len() {
        let (before, this) = (all[at - 1].to_str(), all[at].to_str());
        match this {
            Some("--") => break,
            Some(text) if !before.is_some_and(takes_any_value) && looks_like_dashed_lease_id(text) => {
                all[at] = format!("--lease={text}").into();
            }
            _ => {}
        }
    }
    all
}

/// Whether an option takes the next argument as its value, even if that begins with a dash.
fn takes_any_value(option: &str) -> bool {
    matches!(option, "--lease" | "--owner" | "--to" | "--request-id")
}

fn looks_like_dashed_lease_id(text: &str) -> bool {
    let is_base64url = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    text.len() == LEASE_ID_CHARS && text.starts_with('-') && text.bytes().all(is_base64url)
}
