//! Reads a streamed response body, and ends it when the server is silent for too long.

use super::HttpServer;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use kunci_process::timeout;
use std::time::Duration;

/// A stream that is silent for this long is dead, because the server sends something every ten seconds.
const SILENCE_MAX: Duration = Duration::from_secs(25);
/// After this much silence the server is asked whether it is alive.
const ASK_AFTER: Duration = Duration::from_secs(5);

/// A stream of bytes from a server.
#[derive(Debug)]
pub(crate) struct StreamedBody {
    pub(super) server: HttpServer,
    /// The id of the cluster, if the server sends it. Revisions have a meaning only in the history of one cluster.
    pub(crate) cluster: Option<String>,
    pub(super) body: Incoming,
}

impl StreamedBody {
    /// Waits for the next bytes; `None` at the end. An error says why no more will come. May be dropped and called again.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, String> {
        loop {
            let frame = tokio::select! {
                biased;
                frame = timeout(SILENCE_MAX, self.body.frame()) => match frame {
                    Ok(Some(Ok(frame))) => frame,
                    Ok(Some(Err(error))) => return Err(format!("the stream broke: {error}")),
                    Ok(None) => return Ok(None),
                    Err(_) => return Err(format!("the stream was silent for {SILENCE_MAX:?}")),
                },
                silent = self.server.falls_silent(ASK_AFTER) => return Err(silent.to_string()),
            };
            if let Ok(bytes) = frame.into_data() {
                return Ok(Some(bytes));
            }
        }
    }
}
