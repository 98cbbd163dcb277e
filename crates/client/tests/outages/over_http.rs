//! Waits over HTTP, at a server that sends scripted answers.

use super::s;
use futures::future::BoxFuture;
use kunci_api::wire::{Code, Problem};
use kunci_client::unstable::wire::Calls;
use kunci_client::{Client, Error, ErrorKind};
use kunci_process::{Host, SimulatedNetwork, Stream};
use kunci_types::OutOfPolicy;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{Instant, sleep, timeout};

#[derive(Clone, Debug)]
enum Step {
    /// Answers 202 after 20 s.
    StillQueued,
    Refuse(Box<Problem>),
    /// Closes the connection after half a second.
    Cut,
    Grant,
}

/// A server that takes one step for each acquire. Without a script, it is a proxy with no node behind it.
#[derive(Clone, Debug, Default)]
struct Scripted {
    steps: Arc<Mutex<VecDeque<Step>>>,
    acquires: Arc<Mutex<Vec<(Instant, Value)>>>,
}

impl Scripted {
    fn new(steps: impl IntoIterator<Item = Step>) -> Self {
        Self { steps: Arc::new(Mutex::new(steps.into_iter().collect())), ..Self::default() }
    }

    /// Acquires without a limit, and returns the body of each call.
    async fn acquire(&self) -> Result<Vec<(Instant, Value)>, Error> {
        let builder = Host::default().with_network(self.clone()).start("client").enter(Client::builder);
        let client = builder.build(["http://a:1"])?;
        timeout(s(3_600), Calls::of(&client).grant(client.lock("r"))).await.unwrap()?;
        Ok(self.acquires.lock().unwrap().clone())
    }

    /// Answers one call.
    async fn serve(self, mut stream: DuplexStream) -> io::Result<()> {
        let mut call = Vec::with_capacity(4_096);
        stream.read_buf(&mut call).await?;
        let call = String::from_utf8(call).unwrap();
        let (status, body) = match call.split_once("\r\n\r\n") {
            _ if self.steps.lock().unwrap().is_empty() => (502, json!("bad gateway")),
            Some((head, body)) if head.contains("/acquire") => {
                self.acquires.lock().unwrap().push((Instant::now(), serde_json::from_str(body)?));
                let step = self.steps.lock().unwrap().pop_front().unwrap();
                let Some(answer) = step.take().await else { return Ok(()) };
                answer
            }
            _ => (200, json!({})),
        };
        stream.write_all(format!("HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n{body}").as_bytes()).await
    }
}

impl Step {
    fn refuse(problem: impl Into<Problem>) -> Self {
        Self::Refuse(Box::new(problem.into()))
    }

    async fn take(self) -> Option<(u16, Value)> {
        match self {
            Self::StillQueued => {
                sleep(s(20)).await;
                Some((202, json!({})))
            }
            Self::Refuse(problem) => Some((problem.status, json!(problem))),
            Self::Cut => {
                sleep(s(1) / 2).await;
                None
            }
            Self::Grant => {
                let lease_id = "A".repeat(22);
                let grant = json!({
                    "acquired": true, "leaseId": lease_id, "fencingToken": 1, "remainingMs": 30_000, "requestId": "id",
                });
                Some((200, grant))
            }
        }
    }
}

impl SimulatedNetwork for Scripted {
    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Stream>> {
        let (near, far) = tokio::io::duplex(4_096);
        tokio::spawn(self.clone().serve(far));
        Box::pin(async move { Ok(Stream::simulated(near, None)) })
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_has_no_limit_unless_the_cluster_refuses_that_and_is_repeated_at_once() {
    let too_long = OutOfPolicy { what: "wait", found_ms: 1 << 52, min_ms: 0, max_ms: 60_000 };
    let steps = [Step::refuse(too_long), Step::StillQueued, Step::Grant, Step::Grant];
    let server = Scripted::new(steps);
    server.acquire().await.unwrap();
    let calls = server.acquire().await.unwrap();
    let waits: Vec<_> = calls.iter().map(|(_, call)| call["waitTimeoutMs"].as_u64().unwrap()).collect();
    assert_eq!(waits, [1 << 52, 60_000, 60_000, 1 << 52]);
    assert_eq!(calls[2].0 - calls[1].0, s(20));
}

#[tokio::test(start_paused = true)]
async fn a_queued_request_outlasts_an_outage_under_its_id() {
    for queued in [Step::StillQueued, Step::Cut] {
        let outage = vec![Step::refuse(Problem::new(Code::NoLeader, "none")); 100];
        let calls =
            Scripted::new([vec![queued], outage, vec![Step::Grant]].concat()).acquire().await.unwrap();
        assert!(calls.windows(2).all(|pair| pair[0].1["requestId"] == pair[1].1["requestId"]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_has_reached_no_queue_fails_within_the_retry_timeout() {
    let no_leader = vec![Step::refuse(Problem::new(Code::NoLeader, "none")); 100];
    for (steps, code) in [(no_leader, Code::NoLeader), (Vec::new(), Code::OutcomeUnknown)] {
        let began_at = Instant::now();
        assert_eq!(Scripted::new(steps).acquire().await.unwrap_err().kind(), &ErrorKind::Unavailable(code));
        assert!(began_at.elapsed() <= s(5));
    }
}
