//! Prepares a release, and builds, checks and signs all its files in one directory. It publishes nothing.

use crate::packages::{Scripts, THROWAWAY_KEY};
use crate::passed::Passed;
use crate::platform::Platform;
use crate::repo::Repo;
use crate::{ci, dist, pgo, programs, run, sdk, site, soak, tags};
use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};

/// The last release: its programs and data keep working.
pub(crate) const BASELINE: &str = "6f1c723b1bb3c305ae9e11b8b026bdfab3a6d7b1";

/// The libraries for users, and the crates that they depend on.
pub(crate) const CRATES: [&str; 6] =
    ["kunci-types", "kunci-process", "kunci-api", "kunci-tls", "kunci-client", "kunci-fence"];

/// The platforms whose program a release builds in two places, to see that the bytes are equal.
const BUILT_TWICE: [Platform; 1] = [Platform::LinuxX86];

/// What the program is built from, as git takes it.
const SOURCES: [&str; 11] = [
    "Cargo.lock",
    "Cargo.toml",
    "rust-toolchain.toml",
    ".cargo",
    "docs/openapi.json",
    "packaging/cross",
    pgo::PROFILE,
    "ui/dist",
    "crates",
    ":(exclude,glob)crates/*/tests/**",
    ":!*.md",
];

/// How a release is made.
#[derive(clap::Args)]
pub(crate) struct ReleaseArgs {
    /// The gpg key to sign with.
    #[arg(long, value_name = "KEY", required_unless_present_any = ["rehearse", "tag"])]
    key: Option<String>,
    /// Sign with a temporary key, accept a changelog that calls the version unreleased, and require neither `ci --full` nor
    /// `soak`.
    #[arg(long, conflicts_with = "key")]
    rehearse: bool,
    /// Take this tag of `cargo xtask tag` as the record that `ci --full` and `soak` have passed. Without --key, sign with a
    /// temporary key, which `cargo xtask sign` replaces.
    #[arg(long, value_name = "TAG", conflicts_with = "rehearse")]
    tag: Option<String>,
    /// Take two results of `cargo xtask dist`, such as those of two machines, and build no program. The first has all
    /// platforms.
    #[arg(long, num_args = 2, value_name = "DIRECTORY")]
    built: Vec<PathBuf>,
}

/// Makes `target/releases/VERSION`, which exists only once every check has passed.
pub(crate) fn run(repo: &Repo, args: &ReleaseArgs) -> anyhow::Result<()> {
    let version = env!("CARGO_PKG_VERSION");
    let changes = run::uncommitted_changes(repo.root())?;
    ensure!(
        changes.is_empty(),
        "a release is made from a commit, and these files differ from it:\n{changes}"
    );
    if let Some(tag) = &args.tag {
        Passed::of(repo).require_no_failure()?;
        tags::require(repo.root(), version, tag)?;
    } else if !args.rehearse {
        require_ready(repo, version)?;
    }
    let scripts = Scripts::provide(repo)?;
    let work = repo.target().join("releases");
    let (unchecked, again, done) = (work.join("unchecked"), work.join("again"), work.join(version));
    for directory in [&unchecked, &again, &done] {
        drop(fs::remove_dir_all(directory));
    }

    println!("==> the programs");
    let [first, second] = match &args.built[..] {
        [first, second] => [take(repo, first, &Platform::ALL)?, take(repo, second, &BUILT_TWICE)?],
        _ => [
            dist::build(repo.root(), &repo.target(), &Platform::ALL)?,
            build_again(repo, &work.join("second"))?,
        ],
    };
    ensure!(first != second, "both builds are {}: expected two directories", first.display());
    for platform in BUILT_TWICE {
        compare(repo, &dist::program(&first, platform), &dist::program(&second, platform))
            .context("the build isn't reproducible")?;
    }

    println!("==> the packages, twice");
    run::shown(scripts.command("packaging/pack", &[&first, &unchecked]))?;
    run::shown(scripts.command("packaging/pack", &[&first, &again]))?;
    compare(repo, &unchecked, &again).context("the packages aren't reproducible")?;
    fs::remove_dir_all(&again).context("remove the second set of packages")?;

    println!("==> the libraries and the site");
    // Each crate is built from its packed form, against the packed forms of the others.
    let packages = CRATES.iter().flat_map(|name| ["--package", name]);
    run::cargo(repo, &["package", "--locked"].into_iter().chain(packages).collect::<Vec<_>>())?;
    let kunci = dist::program(&first, Platform::LinuxX86);
    sdk::check_against(repo, &kunci, &[])?;
    site::run_with(repo, &kunci)?;
    scripts.gather(&unchecked)?;

    println!("==> the signatures and the checks");
    scripts.seal(&unchecked, args.key.as_deref().unwrap_or(THROWAWAY_KEY))?;
    let mut check = scripts.check(&unchecked);
    check.env("FOR_RELEASE", "1");
    run::shown(check)?;
    fs::rename(&unchecked, &done).with_context(|| format!("make {}", done.display()))?;
    println!("==> {} has the release; nothing was sent", done.display());
    Ok(())
}

