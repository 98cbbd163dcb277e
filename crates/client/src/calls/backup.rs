//! Finds a server that sends a backup, and streams it. A download that broke off is never resumed.

use crate::context::ClientContext;
use crate::error::{Certainty, Error, ErrorKind, Retry};
use crate::network::http::{StreamedBody, first_alive};
use crate::protocol::http_call::HttpCall;
use crate::runtime::ClientRuntime;
use bytes::Bytes;
use kunci_process::sleep;
use std::time::Duration;

/// The pause before the servers are asked again, after none of them sent a backup.
const PAUSE: Duration = Duration::from_millis(500);

/// A backup on its way from a server.
#[derive(Debug)]
pub struct BackupStream(StreamedBody, ClientRuntime);

impl BackupStream {
    /// Asks each server in turn, and repeats this until the client's retry timeout.
    pub(crate) async fn begin(context: &ClientContext, call: HttpCall) -> Result<Self, Error> {
        let began_at = context.clock.now();
        let (silent, others) = context.servers.split_at(first_alive(&context.servers).await);
        loop {
            let (mut refused, mut unreached) = (None, String::new());
            for server in others.iter().chain(silent) {
                match context.http.stream(server, &call, None).await {
                    Ok(Ok(body)) => return Ok(Self(body, context.runtime.clone())),
                    Ok(Err(problem)) if problem.code.status() == 503 => refused = Some(problem),
                    Ok(Err(problem)) => return Err(Error::refused(*problem)),
                    Err(error) => unreached = error.to_string(),
                }
            }
            if context.clock.now().plus(PAUSE).since(began_at) >= context.retry.timeout {
                return Err(
                    refused.map_or_else(|| unreachable(unreached), |problem| Error::refused(*problem))
                );
            }
            sleep(PAUSE).await;
        }
    }

    /// The next bytes; `None` after the last.
    ///
    /// # Errors
    /// [`Unreachable`](crate::ErrorKind::Unreachable) if the download breaks off. The bytes so far aren't a
    /// complete backup.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        self.1
            .inside(self.0.next())
            .await
            .map_err(|why| unreachable(format!("the backup isn't whole: {why}")))
    }
}

fn unreachable(detail: String) -> Error {
    Error::new(ErrorKind::Unreachable, Certainty::NotApplied, Retry::After(PAUSE), detail)
}
