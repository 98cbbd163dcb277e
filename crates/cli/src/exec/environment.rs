//! The variables that the command gets.
//!
//! Owns: their names. Never: passes on a variable that names another cluster than the lock's.

use super::lock::ExecLock;
use crate::args::{ExecArgs, TOKEN, TOKEN_FILE};
use crate::target::Target;
use crate::waiting::{HELD, line_of};
use kunci_api::lease_id_text;
use std::process::Command;

/// Variables of the command, beside those that it inherits.
#[derive(Debug, Default)]
pub(super) struct Environment {
    variables: Vec<(&'static str, String)>,
    /// Not to be inherited.
    removed: &'static [&'static str],
}

impl Environment {
    /// The variables of every command: its lock, and the addresses of the cluster.
    pub(super) fn new(lock: &ExecLock, target: &Target, args: &ExecArgs) -> Self {
        let (mut environment, token) = (Self::default(), lock.held.token().get());
        target.variables().for_each(|(name, value)| environment.set(name, value));
        if args.pass_access_token {
            target.token_variable().into_iter().for_each(|(name, value)| environment.set(name, value));
        } else {
            environment.removed = &[TOKEN, TOKEN_FILE];
        }
        environment.set("KUNCI_FENCING_TOKEN", token.to_string());
        environment.set("KUNCI_LEASE_ID", lease_id_text(&lock.held.lease_id()));
        environment.set("KUNCI_RESOURCE", lock.resource());
        environment.set("KUNCI_OWNER", lock.held.owner().as_str());
        let around = std::env::var(HELD).map(|held| format!("{held}\n")).unwrap_or_default();
        environment.set(HELD, format!("{around}{}", line_of(token, lock.resource())));
        environment
    }

    /// Sets a variable, also in place of an inherited one.
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<String>) {
        self.variables.push((name, value.into()));
    }

    /// Gives them to a command.
    pub(super) fn give_to(&self, command: &mut Command) {
        for name in self.removed {
            command.env_remove(name);
        }
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
    }
}
