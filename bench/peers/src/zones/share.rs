//! An equal share of the processors for each of three nodes.
//!
//! Each node is bound to one core. The callers get the cores that are left, or all where none is. A share below a whole core is
//! the quota of a cgroup.

use super::run;
use crate::machine;
use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A node that has used its quota waits for the end of this time. The usual 100 ms would be longer than a heartbeat.
const PERIOD_US: f64 = 10_000.0;
const CGROUPS: &str = "/sys/fs/cgroup";

/// Dropping this removes the cgroups, whose processes must have ended.
pub(super) struct Shares {
    cores: Vec<usize>,
    cgroups: Vec<PathBuf>,
}

impl Shares {
    /// For nodes that each get this part of a core.
    pub(super) fn make(share: f64) -> anyhow::Result<Self> {
        let cores = machine::usable_cores()?;
        let most = 1.0 / 3_usize.div_ceil(cores.len()) as f64;
        ensure!(share <= most, "on {} cores each of three nodes can have {most} of one at most", cores.len());
        let mut shares = Self { cores, cgroups: Vec::new() };
        for node in (0..3).filter(|_| share < 1.0) {
            shares.add_cgroup(node, share * PERIOD_US)?;
        }
        bind_this_program(shares.cores.get(3..).filter(|left| !left.is_empty()).unwrap_or(&shares.cores))?;
        Ok(shares)
    }

    fn add_cgroup(&mut self, node: usize, quota_us: f64) -> anyhow::Result<()> {
        let version_1 = Path::new(CGROUPS).join("cpu");
        let (parent, settings) = if version_1.exists() {
            (
                version_1,
                vec![
                    ("cpu.cfs_period_us", format!("{PERIOD_US}")),
                    ("cpu.cfs_quota_us", format!("{quota_us:.0}")),
                ],
            )
        } else {
            (CGROUPS.into(), vec![("cpu.max", format!("{quota_us:.0} {PERIOD_US}"))])
        };
        let cgroup = parent.join(format!("bench-peers-{}-{node}", std::process::id()));
        fs::create_dir(&cgroup).with_context(|| format!("make {}", cgroup.display()))?;
        self.cgroups.push(cgroup.clone());
        settings.into_iter().try_for_each(|(name, value)| {
            fs::write(cgroup.join(name), value).with_context(|| format!("set {name} in {}", cgroup.display()))
        })
    }

    /// A command that runs its further arguments within a node's share, as the same process.
    pub(super) fn command(&self, node: usize) -> Command {
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", &self.cores[node % self.cores.len()].to_string()]);
        if let Some(cgroup) = self.cgroups.get(node) {
            command.args(["sh", "-c", r#"echo $$ >"$0/cgroup.procs" && exec "$@""#]).arg(cgroup);
        }
        command
    }
}

impl Drop for Shares {
    fn drop(&mut self) {
        let _ = bind_this_program(&self.cores);
        for cgroup in &self.cgroups {
            if let Err(error) = fs::remove_dir(cgroup) {
                eprintln!("{} is left: {error}", cgroup.display());
            }
        }
    }
}

fn bind_this_program(cores: &[usize]) -> anyhow::Result<()> {
    let list: Vec<_> = cores.iter().map(usize::to_string).collect();
    run(&format!("taskset --all-tasks --pid --cpu-list {} {}", list.join(","), std::process::id()))
}
