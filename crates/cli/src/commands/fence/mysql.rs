//! `kunci fence mysql`: prints the SQL fence of `kunci_fence::mysql`, or installs and checks it through the database's own client.

mod check;

use super::cluster::ComparedCluster;
use super::script::feed;
use crate::exit::{Exit, Failure};
use crate::output::{Form, Output};
use clap::{Args, Subcommand};
use kunci_fence::mysql::{SQL, VERSION};
use serde::Serialize;
use std::io::ErrorKind;
use std::process::{self, Command};

/// What `--help` says after the options.
const AFTER_HELP: &str = "\
Exit codes:
   0  done; for `check`: nothing is wrong
   1  the database or its client refuses; for `check`: something is wrong
   2  usage: an argument can't be used as given
   3  install only, outcome unknown: the connection was lost; run it again
  69  no server reachable: nothing was changed

The command connects with the program mariadb, or else mysql (Debian: mariadb-client-core). That
program reads its usual option files, such as ~/.my.cnf. Keep the password there, because other
users of the machine can see arguments.";

/// Begins the line that the client prints once the whole script has run.
const DONE: &str = "installed:";

/// `kunci fence mysql`.
#[derive(Debug, Args)]
pub(crate) struct MysqlArgs {
    /// What to do.
    #[command(subcommand)]
    command: MysqlCommand,
}

/// The commands of `kunci fence mysql`.
#[derive(Debug, Subcommand)]
enum MysqlCommand {
    /// Write the SQL of the fence to standard output.
    Print,
    /// Install the fence in a server, or update it; guarded tables stay guarded.
    #[command(after_help = AFTER_HELP)]
    Install(ServerArgs),
    /// Show the version of the fence in a server, the tables that it guards, and what is wrong.
    #[command(after_help = AFTER_HELP)]
    Check(MysqlCheck),
}

/// Which server.
#[derive(Debug, Args)]
struct ServerArgs {
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    /// Options for the client, such as --host=db1 --user=admin.
    #[arg(last = true, value_name = "CLIENT_OPTIONS")]
    options: Vec<String>,
}

/// The options of a check.
#[derive(Debug, Args)]
struct MysqlCheck {
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    cluster: ComparedCluster,
}

impl MysqlArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        match &self.command {
            MysqlCommand::Install(args) | MysqlCommand::Check(MysqlCheck { server: args, .. })
                if args.json =>
            {
                Form::Json
            }
            MysqlCommand::Print | MysqlCommand::Install(_) | MysqlCommand::Check(_) => Form::Human,
        }
    }
}

/// Runs the command.
pub(crate) fn run(args: &MysqlArgs, output: &Output) -> Result<Exit, Failure> {
    match &args.command {
        MysqlCommand::Print => output.line(SQL)?,
        MysqlCommand::Check(args) => return check::run(&args.server.options, &args.cluster, output),
        MysqlCommand::Install(args) => output.answer(&install(&args.options)?, |fenced| {
            format!(
                "version {} of the fence is installed in database kunci (server {})",
                fenced.version, fenced.server
            )
        })?,
    }
    Ok(Exit::Done)
}

/// The versions of a server and of its fence.
#[derive(Debug, Serialize)]
struct FencedServer {
    server: String,
    version: u32,
}

fn install(options: &[String]) -> Result<FencedServer, Failure> {
    let ran = run_client(options, &format!("{SQL}\nSELECT CONCAT('{DONE}', VERSION());\n"))?;
    if !ran.status.success() {
        return Err(failure(String::from_utf8_lossy(&ran.stderr).trim(), Exit::Unknown));
    }
    let printed = String::from_utf8_lossy(&ran.stdout);
    let server = printed.lines().find_map(|line| line.strip_prefix(DONE)).ok_or_else(|| {
        Failure::usage("the client didn't confirm the installation: give it only options for connecting")
    })?;
    Ok(FencedServer { server: server.to_owned(), version: VERSION })
}

fn run_client(options: &[String], script: &str) -> Result<process::Output, Failure> {
    let has_timeout = options.iter().any(|option| option.replace('_', "-").starts_with("--connect-timeout"));
    let run = |program: &str| {
        let mut client = Command::new(program);
        // The user's options come first: the client accepts --defaults-file only there.
        client.args(options).args((!has_timeout).then_some("--connect-timeout=10"));
        client.args(["--batch", "--raw", "--skip-column-names", "--skip-table", "--skip-vertical"]);
        feed(client.args(["--skip-force", "--skip-reconnect"]), script)
    };
    let ran = match run("mariadb") {
        Err(error) if error.kind() == ErrorKind::NotFound => run("mysql"),
        ran => ran,
    };
    ran.map_err(|error| {
        let fix = "install one (Debian: mariadb-client-core), or give what `kunci fence mysql print` writes to another client";
        Failure::new(Exit::Refused, format!("start mariadb or mysql: {error}; {fix}"))
    })
}

/// The failure for what the client printed. Its exit code is 1 for every error of a server or a connection.
fn failure(said: &str, when_cut_off: Exit) -> Failure {
    // MariaDB's client prints the whole failed statement before the error.
    let error = said.rfind("\nERROR ").map_or(said, |at| &said[at + 1..]);
    let number = error.strip_prefix("ERROR ").and_then(|rest| rest.split(' ').next()?.parse::<u16>().ok());
    // These numbers are the client library's own; all others are the server's.
    match number {
        Some(2000..3000) if error.contains(" at line ") => {
            Failure::new(when_cut_off, format!("the connection was lost: {error}; run it again"))
        }
        Some(2000..3000) => Failure::new(
            Exit::Unavailable,
            format!("{error}; name the server after `--`, as in `-- --host=db1`, or in ~/.my.cnf"),
        ),
        Some(_) => Failure::new(Exit::Refused, format!("the database refuses: {error}")),
        None => Failure::new(Exit::Refused, format!("the client failed: {error}")),
    }
}
