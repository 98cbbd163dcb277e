//! Starts a single node, and runs `kunci` commands against it.

pub use crate::processes::{Ran, Supervised, deaf_pair, finish, run, signal, until};

use crate::node::{Node, free_port};
use crate::processes;
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// A node that serves. Its tokens begin at 1, so that tests can compare whole messages.
pub struct Server {
    pub node: Node,
    pub native: String,
    pub url: String,
    data: TempDir,
}

impl Server {
    pub fn start() -> Self {
        let data = crate::tempdir();
        Self::serving(data, free_port())
    }

    fn serving(data: TempDir, port: u16) -> Self {
        let node = Node::serving(&data.path().join("data"), port, &["--small-tokens"]);
        let url = format!("http://{}", node.http());
        let native = node.http().to_string();
        Self { node, native, url, data }
    }

    /// Kills it, and starts it again with the same data and address once `meanwhile` is over.
    pub fn restarted(self, meanwhile: Duration) -> Self {
        let Self { node, data, .. } = self;
        let port = node.http().port();
        node.kill();
        std::thread::sleep(meanwhile);
        Self::serving(data, port)
    }

    /// The id of its process.
    pub fn pid(&self) -> u32 {
        self.node.pid()
    }

    /// Stops its process, and waits until it stands still. Its threads can still answer after SIGSTOP has been sent.
    pub fn pause(&self) {
        self.node.signal("STOP");
        until("the server stands still", || self.node.is_paused());
    }

    /// The option that names it, for one of the protocols.
    pub fn option(&self, protocol: &str) -> [String; 2] {
        let value = if protocol == "native" { &self.native } else { &self.url };
        ["--endpoints".to_owned(), value.clone()]
    }

    /// Its data directory.
    pub fn data(&self) -> PathBuf {
        self.data.path().join("data")
    }

    /// Runs the binary with these words against it, over one of the protocols.
    pub fn ask(&self, protocol: &str, words: &str) -> Ran {
        run(&mut processes::kunci(Some(&self.option(protocol)[1]), words))
    }

    /// The same for a run that has to succeed.
    pub fn done(&self, words: &str) -> Ran {
        let ran = self.ask("native", words);
        assert_eq!(ran.code, Some(0), "{words}: {ran:?}");
        ran
    }

    /// The state of a resource, by plain HTTP.
    pub fn status(&self, resource: &str) -> Value {
        self.node.call("GET", &format!("/locks/{resource}"), None).unwrap().1
    }

    pub fn is_free(&self, resource: &str) -> bool {
        let status = self.status(resource);
        status["held"] == false && status["queueLength"] == 0
    }

    /// Acquires the resource `r` as another client, and returns the grant.
    pub fn hold(&self, options: &str) -> Value {
        let mut acquire = kunci(&format!("acquire r --json {options}"));
        let ran = run(acquire.args(self.option("native")));
        assert_eq!(ran.code, Some(0), "{ran:?}");
        ran.json()
    }

    /// Ends a lease, as an operator.
    pub fn force(&self, resource: &str) {
        let body = serde_json::json!({ "fencingToken": self.status(resource)["fencingToken"], "reason": "test", "now": true });
        let path = format!("/locks/{resource}/force-release");
        let (status, answer) = self.node.call("POST", &path, Some(&body)).unwrap();
        assert_eq!(status, 200, "{answer}");
    }
}

/// The binary with these words, split at spaces, and no cluster in its environment.
pub fn kunci(words: &str) -> Command {
    processes::kunci(None, words)
}

/// `kunci exec` over the native protocol, with these options, running a shell script under a resource.
pub fn exec(server: &Server, resource: &str, options: &str, script: &str) -> Command {
    let mut command = kunci("exec");
    command.args(server.option("native")).args(options.split_whitespace());
    command.args([resource, "--", "sh", "-c", script]);
    command
}

impl Ran {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}
