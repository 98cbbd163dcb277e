//! `--fence-postgres`: builds the `PGOPTIONS` that pass the token to programs that use libpq or read its variables.

use crate::exit::Failure;
use kunci_types::LockSet;

/// The variable whose text libpq passes to the server as options.
pub(super) const VARIABLE: &str = "PGOPTIONS";

/// The inherited `PGOPTIONS`, or an error if the options for these locks can't be added.
pub(super) fn inherited(locks: &LockSet) -> Result<String, Failure> {
    if locks.count() > 1 {
        return Err(Failure::usage(
            "--fence-postgres passes one resource, found several: leave it out, and set kunci.resource and kunci.token \
             in each transaction",
        ));
    }
    match std::env::var(VARIABLE) {
        Ok(existing) => Ok(existing),
        Err(std::env::VarError::NotPresent) => Ok(String::new()),
        Err(std::env::VarError::NotUnicode(_)) => Err(Failure::usage(format!(
            "{VARIABLE} isn't UTF-8, so nothing can be added to it; the lock wasn't asked for"
        ))),
    }
}

/// The existing options followed by ours, since the last value of a setting counts.
pub(super) fn options(existing: &str, resource: &str, token: u64) -> String {
    let ours = format!("-c kunci.token={token} -c kunci.resource={}", quoted(resource));
    let existing = unfinished_removed(existing);
    if existing.is_empty() { ours } else { format!("{existing} {ours}") }
}

/// The server splits options at white space. A backslash quotes the next character; there are no other quotes.
fn quoted(value: &str) -> String {
    let mut quoted = String::with_capacity(value.len());
    for character in value.chars() {
        if character == '\\' || character.is_ascii_whitespace() || character == '\u{b}' {
            quoted.push('\\');
        }
        quoted.push(character);
    }
    quoted
}

/// Removes a backslash at the very end. The server ignores it there, but before our options it would quote the space.
fn unfinished_removed(existing: &str) -> &str {
    let backslashes = existing.len() - existing.trim_end_matches('\\').len();
    if backslashes % 2 == 1 { &existing[..existing.len() - 1] } else { existing }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits options as the PostgreSQL server does (`pg_split_opts`).
    fn split(options: &str) -> Vec<String> {
        let mut arguments = Vec::new();
        let mut characters = options.chars().peekable();
        loop {
            while characters.next_if(|c| c.is_ascii_whitespace() || *c == '\u{b}').is_some() {}
            if characters.peek().is_none() {
                return arguments;
            }
            let mut argument = String::new();
            while let Some(c) = characters.next_if(|c| !(c.is_ascii_whitespace() || *c == '\u{b}')) {
                argument.extend(if c == '\\' { characters.next() } else { Some(c) });
            }
            arguments.push(argument);
        }
    }

    #[test]
    fn the_server_finds_the_resource_as_it_is_called() {
        for resource in [
            "orders/42",
            "a b",
            "a  b",
            r"a\b",
            r"a\",
            r"\\ \",
            "it's \"so\"",
            "a=b -c x=y",
            "é 日本 🔑",
            "$HOME",
        ] {
            let setting = format!("kunci.resource={resource}");
            assert_eq!(
                split(&options("", resource, 7)),
                ["-c", "kunci.token=7", "-c", &setting],
                "{resource}"
            );
        }
    }

    #[test]
    fn options_that_were_there_stay_and_come_first() {
        assert_eq!(options("-c a=b", "r", 7), "-c a=b -c kunci.token=7 -c kunci.resource=r");
        for (existing, expected) in
            [(r"-c a=b\", "a=b"), (r"-c a=b\\", r"a=b\"), (r"-c a=b\\\", r"a=b\"), ("-c a=b ", "a=b")]
        {
            let found = split(&options(existing, "r", 7));
            assert_eq!(
                found,
                ["-c", expected, "-c", "kunci.token=7", "-c", "kunci.resource=r"],
                "{existing}"
            );
        }
    }
}
