//! Starts a test server and a fence proxy on loopback addresses, and sends them HTTP requests.

use anyhow::Context;
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Only there so that a server which hangs fails the check.
const ANSWER_WITHIN: Duration = Duration::from_secs(120);

/// Both servers. They end when this is dropped.
pub(super) struct RunningServers {
    /// The address of the test server: a real node, with the controls under `/test`.
    pub(super) node: String,
    /// The address at which the proxy answers about itself.
    pub(super) proxy_admin: String,
    _processes: [KilledOnDrop; 2],
}

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

impl RunningServers {
    pub(super) fn start(kunci: &Path, work: &Path) -> anyhow::Result<Self> {
        let spawn = |arguments: &[&str], stderr: Stdio| {
            let mut command = Command::new(kunci);
            command.args(arguments).env_clear().current_dir(work);
            // The test server ends when its standard input closes.
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(stderr);
            command.spawn().map(KilledOnDrop).with_context(|| format!("start {}", kunci.display()))
        };
        let mut server = spawn(&["test-server"], Stdio::inherit())?;
        let announced = line_with(server.0.stdout.as_mut(), "endpoint").context("start the test server")?;
        let announced: Value = serde_json::from_str(&announced).context("read the test server's line")?;
        let node = announced["endpoint"].as_str().context("the test server names no endpoint")?.to_owned();

        // With `report_to`, the proxy has all of its metrics.
        let settings = format!(
            "listen = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\nupstream = 'http://{node}'\ngate = 'gate'\n\
             report_to.endpoints = ['{node}']\n"
        );
        fs::write(work.join("proxy.toml"), settings)
            .with_context(|| format!("write into {}", work.display()))?;
        let mut proxy = spawn(&["fence", "proxy", "--config", "proxy.toml"], Stdio::piped())?;
        let announced = line_with(proxy.0.stderr.as_mut(), "metrics at").context("start the fence proxy")?;
        let proxy_admin = announced.rsplit('/').nth(1).context("the proxy names no address")?.to_owned();
        Ok(Self { node, proxy_admin, _processes: [proxy, server] })
    }
}

/// Reads up to the first line that contains `part`.
fn line_with(pipe: Option<impl Read>, part: &str) -> anyhow::Result<String> {
    let mut before = String::new();
    for line in BufReader::new(pipe.context("it has no pipe")?).lines() {
        let line = line?;
        if line.contains(part) {
            return Ok(line);
        }
        before.extend([&line, "\n"]);
    }
    anyhow::bail!("it ended after writing: {before}")
}

/// Sends a request such as `GET /livez` without a body, and returns the status and the body of the answer.
pub(super) fn ask(address: &str, request: &str) -> anyhow::Result<(u16, String)> {
    let exchange = || {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(ANSWER_WITHIN))?;
        // In HTTP/1.0 a body isn't chunked, and ends with the connection.
        let headers = format!("Host: {address}\r\nContent-Type: application/json\r\nContent-Length: 0");
        stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n").as_bytes())?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer)?;
        let answer = String::from_utf8_lossy(&answer);
        let (head, body) = answer.split_once("\r\n\r\n").context("the answer has no head")?;
        let status = head.split(' ').nth(1).context("the answer has no status")?.parse()?;
        anyhow::Ok((status, body.to_owned()))
    };
    exchange().with_context(|| format!("send {request} to {address}"))
}
