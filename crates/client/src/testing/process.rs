//! Starts and stops the process of a test server, and sends commands to its control address. No command is
//! repeated.

use super::{TestServerBuilder, TestServerError};
use crate::network::access_secret::AccessSecret;
use crate::network::connector::NodeConnector;
use crate::network::http::HttpServer;
use crate::protocol::http_call::HttpCall;
use crate::protocol::response::json;
use crate::runtime::ClientRuntime;
use kunci_api::wire::native::Secret;
use kunci_process::timeout;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::{Child, Command};

/// How long any step may take. It is long, so that a busy machine fails no test.
pub(super) const WITHIN: Duration = Duration::from_secs(60);
/// The most bytes that are read of the line that a test server prints when it is ready. The real line is far shorter.
const FIRST_LINE_BYTES_MAX: u64 = 4_096;

#[derive(Debug)]
pub(super) struct ServerProcess {
    pub(super) endpoint: String,
    pub(super) access_token: Option<Secret>,
    control: HttpServer,
    /// It holds the server's standard input, so the server ends with this process, however that ends.
    child: Child,
    pub(super) runtime: ClientRuntime,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FirstLine {
    endpoint: String,
    control: String,
    access_token: Option<String>,
}

#[derive(Deserialize)]
struct RefusedCommand {
    detail: String,
}

impl ServerProcess {
    pub(super) async fn start(
        options: TestServerBuilder,
        runtime: ClientRuntime,
    ) -> Result<Self, TestServerError> {
        let named = || std::env::var_os("KUNCI_BIN").filter(|path| !path.is_empty()).map(PathBuf::from);
        let binary = options.binary.or_else(named).unwrap_or_else(|| "kunci".into());
        let failed = |why: String| {
            let advice = "name the program kunci in KUNCI_BIN, or put it on the PATH";
            TestServerError(format!("start `{} test-server`: {why}; {advice}", binary.display()))
        };
        let mut command = Command::new(&binary);
        command.arg("test-server").args(options.requires_access.then_some("--access"));
        // Its data is in memory, so a kill leaves nothing behind.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| failed(error.to_string()))?;
        let FirstLine { endpoint, control, access_token } = first_line(&mut child).await.map_err(failed)?;
        let connector = NodeConnector::new(kunci_process::Network::current(), None, AccessSecret::default());
        let control = HttpServer::new(&control, connector);
        Ok(Self { endpoint, access_token: access_token.map(Secret::new), control, child, runtime })
    }

    pub(super) async fn post(&self, name: &str, body: Value) -> Result<(), TestServerError> {
        self.call(name, HttpCall::post(format!("/{name}"), &body)).await.map(|IgnoredAny| ())
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, name: &str) -> Result<T, TestServerError> {
        self.call(name, HttpCall::get(format!("/{name}"))).await
    }

    async fn call<T: DeserializeOwned>(&self, name: &str, call: HttpCall) -> Result<T, TestServerError> {
        let call = call.outlasting_silence().within(WITHIN);
        let answer = match self.runtime.inside(self.control.call_once(&call)).await {
            Ok((status, body)) if status.is_success() => json(&body),
            Ok((_, body)) => json(&body).and_then(|RefusedCommand { detail }| Err(detail)),
            Err(error) => Err(error.to_string()),
        };
        answer.map_err(|why| TestServerError(format!("the test server's command `{name}` failed: {why}")))
    }

    /// Closes the server's standard input, and waits for its end.
    pub(super) async fn end(mut self) {
        // A server that doesn't end is killed when it is dropped.
        let _ = self.runtime.inside(async { timeout(WITHIN, self.child.wait()).await }).await;
    }
}

async fn first_line(child: &mut Child) -> Result<FirstLine, String> {
    let output = child.stdout.as_mut().ok_or("it has no standard output")?;
    let mut output = BufReader::new(output.take(FIRST_LINE_BYTES_MAX));
    let mut line = Vec::new();
    match timeout(WITHIN, output.read_until(b'\n', &mut line)).await {
        Ok(Ok(0)) => Err("it ended before it served, and its standard error may say why".to_owned()),
        Ok(Ok(_)) => {
            serde_json::from_slice(&line).map_err(|_| "its first line names no addresses".to_owned())
        }
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("it didn't serve within {WITHIN:?}")),
    }
}