/// Writes the public address into every file that names it.
pub(crate) fn set_address(repo: &Repo, url: &str) -> anyhow::Result<()> {
    programs::require_python()?;
    let mut command = run::python_command(repo, "packaging/address.py");
    command.arg(url);
    run::shown(command)
}

/// Tags a commit that may be released.
pub(crate) fn tag(repo: &Repo) -> anyhow::Result<()> {
    let version = env!("CARGO_PKG_VERSION");
    require_ready(repo, version)?;
    let names = tags::create(repo.root(), version)?.join(" ");
    println!("the commit is tagged; this starts the release:\ngit push --atomic origin HEAD {names}");
    Ok(())
}

/// Replaces the signatures of a finished release with those of the key in `RELEASE_KEY`.
pub(crate) fn sign(repo: &Repo) -> anyhow::Result<()> {
    let done = repo.target().join("releases").join(env!("CARGO_PKG_VERSION"));
    ensure!(done.is_dir(), "found no release in {}: run `cargo xtask release` first", done.display());
    let mut seal = std::process::Command::new(repo.root().join("packaging/seal"));
    seal.arg(done).arg("environment");
    run::shown(seal)
}

/// Fails unless the changelog dates this version, and the long checks have passed here for the commit's content.
fn require_ready(repo: &Repo, version: &str) -> anyhow::Result<()> {
    Passed::of(repo).require_no_failure()?;
    let changelog = fs::read_to_string(repo.root().join("CHANGELOG.md")).context("read CHANGELOG.md")?;
    ensure!(is_released(&changelog, version), "CHANGELOG.md needs the heading `## {version} (DATE)`");
    pgo::require_current(repo.root())?;
    ci::require_full(repo)?;
    soak::require(repo)
}

/// Builds the commit in a separate checkout. The checkout is kept, so the next release compiles only what has changed.
fn build_again(repo: &Repo, checkout: &Path) -> anyhow::Result<PathBuf> {
    run::check_out(repo, "HEAD", checkout)?;
    dist::build(checkout, &checkout.join("target"), &BUILT_TWICE)
}

/// A build from elsewhere, if it has these platforms, and their sources are those of this commit.
fn take(repo: &Repo, directory: &Path, platforms: &[Platform]) -> anyhow::Result<PathBuf> {
    for built in platforms.iter().map(|platform| directory.join(platform.name())) {
        let file = built.join(dist::COMMIT_FILE);
        let commit = fs::read_to_string(&file).with_context(|| format!("read {}", file.display()))?;
        let commit = commit.trim();
        ensure!(!commit.contains(' '), "{} was built from {commit}", built.display());
        let changed = git(repo, &[&["diff", "--name-only", commit, "HEAD", "--"], &SOURCES[..]].concat())?;
        ensure!(changed.is_empty(), "{} was built from {commit}; changed since:\n{changed}", built.display());
    }
    directory.canonicalize().with_context(|| format!("find {}", directory.display()))
}

fn compare(repo: &Repo, one: &Path, other: &Path) -> anyhow::Result<()> {
    let mut diff = std::process::Command::new("diff");
    diff.args(["--recursive", "--brief"]).args([one, other]).current_dir(repo.root());
    run::shown(diff)
}

fn git(repo: &Repo, arguments: &[&str]) -> anyhow::Result<String> {
    run::line_in(repo.root(), &[&["git"], arguments].concat())
}

/// Whether the changelog's first section is this version's, with a date.
fn is_released(changelog: &str, version: &str) -> bool {
    let heading = changelog.lines().find_map(|line| line.strip_prefix("## "));
    let date = heading.and_then(|heading| heading.strip_prefix(version)?.strip_prefix(" ("));
    date.is_some_and(|date| date.starts_with(|first: char| first.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_release_needs_its_dated_section_first_in_the_changelog() {
        assert!(is_released("# Changelog\n\n## 0.2.0 (2027-01-31)\n\n## 0.1.0 (2026-12-26)\n", "0.2.0"));
        assert!(!is_released("## 0.2.0 (not released)\n\n## 0.1.0 (2026-12-26)\n", "0.2.0"));
        assert!(!is_released("## 0.2.0 (not released)\n\n## 0.1.0 (2026-12-26)\n", "0.1.0"));
    }

    /// `cargo package` would find this too, but only at a release.
    #[test]
    fn the_crates_that_go_out_may_be_published_and_need_no_other() {
        let repo = Repo::find().unwrap();
        let mut cargo = run::cargo_command(&repo);
        cargo.args(["metadata", "--no-deps", "--locked", "--offline", "--format-version", "1"]);
        let metadata: serde_json::Value = serde_json::from_str(&run::captured(cargo).unwrap()).unwrap();
        let all = metadata["packages"].as_array().unwrap();
        let published: Vec<_> = all.iter().filter(|package| package["publish"].is_null()).collect();

        let names: BTreeSet<_> = published.iter().map(|package| package["name"].as_str().unwrap()).collect();
        assert_eq!(names, BTreeSet::from(CRATES));
        let dependencies = published.iter().flat_map(|package| package["dependencies"].as_array().unwrap());
        for ours in dependencies.filter(|one| one["path"].is_string() && one["kind"] != "dev") {
            assert!(names.contains(ours["name"].as_str().unwrap()) && ours["req"] != "*", "{ours}");
        }
    }
}
