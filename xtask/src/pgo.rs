//! Records and provides the profile for profile-guided optimisation (PGO) of the shipped program for x86-64.
//!
//! No two recordings are equal. So the profile is committed, and each commit still builds one exact program.

use crate::repo::Repo;
use crate::tools::Tool;
use crate::{dist, programs, run, tools};
use anyhow::{Context, ensure};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

const DIRECTORY: &str = "packaging/pgo";
pub(crate) const PROFILE: &str = "packaging/pgo/kunci.profdata.gz";
/// The hashes that the files of [`NAMING`] had when the profile was recorded.
const RECORDED_FOR: &str = "packaging/pgo/recorded-for.txt";
/// A profile knows functions by their symbols, which depend on the versions and settings in these files.
const NAMING: [&str; 3] = ["Cargo.lock", "Cargo.toml", "rust-toolchain.toml"];

/// Its major version has to be that of the LLVM in `rustc -vV`.
const PROFDATA: Tool =
    Tool { program: "llvm-profdata", package: "llvm-tools", version: "22.1.2", fallback_crate: None };

/// Runs the training loads on an instrumented program, which is built unless it is given, and replaces the profile.
pub(crate) fn record(repo: &Repo, instrumented: Option<&Path>) -> anyhow::Result<()> {
    let work = repo.target().join("pgo");
    programs::provide_all(&["etcdctl"])?;
    let (profdata, python) = (PROFDATA.provide(repo)?, tools::python(&repo.root().join(DIRECTORY), &work)?);
    let kunci = match instrumented {
        Some(given) => std::path::absolute(given)?,
        None => dist::build_instrumented(repo.root(), &work)?,
    };

    let (counts, merged) = (work.join("counts"), work.join("merged.profdata"));
    drop(fs::remove_dir_all(&counts));
    let mut train = Command::new(python.join("python"));
    train.arg(repo.root().join(DIRECTORY).join("train.py")).arg(&kunci).current_dir(&work);
    // The nodes and their clients take no settings from the caller's variables.
    train.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    train.env("LLVM_PROFILE_FILE", counts.join("%p.profraw"));
    run::shown(train)?;
    ensure!(counts.is_dir(), "{} wrote no counts: expected an instrumented program", kunci.display());

    let mut merge = Command::new(profdata);
    // A sparse profile omits the functions that never ran. Otherwise they would be optimised for size.
    merge.args(["merge", "--sparse", "--output"]).args([&merged, &counts]);
    run::shown(merge)?;
    gzip("--best", &merged, &repo.root().join(PROFILE))?;
    fs::write(repo.root().join(RECORDED_FOR), naming_hashes(repo.root())?).context("write the hashes")?;
    println!("pgo: wrote {PROFILE} and {RECORDED_FOR}; commit both");
    Ok(())
}

/// The committed profile as the compiler reads it. Its name follows from its content, so only another profile causes a rebuild.
pub(crate) fn unpacked(source: &Path, target: &Path) -> anyhow::Result<PathBuf> {
    let (directory, hash) = (target.join("pgo"), run::line_in(source, &["git", "hash-object", PROFILE])?);
    let profile = directory.join(format!("{hash}.profdata"));
    if !profile.exists() {
        fs::create_dir_all(&directory).with_context(|| format!("make {}", directory.display()))?;
        gzip("--decompress", &source.join(PROFILE), &profile)?;
    }
    Ok(profile)
}

/// Fails if the profile may no longer know the program's functions. The program is then correct, but slower.
pub(crate) fn require_current(source: &Path) -> anyhow::Result<()> {
    let recorded =
        fs::read_to_string(source.join(RECORDED_FOR)).with_context(|| format!("read {RECORDED_FOR}"))?;
    ensure!(
        recorded == naming_hashes(source)?,
        "{PROFILE} is older than one of {}, so the program may be slower: run `cargo xtask pgo`, and commit",
        NAMING.join(", ")
    );
    Ok(())
}

fn naming_hashes(source: &Path) -> anyhow::Result<String> {
    let line = |file| Ok(format!("{} {file}\n", run::line_in(source, &["git", "hash-object", file])?));
    NAMING.into_iter().map(line).collect()
}

/// Writes the whole result, or nothing.
fn gzip(flag: &str, from: &Path, to: &Path) -> anyhow::Result<()> {
    let partial = to.with_extension("partial");
    let mut command = Command::new("gzip");
    command.args([flag, "--no-name", "--stdout"]).arg(from);
    command.stdout(File::create(&partial).with_context(|| format!("make {}", partial.display()))?);
    run::shown(command)?;
    fs::rename(&partial, to).with_context(|| format!("write {}", to.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source() -> tempfile::TempDir {
        let source = tempfile::tempdir().unwrap();
        fs::create_dir_all(source.path().join(DIRECTORY)).unwrap();
        NAMING.iter().for_each(|file| fs::write(source.path().join(file), file).unwrap());
        source
    }

    #[test]
    fn another_version_or_compiler_outdates_the_profile() {
        let source = source();
        for file in ["Cargo.lock", "Cargo.toml", "rust-toolchain.toml"] {
            fs::write(source.path().join(RECORDED_FOR), naming_hashes(source.path()).unwrap()).unwrap();
            require_current(source.path()).unwrap();

            fs::write(source.path().join(file), "changed").unwrap();

            assert!(require_current(source.path()).unwrap_err().to_string().contains("cargo xtask pgo"));
        }
    }

    #[test]
    fn a_new_profile_is_unpacked_although_an_earlier_one_is_there() {
        let source = source();
        let root = source.path();
        for content in NAMING {
            gzip("--best", &root.join(content), &root.join(PROFILE)).unwrap();

            assert_eq!(fs::read_to_string(unpacked(root, root).unwrap()).unwrap(), content);
        }
    }

    #[test]
    fn a_damaged_profile_fails_every_build() {
        let source = source();
        fs::write(source.path().join(PROFILE), "damaged").unwrap();

        for _ in 0..2 {
            unpacked(source.path(), source.path()).unwrap_err();
        }
    }
}
