//! Packs the programs and the libraries, and checks the packages by installing and running them.
//!
//! The packages are defined in `packaging/`, and the checks in `tests/root/packages/`.

use crate::platform::Platform;
use crate::repo::Repo;
use crate::tools::Tool;
use crate::{dist, optimised, programs, release, run, tools};
use anyhow::{Context, ensure};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The libraries for users, and the crates that they depend on.
pub(crate) const CRATES: [&str; 6] =
    ["kunci-types", "kunci-process", "kunci-api", "kunci-tls", "kunci-client", "kunci-fence"];

/// The key name that makes `packaging/seal` generate a temporary key, and delete it afterwards.
pub(crate) const THROWAWAY_KEY: &str = "throwaway";

/// The parts of the checks that need the libraries and the site beside the program's packages.
const PARTS_OF_LIBRARIES: [&str; 3] = ["libraries", "python", "npm"];

const PROGRAMS: [&str; 32] = [
    "/usr/lib/cni/bridge",
    "/usr/lib/podman/aardvark-dns",
    "/usr/lib/podman/netavark",
    "/usr/sbin/adduser",
    "/usr/share/doc/busybox-static",
    "aarch64-linux-gnu-objcopy",
    "catatonit",
    "containerd",
    "curl",
    "etcd",
    "gpg",
    "gpg-agent",
    "gpgv",
    "ip",
    "iptables",
    "jq",
    "lintian",
    "mount",
    "musl-gcc",
    "mvn",
    "node",
    "npm",
    "nsenter",
    "openssl",
    "podman",
    "promtool",
    "qemu-aarch64-static",
    "redis-server",
    "runc",
    "socat",
    "strace",
    "systemd-analyze",
];

/// What the checks of [`check_from_clone`] start.
const CLONE_PROGRAMS: [&str; 14] = [
    "/usr/lib/podman/aardvark-dns",
    "/usr/lib/podman/netavark",
    "/usr/sbin/adduser",
    "dpkg-shlibdeps",
    "gpg",
    "gpg-agent",
    "gpgv",
    "ip",
    "iptables",
    "jq",
    "mount",
    "npm",
    "podman",
    "runc",
];

const ACTIONLINT: Tool =
    Tool { program: "actionlint", package: "actionlint", version: "1.7.12", fallback_crate: None };

const HELM: Tool =
    Tool { program: "helm", package: "kubernetes-helm", version: "4.2.0", fallback_crate: None };

const TOOLS: [Tool; 7] = [
    HELM,
    Tool { program: "kube-apiserver", package: "kubernetes-server", version: "1.34.3", fallback_crate: None },
    Tool { program: "kubectl", package: "kubernetes-client", version: "1.34.3", fallback_crate: None },
    Tool { program: "coredns", package: "coredns", version: "1.8.4", fallback_crate: None },
    Tool { program: "docker-compose", package: "docker-compose", version: "5.5.1", fallback_crate: None },
    Tool { program: "crane", package: "crane", version: "0.21.6", fallback_crate: None },
    // Debian's qemu lacks PR_SET_CHILD_SUBREAPER, which `kunci exec` needs.
    Tool {
        program: "qemu-execve-aarch64",
        package: "qemu-execve-aarch64",
        version: "10.2.2",
        fallback_crate: None,
    },
];

/// Lints the Python scripts and the workflow, and compares the manifests with the chart.
pub(crate) fn lint(repo: &Repo) -> anyhow::Result<()> {
    // actionlint gives it the commands of the workflow.
    programs::provide_all(&["shellcheck"])?;
    let mut command = Command::new(repo.root().join("tests/root/packages/lint"));
    command.env("PATH", path_with(repo, &[ACTIONLINT, HELM])?).stdin(Stdio::null());
    run::shown(command)
}

/// Packs what is in `built`, or else new builds, and runs these parts of the checks, or else all for those packages.
pub(crate) fn run(repo: &Repo, built: Option<&Path>, parts: &[String]) -> anyhow::Result<()> {
    let scripts = Scripts::provide(repo)?;
    let shipped = match built {
        Some(built) => built.canonicalize().with_context(|| format!("find {}", built.display()))?,
        None => dist::build(repo.root(), &repo.target(), &Platform::ALL)?,
    };
    let packed = repo.target().join("packages/packed");
    drop(std::fs::remove_dir_all(&packed));
    run::shown(scripts.command("packaging/pack", &[&shipped, &packed]))?;
    if parts.iter().any(|part| PARTS_OF_LIBRARIES.contains(&part.as_str())) {
        scripts
            .gather(&packed)
            .context("`cargo xtask sdk` and `cargo xtask docs site` build what is gathered")?;
    }
    scripts.seal(&packed, THROWAWAY_KEY)?;
    let mut check = scripts.check(&packed);
    check.args(parts);
    run::shown(check)
        .context("`cargo xtask packages PART` runs one part again; the logs are in target/packages/checks")
}

