//! The environment variables of a command.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

/// Variables of the command, beside those that it inherits.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// The variables that it gets.
    pub variables: Vec<(&'static str, String)>,
    /// The variables that it must not inherit.
    pub removed: Vec<&'static str>,
}

impl Environment {
    /// Sets a variable, also in place of an inherited one.
    pub fn set(&mut self, name: &'static str, value: impl Into<String>) {
        self.variables.push((name, value.into()));
    }

    /// All variables of the command, each as `NAME=value`.
    pub(crate) fn with_inherited(&self) -> Vec<OsString> {
        let mut all: BTreeMap<_, _> = std::env::vars_os().collect();
        all.retain(|name, _| !self.removed.iter().any(|removed| name == removed));
        all.extend(self.variables.iter().map(|(name, value)| (name.into(), value.into())));
        all.into_iter().map(|(name, value)| [name, value].join(OsStr::new("="))).collect()
    }
}
