//! Finds the repository, and reads its text files.

use anyhow::{Context, bail};
use std::fs;
use std::path::{Path, PathBuf};

/// Directories that hold nothing of ours.
const SKIPPED_DIRECTORIES: [&str; 4] = [".git", "kunci-data", "node_modules", "target"];

/// The repository this tool was built in.
pub(crate) struct Repo {
    root: PathBuf,
}

pub(crate) struct TextFile {
    /// Its path from the root, with `/` between directories.
    pub(crate) path: String,
    pub(crate) text: String,
}

impl Repo {
    /// Finds the root: two directories above this crate.
    pub(crate) fn find() -> anyhow::Result<Self> {
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        // Cargo names the crate that it was asked to run. With a shared target directory, it may start another checkout's build.
        if let Some(asked) = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from)
            && asked.ends_with("xtask")
            && asked != here
        {
            bail!(
                "this program was built for {}, expected {}: give each checkout its own target directory, and run \
                 `cargo clean --package xtask`",
                here.display(),
                asked.display()
            );
        }
        match here.ancestors().nth(1) {
            Some(root) if root.join("Cargo.lock").is_file() => Ok(Self { root: root.to_owned() }),
            _ => bail!(
                "no Cargo.lock two directories above {}: run this through `cargo xtask`",
                here.display()
            ),
        }
    }

    /// The root directory.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Where cargo builds, following `CARGO_TARGET_DIR`.
    pub(crate) fn target(&self) -> PathBuf {
        match std::env::var_os("CARGO_TARGET_DIR") {
            Some(directory) => self.root.join(directory),
            None => self.root.join("target"),
        }
    }

    /// This program, as `cargo xtask` has built it.
    pub(crate) fn xtask(&self) -> PathBuf {
        self.target().join("debug/xtask")
    }

    /// Every UTF-8 file, sorted by path.
    pub(crate) fn text_files(&self) -> anyhow::Result<Vec<TextFile>> {
        let mut files = Vec::new();
        let mut directories = vec![self.root.clone()];
        while let Some(directory) = directories.pop() {
            self.read_directory(&directory, &mut directories, &mut files)
                .with_context(|| format!("read directory {}", directory.display()))?;
        }
        files.sort_by(|left, right| left.path.cmp(&right.path));
        Ok(files)
    }

    fn read_directory(
        &self,
        directory: &Path,
        directories: &mut Vec<PathBuf>,
        files: &mut Vec<TextFile>,
    ) -> anyhow::Result<()> {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let (kind, path) = (entry.file_type()?, entry.path());
            if kind.is_dir() && !SKIPPED_DIRECTORIES.iter().any(|skipped| entry.file_name() == *skipped) {
                directories.push(path);
            } else if kind.is_file() && entry.file_name() != ".git" {
                let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
                let relative = path.strip_prefix(&self.root)?.to_string_lossy().replace('\\', "/");
                files.extend(String::from_utf8(bytes).ok().map(|text| TextFile { path: relative, text }));
            }
        }
        Ok(())
    }
}