/// Runs these parts of the checks that need no release, or else all of them.
pub(crate) fn check_from_clone(repo: &Repo, parts: &[String]) -> anyhow::Result<()> {
    ensure!(programs::is_root(), "packages are checked in namespaces of their own: run this as root");
    programs::provide_all(&CLONE_PROGRAMS)?;
    // The checks have no network, and the licence notices come from the sources of the crates.
    run::cargo(repo, &["fetch", "--locked", "--target", "host-tuple"])?;
    let mut check = Command::new(repo.root().join("tests/root/packages/check"));
    check.env("PATH", path_with(repo, &[])?).stdin(Stdio::null());
    check.env("XTASK", std::env::current_exe()?).env("PROGRAM", optimised::kunci(repo)?);
    check.arg("").arg(repo.target().join("packages/checks")).args(parts);
    if parts.is_empty() {
        check.args(["clone", "manual", "address", "signing"]);
    }
    run::shown(check)
}

/// The scripts that pack and check, with all that they need.
pub(crate) struct Scripts<'repo> {
    repo: &'repo Repo,
    path: OsString,
    cross_tools: PathBuf,
    kunci: Option<PathBuf>,
}

impl<'repo> Scripts<'repo> {
    /// Installs what is missing.
    pub(crate) fn provide(repo: &'repo Repo) -> anyhow::Result<Self> {
        ensure!(programs::is_root(), "packages are checked in namespaces of their own: run this as root");
        programs::provide_all(&PROGRAMS)?;
        let path = path_with(repo, &TOOLS)?;
        let cross_tools = dist::cross_tools(repo.root(), &repo.target())?;
        Ok(Self { repo, path, cross_tools, kunci: run::given_kunci()? })
    }

    /// The script at this path from the root, ready to run.
    pub(crate) fn command(&self, script: &str, arguments: &[&Path]) -> Command {
        let mut command = Command::new(self.repo.root().join(script));
        command.env("PATH", &self.path).env("CROSS_TOOLS", &self.cross_tools);
        // Without a program for x86-64 among those that are packed, this one writes the manual pages.
        command.envs(self.kunci.as_ref().map(|kunci| ("PROGRAM", kunci)));
        command.args(arguments).current_dir(self.repo.root()).stdin(Stdio::null());
        command
    }

    /// Copies the libraries and the site, as they were last built, into a directory.
    pub(crate) fn gather(&self, directory: &Path) -> anyhow::Result<()> {
        let mut gather = self.command("packaging/gather", &[&self.repo.target(), directory]);
        gather.arg(env!("CARGO_PKG_VERSION")).args(CRATES);
        run::shown(gather)
    }

    /// Writes and signs the checksums of a directory.
    pub(crate) fn seal(&self, directory: &Path, key: &str) -> anyhow::Result<()> {
        run::shown(self.command("packaging/seal", &[directory, Path::new(key)]))
    }

    /// The command that checks a sealed directory.
    pub(crate) fn check(&self, directory: &Path) -> Command {
        let work = self.repo.target().join("packages/checks");
        let mut check = self.command("tests/root/packages/check", &[directory, &work]);
        check.env("BASELINE", release::BASELINE);
        check
    }
}

/// The `PATH` with the Python tools and these, which are installed first.
fn path_with(repo: &Repo, pinned: &[Tool]) -> anyhow::Result<OsString> {
    let (tests, work) = (repo.root().join("tests/root/packages"), repo.target().join("packages"));
    // The Python directory must be first on the `PATH`, where `tests/root/packages/machine.sh` looks for it.
    let mut directories = vec![tools::python(&tests, &work)?];
    for tool in pinned {
        directories.extend(tool.provide(repo)?.parent().map(Path::to_owned));
    }
    let mut path = run::path_with(directories)?;
    path.push(":/usr/sbin:/sbin");
    Ok(path)
}
