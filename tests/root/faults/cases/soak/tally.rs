//! What the clients did, in numbers.

use kunci_client::Error;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;

/// How often each event happened in all clients, by its name.
#[derive(Debug, Default)]
pub(super) struct Tally(Mutex<BTreeMap<String, u64>>);

impl Tally {
    /// Counts one event with this name.
    pub(super) fn add(&self, what: &str) {
        *self.0.lock().unwrap().entry(what.to_owned()).or_default() += 1;
    }

    /// Counts an error by its kind.
    pub(super) fn failed(&self, error: &Error) {
        let kind = format!("{:?}", error.kind());
        self.add(&format!("error {}", kind.split([' ', '{']).next().unwrap()));
    }

    /// How many locks the clients have had.
    pub(super) fn locks_had(&self) -> u64 {
        let counts = self.0.lock().unwrap();
        counts.iter().filter(|(what, _)| what.starts_with("locks had")).map(|(_, count)| count).sum()
    }
}

/// Prints one line for each count.
impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.lock().unwrap().iter().try_for_each(|(what, count)| writeln!(f, "{count:>9}  {what}"))
    }
}
