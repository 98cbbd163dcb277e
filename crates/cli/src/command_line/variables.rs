//! Finds the `KUNCI_` variables in the environment that nobody reads. It reads only their names.

use crate::cluster::environment::OF_A_LOCK;
use crate::cluster::target::ENDPOINTS;
use crate::cluster::target::VARIABLES;
use crate::exit::refusal::{BEST_EFFORT_VARIABLE, TOKEN_WITHHELD};
use kunci_client::unstable::guard;
use kunci_server::config::{FILE_VARIABLE, Setting, nearest};
use kunci_supervision::parent::PARENT_VARIABLE;

const PREFIX: &str = "KUNCI_";
/// kunci sets the first for its own children. The second tells the libraries' test helpers where the program is.
const OF_OTHER_PROCESSES: [&str; 2] = [PARENT_VARIABLE, "KUNCI_BIN"];

/// The names of this process's variables.
pub(crate) fn names() -> impl Iterator<Item = String> {
    std::env::vars_os().filter_map(|(name, _)| name.into_string().ok())
}

/// The variables that a user may set for some command of kunci, or read in a command under a lock.
fn known() -> Vec<String> {
    let others = [ENDPOINTS, FILE_VARIABLE, BEST_EFFORT_VARIABLE, TOKEN_WITHHELD, guard::VARIABLE]
        .into_iter()
        .chain(VARIABLES)
        .chain(OF_A_LOCK)
        .map(str::to_owned);
    Setting::ALL.into_iter().map(Setting::variable).chain(others).collect()
}

/// A node's warnings about the names that it ignores. They are no error, because a user's own variable may begin with `KUNCI_` too.
pub(crate) fn ignored(names: impl Iterator<Item = String>) -> Vec<String> {
    let known = known();
    names
        .filter(|name| name.starts_with(PREFIX) && !known.contains(name))
        .filter(|name| !OF_OTHER_PROCESSES.contains(&name.as_str()) && !is_service_link(name))
        .map(|name| {
            format!("the variable {name} is no setting, and is ignored; docs/settings.md lists the settings")
        })
        .collect()
}

/// Whether Kubernetes sets this variable for a service, such as `KUNCI_SERVICE_HOST` or `KUNCI_NODES_PORT_7400_TCP`.
fn is_service_link(name: &str) -> bool {
    name.split('_').any(|word| word == "SERVICE" || word == "PORT")
}

/// Finds misspelt names, and the known name that each resembles.
pub(crate) fn misspelt(names: impl Iterator<Item = String>) -> Vec<String> {
    let known = known();
    let words: Vec<String> =
        known.iter().filter_map(|name| name.strip_prefix(PREFIX)).map(str::to_lowercase).collect();
    let meant = |name: &String| {
        let word = name.strip_prefix(PREFIX).filter(|_| !known.contains(name))?;
        let near = nearest(word, words.iter().map(String::as_str))?.to_uppercase();
        Some(format!("{name} is read by nobody; did you mean {PREFIX}{near}?"))
    };
    names.filter_map(|name| meant(&name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(name: &str) -> Vec<String> {
        misspelt(std::iter::once(name.to_owned()))
    }

    #[test]
    fn a_misspelt_name_is_told_with_the_one_that_was_meant() {
        assert_eq!(
            said("KUNCI_ENDPOINT"),
            ["KUNCI_ENDPOINT is read by nobody; did you mean KUNCI_ENDPOINTS?"]
        );
        assert!(said("KUNCI_LOGLEVEL")[0].ends_with("KUNCI_LOG_LEVEL?"));
    }

    #[test]
    fn known_names_and_those_of_an_orchestrator_are_left_alone() {
        let service = ["SERVICE_HOST", "SERVICE_PORT", "PORT", "PORT_7400_TCP", "PORT_7400_TCP_ADDR"];
        for name in service.map(|name| format!("KUNCI_{name}")) {
            assert_eq!(said(&name), [""; 0], "{name}");
            assert_eq!(ignored(std::iter::once(name)), [""; 0]);
        }
        for name in ["KUNCI_ENDPOINTS", "KUNCI_PROTOCOLS", "KUNCI_OWNER", "PATH", "KUNCI_"] {
            assert_eq!(said(name), [""; 0], "{name}");
        }
    }

    #[test]
    fn a_node_warns_only_of_names_that_no_command_knows() {
        let names =
            ["KUNCI_ENDPOINTS", "KUNCI_PROTOCOLS", "KUNCI_OWNER", "KUNCI_BIN", "PATH", "KUNCI_UNHEARD_OF"];
        let warnings = ignored(names.map(str::to_owned).into_iter());
        assert!(matches!(&warnings[..], [only] if only.contains("KUNCI_UNHEARD_OF")), "{warnings:?}");
    }
}
