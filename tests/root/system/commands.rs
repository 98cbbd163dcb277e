//! Reads the commands of `kunci` from its help, so that a test of all commands meets each new one.

use kunci_harness::processes::{self, run};

pub(crate) fn help(command: &[String]) -> String {
    run(processes::kunci(None, "").args(command).arg("--help")).stdout
}

/// All commands below this one that have no subcommands, each as its words after `kunci`.
pub(crate) fn verbs(above: &[String]) -> Vec<Vec<String>> {
    let help = help(above);
    let names = kunci_harness::listed_commands(&help).into_iter().filter(|name| *name != "help");
    let below: Vec<Vec<String>> = names.map(|name| [above, &[name.to_owned()]].concat()).collect();
    if below.is_empty() { vec![above.to_vec()] } else { below.iter().flat_map(|verb| verbs(verb)).collect() }
}
