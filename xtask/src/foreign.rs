//! Runs third-party Redis, etcd and ZooKeeper lock clients against kunci. The suites are in `tests/programs/foreign`.

use crate::repo::Repo;
use crate::{optimised, programs, run};
use std::process::{Command, Stdio};

/// With any of these arguments the harness starts no `kunci`.
const WITHOUT_KUNCI: [&str; 5] = ["--originals", "--install-only", "--list", "--help", "-h"];

/// The suites that every run of CI has, and the only programs that they need.
const CI_SUITES: [&str; 2] = ["kazoo-lock", "import-quick"];
const CI_PROGRAMS: [&str; 5] = ["/usr/lib/*/ensurepip", "etcd", "etcdctl", "redis-server", "setpriv"];

const PROGRAMS: [&str; 16] = [
    "/usr/include/google/protobuf/descriptor.proto",
    "/usr/lib/*/ensurepip",
    "/usr/lib/postgresql/*/bin/postgres",
    "/usr/sbin/haproxy",
    "/usr/share/zookeeper/bin/zkCli.sh",
    "etcd",
    "etcdctl",
    "javac",
    "mvn",
    "nc",
    "node",
    "npm",
    "protoc",
    "redis-server",
    "setpriv",
    "tclsh8.6",
];

/// Runs the harness with `arguments`; with none, all suites.
pub(crate) fn run(repo: &Repo, arguments: &[String]) -> anyhow::Result<()> {
    let needed: &[&str] = if arguments == CI_SUITES { &CI_PROGRAMS } else { &PROGRAMS };
    programs::provide_all(needed)?;
    let mut command = python(repo, "tests/programs/foreign/harness/everything.py");
    let starts_kunci = !arguments.iter().any(|argument| WITHOUT_KUNCI.contains(&argument.as_str()));
    if starts_kunci {
        // The suites have locks of 100 ms, which unoptimised nodes on a busy machine would outlast.
        command.env("KUNCI_BIN", optimised::kunci(repo)?);
        if arguments != CI_SUITES {
            command.env("FOREIGN_JUDGE", optimised::build(repo, "kunci-conformance")?);
        }
    }
    command.args(arguments);
    run::shown(command)
}

/// Installs the foreign libraries and servers of the table of holders.
pub(crate) fn install_holders(repo: &Repo) -> anyhow::Result<()> {
    programs::provide_all(&PROGRAMS)?;
    run::shown(python(repo, "tests/root/holders/foreign/install.py"))
}

/// A command for a script that installs its libraries with the suites' harness.
pub(crate) fn python(repo: &Repo, script: &str) -> Command {
    let mut command = Command::new("python3");
    command.arg(repo.root().join(script)).stdin(Stdio::null());
    if std::env::var_os("FOREIGN_DIR").is_none() {
        command.env("FOREIGN_DIR", repo.target().join("foreign"));
    }
    command
}
