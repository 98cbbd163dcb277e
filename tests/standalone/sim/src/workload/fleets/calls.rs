//! The calls of a host for one start of a job, over HTTP or as lines of the native protocol.

use super::Fleet;
use crate::http::{self, CallFrom};
use crate::report::SentOver;
use ::http::Method;
use serde_json::{Value, json};
use std::io;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

/// The wait that an HTTP client names. The end of the period comes first.
const HTTP_WAIT_MS: u64 = 3_600_000;

#[derive(Clone, Copy, Debug)]
pub(super) enum JobCall<'a> {
    Start { owner: &'a str, request: &'a str },
    Renew { lease: &'a str },
    Release { lease: &'a str, is_done: bool },
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum JobAnswer {
    Granted {
        lease: String,
        scheduled_at: Option<String>,
    },
    /// The renewal or the release has taken effect.
    Accepted,
    /// The start still stands by, and must be repeated.
    Waiting,
    /// The leader, or a member of the right cell, has this address.
    Elsewhere(String),
    /// The error's code.
    Refused(String),
}

impl JobCall<'_> {
    /// Sends the call once, on a connection of its own.
    pub(super) async fn send(
        self,
        over: SentOver,
        from: CallFrom<'_>,
        address: &str,
        fleet: &Fleet,
    ) -> io::Result<JobAnswer> {
        match over {
            SentOver::Http => {
                let (call, body) = self.body(fleet);
                let path = format!("/locks/{}/{call}", fleet.job.replace('/', "%2F"));
                let answer = http::call(from, address, Method::POST, &path, Some(&body)).await?;
                Ok(match (answer.status, self, answer.body["leaseId"].as_str()) {
                    (200, Self::Start { .. }, Some(lease)) => JobAnswer::Granted {
                        lease: lease.to_owned(),
                        scheduled_at: answer.body["scheduledAt"].as_str().map(str::to_owned),
                    },
                    (200, ..) => JobAnswer::Accepted,
                    (202, ..) => JobAnswer::Waiting,
                    _ => JobAnswer::Refused(answer.body["code"].as_str().unwrap_or_default().to_owned()),
                })
            }
            SentOver::Native => {
                let mut stream = from.host.connect(address).await?;
                let hello = from.token.map(|token| format!("H 1 token={token}\n")).unwrap_or_default();
                stream.write_all(format!("{hello}{} #1\n", self.line(fleet)).as_bytes()).await?;
                let mut lines = BufReader::new(stream).lines();
                while let Some(line) = lines.next_line().await? {
                    if line.ends_with(" #1") {
                        return Ok(JobAnswer::of_line(&line));
                    }
                }
                Err(io::ErrorKind::UnexpectedEof.into())
            }
        }
    }

    fn body(self, fleet: &Fleet) -> (&'static str, Value) {
        match self {
            Self::Start { owner, request } => {
                let job = fleet.options.fields();
                let mut body = json!({ "clientId": owner, "requestId": request, "leaseDurationMs": fleet.ttl_ms,
                    "waitTimeoutMs": HTTP_WAIT_MS, "cron": job.cron, "everyMs": job.every_ms, "atLeastMs": job.at_least_ms,
                    "attempts": job.attempts, "retryAfterMs": job.retry_after_ms, "again": job.is_again.then_some(true),
                    "terminal": job.has_terminal.then_some(true) });
                body.as_object_mut()
                    .into_iter()
                    .for_each(|fields| fields.retain(|_, value| !value.is_null()));
                ("acquire", body)
            }
            Self::Renew { lease } => ("renew", json!({ "leaseId": lease })),
            Self::Release { lease, is_done } => ("release", json!({ "leaseId": lease, "done": is_done })),
        }
    }

    fn line(self, Fleet { job, options, ttl_ms, .. }: &Fleet) -> String {
        let seconds = |ms: u64| format!("{}.{:03}", ms / 1_000, ms % 1_000);
        match self {
            Self::Start { owner, request } => {
                let start = options.fields();
                let fields = [
                    start.cron.map(|cron| format!(" cron={}", cron.replace(' ', "%20"))),
                    start.every_ms.map(|ms| format!(" every={}", seconds(ms))),
                    start.at_least_ms.map(|ms| format!(" at_least={}", seconds(ms))),
                    start.attempts.map(|attempts| format!(" attempts={attempts}")),
                    start.retry_after_ms.map(|ms| format!(" retry_after={}", seconds(ms))),
                    start.is_again.then(|| " again=true".to_owned()),
                    start.has_terminal.then(|| " terminal=true".to_owned()),
                ];
                let fields: String = fields.into_iter().flatten().collect();
                format!("A {job} {} 0 req={request} owner={owner}{fields}", seconds(*ttl_ms))
            }
            Self::Renew { lease } => format!("N {job} {lease}"),
            Self::Release { lease, is_done: true } => format!("R {job} {lease} done=true"),
            Self::Release { lease, is_done: false } => format!("R {job} {lease}"),
        }
    }
}

impl JobAnswer {
    fn of_line(line: &str) -> Self {
        let field = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name));
        let elsewhere = field("leader=").or_else(|| field("members=")?.split(',').next());
        match (line.chars().next(), field("lease="), elsewhere) {
            (Some('A'), Some(lease), _) => Self::Granted {
                lease: lease.to_owned(),
                scheduled_at: field("scheduled_at=").map(|time| time.replace("%3A", ":")),
            },
            (Some('N' | 'R'), ..) => Self::Accepted,
            (Some('T'), ..) => Self::Refused("timed_out".to_owned()),
            (Some('C'), ..) => Self::Refused("cancelled".to_owned()),
            (.., Some(address)) => Self::Elsewhere(address.to_owned()),
            _ => Self::Refused(field("code=").unwrap_or_default().to_owned()),
        }
    }
}
