//! Starts and stops a real `kunci fence proxy`, and reads its log.

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

const STEP: Duration = Duration::from_millis(10);
/// How many times a test polls the log for a line before it fails.
const STEPS_MAX: u128 = crate::HANG.as_millis() / STEP.as_millis();

/// A running proxy; killed when dropped.
pub struct Proxy {
    process: Child,
    words: PathBuf,
}

impl Proxy {
    /// Starts one in `directory`, in front of this upstream, with more settings, and waits until it serves.
    pub fn start(directory: &Path, upstream: SocketAddr, more: &str) -> Self {
        let settings = format!(
            "listen = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\nupstream = 'http://{upstream}'\ngate = '{}'\n{more}\n",
            directory.join("gate").display()
        );
        let proxy = Self::spawn(directory, &settings);
        assert!(proxy.wait_said("serving at").is_some(), "the proxy doesn't serve:\n{}", proxy.words());
        proxy
    }

    /// Starts one with these settings.
    pub fn spawn(directory: &Path, settings: &str) -> Self {
        let (config, words) = (directory.join("fence.toml"), directory.join("words"));
        std::fs::write(&config, settings).unwrap();
        // The kernel ends it should this test be killed.
        let process = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--", crate::program(), "fence", "proxy", "--config"])
            .arg(&config)
            .env_remove("RUST_LOG")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&words).unwrap())
            .spawn()
            .expect("setpriv is there: it is in the package util-linux");
        Self { process, words }
    }

    /// Its whole log.
    pub fn words(&self) -> String {
        std::fs::read_to_string(&self.words).unwrap()
    }

    /// Waits for a log line with these words.
    pub fn wait_said(&self, words: &str) -> Option<String> {
        (0..STEPS_MAX).find_map(|_| {
            std::thread::sleep(STEP);
            let said = self.words();
            // Whole lines only: the last one may be half written.
            let mut lines = said.split_inclusive('\n').filter(|line| line.ends_with('\n'));
            lines.find(|line| line.contains(words)).map(str::to_owned)
        })
    }

    /// The address for requests.
    pub fn address(&self) -> SocketAddr {
        self.address_after("serving at http://")
    }

    /// The address of its metrics.
    pub fn admin(&self) -> SocketAddr {
        self.address_after("metrics at http://")
    }

    fn address_after(&self, words: &str) -> SocketAddr {
        let said = self.words();
        let (_, rest) = said.split_once(words).unwrap();
        rest.split([',', '/', '\n']).next().unwrap().parse().unwrap()
    }

    /// Kills it, as a crash would.
    pub fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Asks it to stop.
    pub fn terminate(&self) {
        let pid = rustix::process::Pid::from_child(&self.process);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    }

    /// Waits for its end.
    pub fn ended(&mut self) -> ExitStatus {
        self.process.wait().unwrap()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
