//! Runs SQL scripts through psql, and interprets its exit code.
//!
//! With psql instead of a client library, every way to log in works as the user knows it (passwords, services, TLS, Kerberos),
//! and this binary stays small.

use crate::commands::fence::script::feed;
use crate::exit::{Exit, Failure};
use serde::de::DeserializeOwned;
use std::io;
use std::process::{Command, Output};

/// How many seconds to wait for a connection, unless the environment sets another limit.
const CONNECT_TIMEOUT_S: &str = "10";

/// psql's exit code when it can't connect, or the connection broke.
const NO_CONNECTION: i32 = 2;

/// The database that gets the scripts.
pub(super) struct Psql<'a> {
    /// The value of psql's `--dbname`; without it the environment names the database.
    pub(super) database: Option<&'a str>,
}

impl Psql<'_> {
    /// Runs a script that only reads, and returns the JSON at its end.
    pub(super) fn asked<T: DeserializeOwned>(&self, script: &str) -> Result<T, Failure> {
        self.run(script, Exit::Unavailable)
    }

    /// Runs a script that changes the database, and returns the JSON at its end.
    pub(super) fn changed<T: DeserializeOwned>(&self, script: &str) -> Result<T, Failure> {
        self.run(script, Exit::Unknown)
    }

    fn run<T: DeserializeOwned>(&self, script: &str, when_cut_off: Exit) -> Result<T, Failure> {
        let output = self.output(script).map_err(|error| {
            Failure::new(
                Exit::Refused,
                format!("start psql: {error}; install it (Debian: postgresql-client), or give what `kunci fence postgres \
                     print` writes to any other client"),
            )
        })?;
        if !output.status.success() {
            return Err(failure(&output, when_cut_off));
        }
        let answer = String::from_utf8_lossy(&output.stdout);
        serde_json::from_str(answer.trim()).map_err(|error| {
            Failure::new(
                Exit::Refused,
                format!("read what psql says: {error}: expected JSON, found {answer:?}"),
            )
        })
    }

    fn output(&self, script: &str) -> io::Result<Output> {
        let mut command = Command::new("psql");
        // No ~/.psqlrc, no prompt for a password, no output but the answer.
        command.args(["--no-psqlrc", "--no-password", "--quiet", "--no-align", "--tuples-only"]);
        command.args(["--set=ON_ERROR_STOP=1", "--file=-"]);
        if let Some(database) = self.database {
            command.arg(format!("--dbname={database}"));
        }
        if std::env::var_os("PGCONNECT_TIMEOUT").is_none() {
            command.env("PGCONNECT_TIMEOUT", CONNECT_TIMEOUT_S);
        }
        feed(&mut command, script)
    }
}

/// The failure for a psql that ended with an error.
fn failure(output: &Output, when_cut_off: Exit) -> Failure {
    let said = String::from_utf8_lossy(&output.stderr);
    let said = said.trim();
    if output.status.code() != Some(NO_CONNECTION) {
        let is_denied = said.contains("permission denied for schema kunci");
        let fix = if is_denied { "; connect as the role that owns it" } else { "" };
        return Failure::new(Exit::Refused, format!("the database refuses: {said}{fix}"));
    }
    if said.contains("connection to server") && !said.contains("closed the connection unexpectedly") {
        let fix = "say with --database or the PG* variables where it is";
        return Failure::new(Exit::Unavailable, format!("{said}; {fix}"));
    }
    Failure::new(when_cut_off, format!("the connection was lost: {said}; run it again"))
}
