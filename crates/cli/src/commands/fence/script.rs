//! Feeds an SQL script to a database's command-line client.

use std::io::{self, Write as _};
use std::process::{Command, Output, Stdio};

/// Runs the client to its end, with the script on its standard input.
pub(super) fn feed(client: &mut Command, script: &str) -> io::Result<Output> {
    let mut child = client.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // If the client doesn't read the whole script, its exit code says why. It prints little, so writing all at once
        // can't block.
        let _ = stdin.write_all(script.as_bytes());
    }
    child.wait_with_output()
}
