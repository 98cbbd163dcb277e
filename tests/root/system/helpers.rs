//! What many of these tests share, besides the test bed: waiting for costly things, and commands at one node.

use kunci_harness::cluster::cluster;
use kunci_harness::processes::run;
use kunci_harness::{Cluster, HANG, free_port, until_some};
use serde_json::Value;
use std::fmt;
use std::fs;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::time::Instant;

/// An address at which nobody listens. This process has reserved its port.
pub(crate) const NOBODY: Nobody = Nobody;

pub(crate) struct Nobody;

impl fmt::Display for Nobody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        static PORT: LazyLock<u16> = LazyLock::new(free_port);
        write!(f, "127.0.0.1:{}", *PORT)
    }
}

/// Polls for something that is costly to look at, and shows the last value if the test hangs.
#[track_caller]
pub(crate) fn until_seen<T: fmt::Debug>(
    what: &str,
    mut look: impl FnMut() -> T,
    is_so: impl Fn(&T) -> bool,
) -> T {
    let began_at = Instant::now();
    loop {
        let seen = look();
        if is_so(&seen) {
            return seen;
        }
        assert!(began_at.elapsed() < HANG, "not so after {HANG:?}: {what}\n{seen:?}");
        std::thread::sleep((began_at.elapsed() / 8).clamp(Duration::from_millis(10), Duration::from_secs(2)));
    }
}

#[track_caller]
pub(crate) fn has(said: &str, part: &str) {
    assert!(said.contains(part), "{part:?} isn't in:\n{said}");
}

/// Runs cases that mostly wait, each in a thread of its own.
pub(crate) fn side_by_side<T: Send>(cases: impl IntoIterator<Item = T>, test: impl Fn(T) + Sync) {
    let test = &test;
    std::thread::scope(|scope| cases.into_iter().for_each(|case| drop(scope.spawn(move || test(case)))));
}

/// Asks one node of a cluster.
pub(crate) trait AtNode {
    /// Its address for commands that should use HTTP.
    fn url(&self, index: usize) -> String;
    /// Its answer to `GET /cluster`.
    fn status(&self, index: usize) -> Value;
    /// Runs a command that has to succeed, and returns its standard output.
    fn done_at(&self, index: usize, words: &str) -> String;
    /// Runs a command that has to end with this code, and returns its messages.
    fn refused_at(&self, index: usize, code: i32, words: &str) -> String;
    /// Kills the node, and starts it with an empty data directory.
    fn empty(&mut self, index: usize);
}

impl AtNode for Cluster {
    fn url(&self, index: usize) -> String {
        format!("http://{}", self.address(index))
    }

    fn status(&self, index: usize) -> Value {
        until_some("the node answers", || cluster(self.address(index)))
    }

    #[track_caller]
    fn done_at(&self, index: usize, words: &str) -> String {
        self.done(&format!("{words} --endpoints {}", self.url(index))).stdout
    }

    #[track_caller]
    fn refused_at(&self, index: usize, code: i32, words: &str) -> String {
        let ran = run(self.command(words).args(["--endpoints", &self.url(index)]));
        assert_eq!(ran.code, Some(code), "kunci {words}: {ran:?}");
        ran.stdout + &ran.stderr
    }

    fn empty(&mut self, index: usize) {
        self.kill(index);
        fs::remove_dir_all(self.data(index)).unwrap();
        self.start_node(index);
    }
}
