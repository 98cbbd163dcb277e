//! Builds `kunci` as it is shipped: static, the same bytes wherever it is built, and with its symbols in a file beside it.

use crate::repo::Repo;
use crate::{programs, run};
use anyhow::{Context, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// With musl the program needs nothing of the machine but its kernel.
const TARGET: &str = "x86_64-unknown-linux-musl";

/// The file beside a build that names the commit it was built from.
pub(crate) const COMMIT_FILE: &str = "commit";

/// Builds the release and puts `kunci` and `kunci.debug` into `target/shipped`.
pub(crate) fn run(repo: &Repo) -> anyhow::Result<()> {
    let directory = build(repo.root(), &repo.target())?;
    for name in ["kunci", "kunci.debug"] {
        let mib = fs::metadata(directory.join(name)).context("look at what was made")?.len() >> 20;
        println!("{}: {mib} MiB", directory.join(name).display());
    }
    Ok(())
}

/// Builds the checkout in `source`, and returns the directory below `target` that has the result.
pub(crate) fn build(source: &Path, target: &Path) -> anyhow::Result<PathBuf> {
    programs::provide_all(&["c++", "musl-gcc", "make"])?;
    let ask = |words: &[&str]| run::line_in(source, words);
    let libraries = ask(&["rustc", "--print", "target-libdir", "--target", TARGET])?;
    ensure!(Path::new(&libraries).exists(), "Rust lacks a target: run `rustup target add {TARGET}`");

    let renamed = renamed_directories(source, target)?;
    let maps = || renamed.iter().map(|(directory, name)| format!("{}={name}", directory.display()));
    let mut for_rust: Vec<_> = maps().map(|map| format!("--remap-path-prefix={map}")).collect();
    for_rust.push(format!("-Lnative={}", cxx_library(source, target)?.display()));
    // Both flags are needed: GCC 12 passes only `-fdebug-prefix-map` on to the assembler.
    let for_c: Vec<_> =
        maps().map(|map| format!("-ffile-prefix-map={map} -fdebug-prefix-map={map}")).collect();
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--profile", "dist", "--locked", "--target", TARGET, "--package", "kunci-cli"]);
    cargo.env("CARGO_ENCODED_RUSTFLAGS", for_rust.join("\x1f")).env("CFLAGS", for_c.join(" "));
    cargo.env(format!("CXX_{TARGET}"), "c++").env("CXXFLAGS", for_c.join(" "));
    cargo.env("SOURCE_DATE_EPOCH", ask(&["git", "log", "-1", "--format=%ct"])?).env("CARGO_INCREMENTAL", "0");
    cargo.env("CARGO_TARGET_DIR", target).current_dir(source);
    run::shown(cargo)?;

    let directory = target.join("shipped");
    split(&target.join(TARGET).join("dist/kunci"), &directory)?;
    let changes = if ask(&["git", "status", "--porcelain"])?.is_empty() { "" } else { " with changes" };
    let commit = ask(&["git", "rev-parse", "HEAD"])?;
    fs::write(directory.join(COMMIT_FILE), format!("{commit}{changes}\n")).context("note the commit")?;
    Ok(directory)
}

/// Makes the C++ library that Luau needs, and returns its directory. Debian has none for musl, but the parts of its own that Luau
/// uses need only one symbol that musl lacks.
fn cxx_library(source: &Path, target: &Path) -> anyhow::Result<PathBuf> {
    let directory = target.join("cxx-library");
    fs::create_dir_all(&directory).with_context(|| format!("make {}", directory.display()))?;
    let library = run::line_in(source, &["c++", "-print-file-name=libstdc++.a"])?;
    fs::copy(&library, directory.join("libstdc++.a")).with_context(|| format!("copy {library}"))?;
    fs::write(directory.join("glibc.c"), "char __libc_single_threaded = 0;\n").context("write glibc.c")?;
    run::line_in(&directory, &["musl-gcc", "-c", "-fPIC", "glibc.c"])?;
    run::line_in(&directory, &["ar", "rsD", "libstdc++.a", "glibc.o"])?;
    Ok(directory)
}

/// The directories of this machine that compilers would write into the program, each with the name that they write instead. Of
/// two that match a path, the later one counts.
fn renamed_directories(source: &Path, target: &Path) -> anyhow::Result<[(PathBuf, String); 4]> {
    let home = || std::env::home_dir().map(|home| home.join(".cargo"));
    let cargo =
        std::env::var_os("CARGO_HOME").map(PathBuf::from).or_else(home).context("find cargo's directory")?;
    let sysroot = PathBuf::from(run::line_in(source, &["rustc", "--print", "sysroot"])?);
    let compiler = run::line_in(source, &["rustc", "-vV"])?;
    let commit = compiler.lines().find_map(|line| line.strip_prefix("commit-hash: "));
    Ok([
        (source.to_owned(), "/kunci".to_owned()),
        (target.to_owned(), "/target".to_owned()),
        (cargo, "/cargo".to_owned()),
        // The name that the standard library has where its sources aren't installed.
        (
            sysroot.join("lib/rustlib/src/rust"),
            format!("/rustc/{}", commit.context("rustc names no commit")?),
        ),
    ])
}

/// Writes a program without its symbols into `directory`, and those into `NAME.debug` beside it. Debuggers, and the program itself
/// when it panics, find them there by the link that the program keeps.
pub(crate) fn split(program: &Path, directory: &Path) -> anyhow::Result<[PathBuf; 2]> {
    let name = program.file_name().context("a program has a name")?;
    fs::create_dir_all(directory).with_context(|| format!("make {}", directory.display()))?;
    let (stripped, symbols) = (directory.join(name), directory.join(name).with_extension("debug"));
    objcopy(&["--only-keep-debug".as_ref(), program.as_os_str(), symbols.as_os_str()], directory)?;
    let link = format!("--add-gnu-debuglink={}", symbols.display());
    objcopy(&["--strip-all".as_ref(), link.as_ref(), program.as_os_str(), stripped.as_os_str()], directory)?;
    Ok([stripped, symbols])
}

/// Writes a program without its symbols to `directory/kunci`, and keeps them nowhere.
pub(crate) fn strip(program: &Path, directory: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(directory).with_context(|| format!("make {}", directory.display()))?;
    objcopy(&["--strip-all".as_ref(), program.as_os_str(), "kunci".as_ref()], directory)
}

fn objcopy(arguments: &[&std::ffi::OsStr], directory: &Path) -> anyhow::Result<()> {
    programs::provide_all(&["objcopy"])?;
    let mut command = Command::new("objcopy");
    command.args(arguments).current_dir(directory);
    run::shown(command)
}
