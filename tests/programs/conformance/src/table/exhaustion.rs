//! Lowers the limits of a running program, so that it gets no further thread, descriptor or memory.

use super::processes::ProgramProcess;
use super::program::HolderProgram;
use crate::wait::until_ok;
use anyhow::{Context, bail, ensure};
use tokio::process::Command;

pub(super) async fn exhaust(program: &HolderProgram<'_>, resource: &str) -> anyhow::Result<()> {
    let user = program.user.context("the program runs as root: start it with `own_user=true`")?;
    if resource == "threads" {
        // A thread may end between the count and the proof.
        return until_ok(async || exhaust_threads(program, user).await).await;
    }
    let (first, mut processes) = (program.first_process()?, program.processes());
    // These limits are per process. A wrapper can't help a command or a hook that has reached its own.
    processes.retain(|one| {
        program.holder.has("!wrapper") || one.id == first || (one.is_named_reaper() && one.is_child_of(first))
    });
    ensure!(!processes.is_empty(), "the program has no process left");
    for process in processes {
        let limit = match resource {
            "descriptors" => {
                let is_open = |number: &u32| process.file(&format!("fd/{number}")).is_symlink();
                format!("--nofile={}", (0..).take_while(is_open).count())
            }
            "memory" => format!("--as={}", process.status("VmSize").unwrap_or(0) * 1024),
            _ => bail!("found `{resource}`, expected threads, descriptors or memory"),
        };
        set_limit(&process, user, &limit).await?;
    }
    Ok(())
}

async fn exhaust_threads(program: &HolderProgram<'_>, user: u32) -> anyhow::Result<()> {
    let processes = program.processes();
    ensure!(!processes.is_empty(), "the program has no process left");
    // The shell of a hook has to fork, so a wrapper may use again what it frees.
    let counted = processes.iter().filter(|_| program.holder.has("wrapper"));
    let limit = counted.map(|process| process.status("Threads")).sum::<anyhow::Result<u64>>()?;
    for process in &processes {
        ensure!(process.status("Uid")? == u64::from(user), "process {} has changed its user", process.id);
        set_limit(process, user, &format!("--nproc={limit}")).await?;
    }
    // The shell that tries to fork counts too.
    let script = "echo before; true & echo after";
    let tried = prlimit(user).args([&format!("--nproc={}", limit + 1), "sh", "-c", script]).output().await?;
    ensure!(tried.stdout == b"before\n", "expected that a fork fails at {limit} threads, found {tried:?}");
    Ok(())
}

async fn set_limit(process: &ProgramProcess, user: u32, limit: &str) -> anyhow::Result<()> {
    let set = prlimit(user).args(["--pid", &process.id.to_string(), limit]).output().await?;
    let has_ended = process.status("VmSize").is_err();
    ensure!(set.status.success() || has_ended, "set {limit}: {}", String::from_utf8_lossy(&set.stderr));
    Ok(())
}

/// A user may lower the limits of its own processes without any capability.
fn prlimit(user: u32) -> Command {
    let mut command = Command::new("prlimit");
    command.uid(user).gid(user);
    command
}
