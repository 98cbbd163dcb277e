//! Prepares a release, and builds, checks and signs all its files in one directory. It publishes nothing.

use crate::docs::site;
use crate::packages::{CRATES, Scripts, THROWAWAY_KEY};
use crate::platform::Platform;
use crate::repo::Repo;
use crate::{dist, profile, programs, run, sdk};
use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};

/// The last release, from which the tests upgrade real nodes.
pub(crate) const BASELINE: &str = "3cd4e96cee213fcea826a1a39230e01702c13fe9";

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Go finds the versions of a module by tags that begin with the module's directory.
const TAG_PREFIXES: [&str; 3] = ["", "sdk/go/", "sdk/go/kubernetes/"];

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
    profile::PROFILE,
    "ui/dist",
    "crates",
    ":(exclude,glob)crates/*/tests/**",
    ":!*.md",
];

/// How a release is made.
#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct ReleaseArgs {
    #[command(subcommand)]
    preparation: Option<Preparation>,
    /// The gpg key to sign with.
    #[arg(long, value_name = "KEY", required_unless_present_any = ["rehearse", "tag"])]
    key: Option<String>,
    /// Sign with a temporary key, and accept an outdated profile and a changelog that calls the version unreleased.
    #[arg(long, conflicts_with = "key")]
    rehearse: bool,
    /// The tag that is being released, which must name the version. Without --key, sign with a temporary key, whose signatures
    /// `packaging/seal` can replace.
    #[arg(long, value_name = "TAG", conflicts_with = "rehearse")]
    tag: Option<String>,
    /// Take two results of `cargo xtask dist`, such as those of two machines, and build no program. The first has all
    /// platforms.
    #[arg(long, num_args = 2, value_name = "DIRECTORY")]
    built: Vec<PathBuf>,
}

/// What is done before a release.
#[derive(clap::Subcommand)]
enum Preparation {
    /// Set the project's public address in Cargo.toml, in the other manifests and in the paths of the Go modules.
    Address {
        /// The address of the repository on the web.
        url: String,
    },
    /// Tag the commit as a release. Run `cargo xtask ci --full` first. Nothing is pushed.
    Tag,
}

pub(crate) fn run(repo: &Repo, args: &ReleaseArgs) -> anyhow::Result<()> {
    match &args.preparation {
        Some(Preparation::Address { url }) => set_address(repo, url),
        Some(Preparation::Tag) => tag(repo),
        None => make(repo, args),
    }
}

/// Makes `target/releases/VERSION`, which exists only once every check has passed.
fn make(repo: &Repo, args: &ReleaseArgs) -> anyhow::Result<()> {
    require_committed(repo)?;
    if let Some(tag) = &args.tag {
        ensure!(
            *tag == format!("v{VERSION}"),
            "the tag is {tag}, expected v{VERSION}, the version in Cargo.toml"
        );
    }
    if !args.rehearse {
        require_ready(repo)?;
    }
    let scripts = Scripts::provide(repo)?;
    let work = repo.target().join("releases");
    let (unchecked, again, done) = (work.join("unchecked"), work.join("again"), work.join(VERSION));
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
    sdk::check_against(repo, &kunci)?;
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
fn set_address(repo: &Repo, url: &str) -> anyhow::Result<()> {
    programs::require_python()?;
    let mut command = run::python_command(repo, "packaging/address.py");
    command.arg(url);
    run::shown(command)
}

/// Tags a commit that may be released.
fn tag(repo: &Repo) -> anyhow::Result<()> {
    require_committed(repo)?;
    require_ready(repo)?;
    let names = create_tags(repo.root(), VERSION)?.join(" ");
    println!("the commit is tagged; this starts the release:\ngit push --atomic origin HEAD {names}");
    Ok(())
}

/// Tags the checkout's commit, and returns the names of the tags. Makes none if one of them exists.
fn create_tags(checkout: &Path, version: &str) -> anyhow::Result<[String; 3]> {
    let tags = TAG_PREFIXES.map(|prefix| format!("{prefix}v{version}"));
    for tag in &tags {
        ensure!(
            run::line_in(checkout, &["git", "tag", "--list", tag])?.is_empty(),
            "the tag {tag} exists: raise the version, or delete the tag if it was never pushed"
        );
    }
    for tag in &tags {
        run::line_in(
            checkout,
            &["git", "tag", "--annotate", "--message", &format!("Release {version}"), tag],
        )?;
    }
    Ok(tags)
}

fn require_committed(repo: &Repo) -> anyhow::Result<()> {
    let changes = run::uncommitted_changes(repo.root())?;
    ensure!(
        changes.is_empty(),
        "a release is made from a commit, and these files differ from it:\n{changes}"
    );
    Ok(())
}

/// Fails unless the changelog dates this version, and the profile is current.
fn require_ready(repo: &Repo) -> anyhow::Result<()> {
    let changelog = fs::read_to_string(repo.root().join("CHANGELOG.md")).context("read CHANGELOG.md")?;
    ensure!(is_released(&changelog, VERSION), "CHANGELOG.md needs the heading `## {VERSION} (DATE)`");
    profile::require_current(repo.root())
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
    use crate::run::tests::{checkout, git};
    use std::collections::BTreeSet;

    #[test]
    fn a_release_gets_all_of_its_tags_or_none() {
        let directory = checkout();
        git(directory.path(), "tag sdk/go/v1.0.0");

        create_tags(directory.path(), "1.0.0").unwrap_err();
        create_tags(directory.path(), "1.2.3").unwrap();

        let tags = git(directory.path(), "tag --sort=refname");
        assert_eq!(tags, "sdk/go/kubernetes/v1.2.3\nsdk/go/v1.0.0\nsdk/go/v1.2.3\nv1.2.3");
    }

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
