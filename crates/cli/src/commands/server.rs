//! `kunci server`: passes the settings to a node, runs it, and returns its exit code.

mod config;
mod flags;

pub(crate) use config::{ConfigArgs, run_config};
pub(crate) use flags::ServerArgs;

use crate::exit::{Exit, Failure};
use crate::serving::ignore_terminal_output_stop;
use kunci_server::config::{ConfigError, Layers, Settings};
use kunci_server::node::{self, NodeEnd, make_files_private};
use kunci_server::stderr;
use kunci_supervision::orphans::Orphans;
use std::time::Duration;

/// How often a node returns its unused memory to the system.
const PURGE_EVERY: Duration = Duration::from_secs(1);
/// How many partly free pages of one size a thread takes back for itself. Without a limit, an idle thread would keep all the pages
/// of a burst, because only a page's owner learns that other threads have emptied it.
const OWN_PAGES_MAX: std::ffi::c_long = 8;

/// What `kunci server --help` says after its options.
const AFTER_HELP: &str = "\
You can give each setting as a flag (--log-format), an environment variable (KUNCI_LOG_FORMAT) or a
key in the settings file (log_format = \"json\"). A flag overrides a variable, and a variable
overrides the file. `kunci config show` shows where each value comes from.

The signal HUP makes a node reload log_level, the limits of the audit log's files, and the TLS
files. The node logs which other changes need a restart.

Exit codes:
   0  stopped by TERM, INT or QUIT, or because its terminal closed
   1  not started: the data directory or the address can't be used
   2  usage: a setting can't be used as given
  70  failed while running: the log says why; start the node again
 128 + signal: ended at once, by a second signal";

/// Runs a node until it is stopped. Its log begins with the `warnings`.
pub(crate) fn run(args: ServerArgs, warnings: Vec<String>) -> Result<Exit, Failure> {
    let read = move || Layers::read(args.given.clone(), args.file.clone(), |name| std::env::var_os(name));
    // An ignored variable may be why the settings don't fit together.
    let refused = |error| warnings.iter().fold(unusable(error), |failure, warning| failure.and(warning));
    let given = read().map_err(refused)?;
    let settings = Settings::check(&given).map_err(refused)?;
    mimalloc::option_set(mimalloc::sys::mi_option_page_max_reclaim, OWN_PAGES_MAX);
    make_files_private();
    ignore_terminal_output_stop();
    stderr::start().map_err(|error| {
        Failure::new(Exit::Refused, format!("start the thread that writes log lines: {error}"))
    })?;
    kunci_supervision::parent::watch_if_asked().map_err(|error| {
        Failure::new(Exit::Refused, format!("start the thread that watches dev-cluster: {error}"))
    })?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(Exit::Refused, format!("start the runtime: {error}")))?;
    runtime.spawn(async { Orphans::of_this_process().bury_all().await });
    runtime.spawn(purge_memory());
    let ended = runtime.block_on(node::run(&settings, given, Box::new(read), warnings));
    // The remaining tasks have nothing left to do, and a second signal mustn't wait for them.
    runtime.shutdown_background();
    match ended {
        NodeEnd::Stopped => Ok(Exit::Done),
        NodeEnd::AtOnce(signal) => Ok(Exit::Signal(signal)),
        NodeEnd::NotStarted => Ok(Exit::Refused),
        NodeEnd::Failed => Ok(Exit::Fatal),
    }
}

/// mimalloc returns freed pages only while it allocates others, so a node that is idle after a burst would keep them.
async fn purge_memory() {
    loop {
        tokio::time::sleep(PURGE_EVERY).await;
        // After a large burst this takes too long for a worker.
        drop(tokio::task::spawn_blocking(|| mimalloc::collect(false)).await);
    }
}

/// The settings from flags, environment and file.
fn layers(args: ServerArgs) -> Result<Layers, Failure> {
    Layers::read(args.given, args.file, |name| std::env::var_os(name)).map_err(unusable)
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` hands over what it has")]
fn unusable(error: ConfigError) -> Failure {
    Failure::usage(error.to_string())
}
