//! The commands that inject bugs, and report whether and how fast each was found.

use crate::batch::uptime;
use kunci_sim::bugs::{self, InjectedBug};
use kunci_sim::trace::TraceLines;
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// Prints all bugs that can be injected.
pub(crate) fn list() -> bool {
    for bug in bugs::all() {
        println!("{:<34} {}: breaks {}", bug.name, bug.what, bug.breaks.join(" or "));
    }
    true
}

/// Injects one bug by its name. The run has to fail; a bug that isn't found is reported as such.
pub(crate) fn run(name: &str) -> bool {
    let Some(bug) = bugs::named(name) else {
        println!("no injected bug has the name {name}: cargo xtask sim --injected-bugs shows all of them");
        return false;
    };
    let began = cpu();
    match bug.run(TraceLines::Dropped) {
        Some(caught) => {
            println!("seed {}: {} is broken: {}", caught.seed, caught.broken.property, caught.broken.what);
            println!("{name} was found in {:.1} s of a processor", (cpu() - began).as_secs_f64());
        }
        None => println!("{name} WASN'T FOUND, though it breaks {}", bug.breaks.join(" or ")),
    }
    false
}

/// Injects each bug, and succeeds only if each is found by a property that it breaks. Each gets a process of its own, because
/// some bugs affect the whole program; `threads` of these run at a time.
pub(crate) fn check(threads: usize) -> bool {
    let all: Vec<&InjectedBug> = bugs::all().collect();
    let (next, found, began) = (AtomicUsize::new(0), AtomicUsize::new(0), uptime());
    std::thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            scope.spawn(|| {
                while let Some(bug) = all.get(next.fetch_add(1, Ordering::Relaxed)) {
                    match check_in_own_process(bug) {
                        Ok(status) if status.success() => {
                            found.fetch_add(1, Ordering::Relaxed);
                        }
                        Ok(status) => println!("{}: {status}: cargo xtask sim --inject {0}", bug.name),
                        Err(error) => println!("{}: start its process: {error}", bug.name),
                    }
                }
            });
        }
    });
    let (found, took) = (found.into_inner(), uptime().saturating_sub(began));
    println!("{found} of {} injected bugs found in {} s", all.len(), took.as_secs());
    found == all.len() && found > 0
}

fn check_in_own_process(bug: &InjectedBug) -> std::io::Result<ExitStatus> {
    Command::new(std::env::current_exe()?).args(["--check-injected-bug", bug.name]).status()
}

/// Injects one bug, and succeeds if it is found. The search is bounded by a number of seeds, not by time.
pub(crate) fn check_one(name: &str) -> bool {
    let began = cpu();
    let caught = bugs::named(name).and_then(|bug| bug.run(TraceLines::Dropped));
    let took = (cpu() - began).as_secs_f64();
    match &caught {
        Some(caught) => println!("{name:<34} {}, seed {}, {took:.1} s", caught.broken.property, caught.seed),
        None => println!("{name:<34} NOT FOUND, in {took:.1} s"),
    }
    caught.is_some()
}

/// The processor time that this program has used so far.
fn cpu() -> Duration {
    let spent = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    // Neither the seconds nor the nanoseconds are negative.
    Duration::new(spent.tv_sec.unsigned_abs(), u32::try_from(spent.tv_nsec).unwrap_or(0))
}
