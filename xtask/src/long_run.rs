//! Builds what the long run needs, and starts it. The run itself is tests/root/faults/long_run.rs.

use crate::repo::Repo;
use crate::{dist, optimised, programs, release, run, sdk, tools, upgrade};
use anyhow::Context;
use std::process::Command;

const RUN: &str = "three_cells_keep_every_promise";
const CONTROL: &str = "a_broken_holder_fails_the_run";

#[derive(clap::Args)]
pub(crate) struct LongRunArgs {
    /// How long it runs, such as 600s, 45m or 4h. It takes at least the five minutes in which each operation is done once, and
    /// needs about 50m to judge whether memory, descriptors and disk use level off.
    #[arg(long, default_value = "1h", value_parser = seconds)]
    duration: u64,
    /// The seed of the faults, the operations and the clients' choices.
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Add a broken holder, and succeed only if the judge convicts it.
    #[arg(long, conflicts_with = "duration")]
    control: bool,
}

pub(crate) fn run(repo: &Repo, &LongRunArgs { duration, seed, control }: &LongRunArgs) -> anyhow::Result<()> {
    let mut test = prepare(repo)?;
    test.env("KUNCI_FAULTS_SEED", seed.to_string()).env("KUNCI_LONG_RUN_SECONDS", duration.to_string());
    test.arg(if control { CONTROL } else { RUN });
    run::shown(test)
}

/// Builds both releases. Returns the test program's command, which still lacks the name of a test.
fn prepare(repo: &Repo) -> anyhow::Result<Command> {
    programs::provide_for_system_tests()?;
    programs::provide_all(&["/usr/share/zookeeper/bin/zkCli.sh"])?;
    let before = upgrade::build(repo, release::BASELINE)?;
    let kunci = dist::kunci(repo)?;
    sdk::require_drivers(repo)?;
    let named = |path: &str| (path.replace("target/sdk/", "").replace("/driver", ""), repo.root().join(path));
    let drivers = sdk::DRIVERS
        .map(named)
        .into_iter()
        .chain([("rust".to_owned(), optimised::build(repo, "rust-driver")?)]);
    let drivers: Vec<_> = drivers.map(|(name, path)| format!("{name}={}", path.display())).collect();
    let python = tools::python(
        &repo.root().join("tests/root/faults/long_run/protocols"),
        &repo.target().join("long-run"),
    )?;

    let mut test = optimised::cargo(repo, "test")?;
    test.args(["--test", "faults", "--", "--ignored", "--nocapture"]);
    test.env("KUNCI_BIN", kunci).env("KUNCI_BEFORE", before);
    test.env("KUNCI_DRIVERS", drivers.join("\n")).env("KUNCI_PYTHON", python.join("python"));
    Ok(test)
}

fn seconds(text: &str) -> anyhow::Result<u64> {
    let in_unit = |(unit, seconds): (char, u64)| {
        Some(u64::from(text.strip_suffix(unit)?.parse::<u32>().ok()?) * seconds)
    };
    [('s', 1), ('m', 60), ('h', 3_600)]
        .into_iter()
        .find_map(in_unit)
        .context("expected a whole number and s, m or h, such as 45m")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_a_unit() {
        let read = ["90s", "45m", "4h", "60", "1.5h"].map(|text| seconds(text).ok());
        assert_eq!(read, [Some(90), Some(2_700), Some(14_400), None, None]);
    }

    /// With a name that matches no test, the command would succeed at once.
    #[test]
    fn the_run_and_its_control_are_tests() {
        let tests =
            std::fs::read_to_string(Repo::find().unwrap().root().join("tests/root/faults/long_run.rs"))
                .unwrap();
        assert!([RUN, CONTROL].iter().all(|name| tests.contains(&format!("fn {name}()"))));
    }
}
