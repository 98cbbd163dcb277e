//! One run of one test: its seed, its directory, and what is kept when it fails.
//!
//! Only one test runs at a time, because the tests measure times. A failing run keeps its history, its nodes' logs and the
//! command to repeat it.

use crate::testbed::{leftovers, programs};
use kunci_oracle::History;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The seed unless `KUNCI_FAULTS_SEED` gives another.
const DEFAULT_SEED: u64 = 1;

static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// A run. When it is dropped by a panic, its evidence is kept.
pub(crate) struct Run {
    name: &'static str,
    seed: u64,
    directory: PathBuf,
    /// The command that repeats it.
    pub(crate) again: String,
    pub(crate) history: History,
    /// Keeps other tests from running. It is the last field, so that it is dropped after everything else.
    _turn: MutexGuard<'static, ()>,
}

impl Run {
    /// Waits until no other test runs, and begins. `name` is the name of the test function.
    pub(crate) fn begin(name: &'static str) -> Self {
        let turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
        programs::find();
        leftovers::clean(&runs());
        let seed = match std::env::var("KUNCI_FAULTS_SEED") {
            Ok(text) => text.parse().expect("KUNCI_FAULTS_SEED is a whole number"),
            Err(_) => DEFAULT_SEED,
        };
        let directory = runs().join(format!("run-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        println!("{name}: seed {seed}");
        let again = format!("KUNCI_FAULTS_SEED={seed} cargo xtask system faults {name}");
        Self { name, seed, directory, again, history: History::default(), _turn: turn }
    }

    /// The seed of all random choices.
    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    /// Where this run keeps its data directories and logs; gone when it ends.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    fn keep_evidence(&self) -> std::io::Result<()> {
        let kept = runs().join(format!("{}-{}", self.name, self.seed));
        std::fs::create_dir_all(&kept)?;
        self.history.write(&kept.join("history.jsonl"))?;
        for entry in std::fs::read_dir(&self.directory)? {
            let path = entry?.path();
            if let (true, Some(name)) = (path.extension().is_some_and(|end| end == "log"), path.file_name()) {
                std::fs::copy(&path, kept.join(name))?;
            }
        }
        let again = &self.again;
        std::fs::write(kept.join("again"), format!("{again}\n"))?;
        eprintln!(
            "kept {}: history.jsonl and the words of each node\nrun it again with: {again}",
            kept.display()
        );
        Ok(())
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Err(error) = self.keep_evidence()
        {
            eprintln!("the evidence of {} can't be kept: {error}", self.name);
        }
        drop(std::fs::remove_dir_all(&self.directory));
    }
}

fn runs() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("..").join("faults")
}
