//! What the start of a job says about its process and its machine.

use crate::error::Error;
use std::io::{IsTerminal as _, stderr, stdin, stdout};

/// Whether one of the standard streams is a terminal.
pub fn has_terminal() -> bool {
    stdin().is_terminal() || stdout().is_terminal() || stderr().is_terminal()
}

/// The name of this process's time zone: that of the variable `TZ`, or else the machine's.
///
/// # Errors
/// [`Invalid`](crate::ErrorKind::Invalid) if the machine has a zone, and doesn't say its name.
pub fn time_zone() -> Result<String, Error> {
    let variable = std::env::var("TZ").ok();
    match variable.as_deref().map(|text| text.trim_start_matches(':')) {
        Some("") => Ok("UTC".to_owned()),
        Some(text) if text != "/etc/localtime" => {
            Ok(text.rsplit("zoneinfo/").next().unwrap_or(text).to_owned())
        }
        Some(_) | None => iana_time_zone::get_timezone().or_else(|error| {
            #[cfg(unix)]
            if rustix::fs::stat("/etc/localtime").is_err() {
                return Ok("UTC".to_owned());
            }
            Err(Error::invalid(format!(
                "this machine's time zone has no name ({error}): give one, such as Europe/Berlin"
            )))
        }),
    }
}
