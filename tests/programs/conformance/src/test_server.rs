//! Runs `kunci test-server` as the node of a scenario that moves the date.

use crate::nodes::NodeProcesses;
use anyhow::{Context, ensure};
use jiff::Timestamp;
use kunci_harness::HANG;
use serde_json::json;
use std::net::SocketAddr;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The longest step of the server's clock: 366 days.
const ADVANCE_MS_MAX: i64 = 31_622_400_000;

/// A running test server. Dropping it kills the process.
pub(crate) struct TestServer {
    address: SocketAddr,
    /// How far its clock is ahead of the machine's.
    ahead_ms: i64,
    _process: Child,
}

impl TestServer {
    /// Starts the server at the first address of these nodes, which don't run.
    pub(crate) async fn start(nodes: &NodeProcesses) -> anyhow::Result<Self> {
        let address = nodes.addresses[0];
        let mut command = nodes.operator.command(&format!("test-server --listen {address}"));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut lines = BufReader::new(process.stdout.as_mut().context("it has no output")?).lines();
        timeout(HANG, lines.next_line()).await??.context("the test server has ended")?;
        Ok(Self { address, ahead_ms: 0, _process: process })
    }

    /// Moves the clock ahead to this time, from which it runs on.
    pub(crate) async fn set_date(&mut self, date: Timestamp) -> anyhow::Result<()> {
        #[expect(clippy::disallowed_methods, reason = "the test server's date begins at this machine's")]
        let ahead_ms = date.as_millisecond() - Timestamp::now().as_millisecond();
        ensure!(ahead_ms > self.ahead_ms, "the server's clock is past that time");
        while self.ahead_ms < ahead_ms {
            let (address, step_ms) = (self.address, (ahead_ms - self.ahead_ms).min(ADVANCE_MS_MAX));
            let body = json!({ "advanceMs": step_ms });
            let advance = move || kunci_harness::node::call(address, "POST", "/test/clock", Some(&body));
            let (status, answer) = spawn_blocking(advance).await??;
            ensure!(status == 200, "the clock doesn't move: {answer}");
            self.ahead_ms += step_ms;
        }
        Ok(())
    }
}
