//! `kunci fence proxy`: reads the settings file, sets up logging and signals, and runs `kunci_fence::proxy`.

use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::serving::{ignore_terminal_output_stop, next_stop};
use clap::Args;
use kunci_fence::proxy::{LogFormat, Proxy, ProxyEnd, ProxySettings, StartError};
use kunci_server::node::raise_open_files_max;
use kunci_server::signals::Signals;
use kunci_server::stderr::{self, Stderr};
use kunci_supervision::orphans::Orphans;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const AFTER_HELP: &str = "\
A minimal settings file:

  listen = \"127.0.0.1:7480\"
  upstream = \"http://127.0.0.1:8080\"
  gate = \"./kunci-gate\"

`upstream` is the service to protect. `gate` is the directory where the proxy stores the largest
token of each resource; give an absolute path unless you start the proxy beside this file.
Every request except GET, HEAD, OPTIONS and TRACE needs the headers
X-Kunci-Resource and X-Kunci-Token. RUST_LOG sets the log level. See docs/fence-proxy.md.

Exit codes:
   0  stopped by TERM, INT or QUIT, or because its terminal closed
   1  not started: the gate or an address can't be used
   2  usage: a setting can't be used as given
 128 + signal: ended at once, by a second signal";

/// How long the proxy waits at its end until its last log lines are written.
const READ_WITHIN: Duration = Duration::from_millis(500);

/// `kunci fence proxy`.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ProxyArgs {
    /// The settings: a TOML file.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
}

/// Runs the proxy until a signal stops it.
pub(crate) fn run(args: &ProxyArgs, output: &Output) -> Result<Exit, Failure> {
    let settings = ProxySettings::read(&args.config).map_err(|error| Failure::usage(error.to_string()))?;
    begin_log(settings.log_format())?;
    raise_open_files_max();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(Exit::Refused, format!("start the runtime: {error}")))?;
    runtime.spawn(async { Orphans::of_this_process().bury_all().await });
    let exit = runtime.block_on(until_signalled(settings, output));
    // After a second signal the process ends without waiting for requests.
    runtime.shutdown_background();
    stderr::finish(READ_WITHIN);
    exit
}

async fn until_signalled(settings: ProxySettings, output: &Output) -> Result<Exit, Failure> {
    let mut signals = Signals::catch().map_err(|error| Failure::usage(format!("catch signals: {error}")))?;
    let proxy = Proxy::start(settings).await.map_err(|error| not_started(&error))?;
    let address = proxy.address().map_err(|error| Failure::new(Exit::Refused, error.to_string()))?;
    let metrics = proxy.admin_address().map(|address| format!(", metrics at http://{address}/metrics"));
    output.message(&format!("serving at http://{address}{}", metrics.unwrap_or_default()));
    let stop = CancellationToken::new();
    let mut serving = std::pin::pin!(proxy.run(stop.clone().cancelled_owned()));
    tokio::select! {
        biased;
        _ = next_stop(&mut signals, output) => {}
        _ = &mut serving => return Ok(Exit::Done),
    }
    stop.cancel();
    output.message("stopping: requests that are on the way are waited for; once more ends it at once");
    tokio::select! {
        biased;
        signal = next_stop(&mut signals, output) => Ok(Exit::Signal(signal)),
        ended = serving => {
            if ended == ProxyEnd::Unfinished {
                output.message("stopped; a request may still have an effect: the next start waits for the settle time");
            }
            Ok(Exit::Done)
        }
    }
}

fn not_started(error: &StartError) -> Failure {
    match error {
        StartError::Report(_) => Failure::usage(error.to_string()),
        _ => Failure::new(Exit::Refused, error.to_string()),
    }
}

/// Starts logging to standard error. A slow reader of the log doesn't block any request.
fn begin_log(format: LogFormat) -> Result<(), Failure> {
    ignore_terminal_output_stop();
    stderr::start().map_err(|error| {
        Failure::new(Exit::Refused, format!("start the thread that writes log lines: {error}"))
    })?;
    // By default the panicking thread would write to standard error itself, and could block.
    std::panic::set_hook(Box::new(|panic| tracing::error!("the proxy has a bug: {panic}")));
    let levels = std::env::var("RUST_LOG").unwrap_or_default();
    let filter = tracing_subscriber::EnvFilter::try_new(if levels.is_empty() { "info" } else { &levels });
    let filter = filter.unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("info"));
    let lines = tracing_subscriber::fmt().with_env_filter(filter).with_writer(Stderr);
    let lines = lines.with_ansi(std::io::stderr().is_terminal());
    // An error means that the log has begun already.
    let _ = match format {
        LogFormat::Text => lines.with_target(false).try_init(),
        LogFormat::Json => lines.json().flatten_event(true).try_init(),
    };
    Ok(())
}
