//! Tests of the etcd protocol against a fake node whose every response the test gives, on a paused clock.

mod bounds;
mod client;
mod creation_wait;
mod gateway;
mod queue;
mod streams;

use crate::etcd::EtcdServer;
use crate::{ClusterFacts, KeyAnswer, KeyWatch, Keys, ProtocolClient, ProtocolNode, ProtocolResult};
use client::Client;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use kunci_api::wire::{Code, Problem};
use kunci_core::key::{
    KeyEvent, KeyReply, KeyRequest, KeySelection, KeyView, OperationResult, Transaction, TransactionOutcome,
    ViewOf,
};
use kunci_types::{KeyValue, ResourceName, Revision, SessionId, ValueForm};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

type Asked = (KeyRequest, oneshot::Sender<ProtocolResult<KeyAnswer>>);
type Watched = (KeySelection, Option<Revision>, UnboundedSender<ProtocolResult<KeyEvent>>);

#[derive(Clone)]
struct ScriptedNode {
    asked: UnboundedSender<Asked>,
    watched: UnboundedSender<Watched>,
    leaderless: CancellationToken,
    /// Lets every watch report progress.
    far_ahead: CancellationToken,
    /// The errors for the next watches, the last first.
    watch_refusals: Arc<Mutex<Vec<Code>>>,
}

impl ProtocolNode for ScriptedNode {
    fn keys_for(&self, _: &ProtocolClient, _: Option<&str>) -> Arc<dyn Keys> {
        Arc::new(self.clone())
    }

    fn leaderless(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.leaderless.cancelled())
    }
}

impl Keys for ScriptedNode {
    fn ask(&self, request: KeyRequest) -> BoxFuture<'_, ProtocolResult<KeyAnswer>> {
        let (answer, answered) = oneshot::channel();
        drop(self.asked.unbounded_send((request, answer)));
        Box::pin(async { answered.await.unwrap_or_else(|_| Err(problem(Code::NoLeader))) })
    }

    fn guess(&self, _: &ResourceName) -> Option<KeyView> {
        None
    }

    fn may_read(&self, _: &ResourceName) -> bool {
        true
    }

    fn watch(&self, keys: KeySelection, after: Option<Revision>) -> BoxFuture<'_, ProtocolResult<KeyWatch>> {
        if let Some(code) = self.watch_refusals.lock().unwrap().pop() {
            return Box::pin(async move { Err(problem(code)) });
        }
        let (events, receiver) = unbounded();
        drop(self.watched.unbounded_send((keys, after, events)));
        let progress =
            self.far_ahead.clone().cancelled_owned().map(|()| revision(9_000)).into_stream().boxed();
        Box::pin(async { Ok(KeyWatch { revision: revision(10), events: receiver.boxed(), progress }) })
    }

    fn authenticate(&self) -> BoxFuture<'_, ProtocolResult<()>> {
        Box::pin(async { Ok(()) })
    }

    fn cluster(&self) -> ProtocolResult<ClusterFacts> {
        Err(problem(Code::NoLeader))
    }
}

/// A client's connection to the etcd server, and the fake node behind it.
struct Scene {
    server: EtcdServer,
    client: Client,
    asked: UnboundedReceiver<Asked>,
    watched: UnboundedReceiver<Watched>,
    leaderless: CancellationToken,
    far_ahead: CancellationToken,
    watch_refusals: Arc<Mutex<Vec<Code>>>,
    stop: CancellationToken,
    connection: JoinHandle<()>,
}

/// Longer than any wait within a call, and shorter than an idle connection lasts.
const LONG: Duration = Duration::from_secs(60);

impl Scene {
    async fn new() -> Self {
        let ((ask, asked), (watch, watched)) = (unbounded(), unbounded());
        let [leaderless, far_ahead, stop] = <[CancellationToken; 3]>::default();
        let watch_refusals = Arc::default();
        let server = EtcdServer::new(Arc::new(ScriptedNode {
            asked: ask,
            watched: watch,
            leaderless: leaderless.clone(),
            far_ahead: far_ahead.clone(),
            watch_refusals: Arc::clone(&watch_refusals),
        }));
        let ((near, far), stopped) = (tokio::io::duplex(64 << 10), stop.clone());
        let serving = server.clone();
        let connection = kunci_process::spawn(async move {
            serving.serve(Box::new(far), ProtocolClient::default(), stopped).await;
        });
        Self {
            server,
            client: Client::over(near).await,
            asked,
            watched,
            leaderless,
            far_ahead,
            watch_refusals,
            stop,
            connection,
        }
    }

    async fn request(&mut self) -> Asked {
        soon(self.asked.next()).await.unwrap()
    }

    /// Answers the next request, a transaction, with the keys of each of its operations; none when its compares fail.
    async fn transacts(&mut self, at: u64, results: Option<&[&[&KeyView]]>) -> Transaction {
        let (KeyRequest::Transact(transaction), answer) = self.request().await else {
            panic!("no transaction")
        };
        answer.send(Ok(transacted(at, results))).unwrap();
        transaction
    }

    async fn watch(&mut self) -> Watched {
        soon(self.watched.next()).await.unwrap()
    }

    async fn asks_no_more(&mut self) {
        let asked = kunci_process::timeout(LONG, self.asked.next()).await;
        assert!(asked.is_err(), "{asked:?}");
    }
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    kunci_process::timeout(LONG, future).await.unwrap()
}

fn transacted(at: u64, results: Option<&[&[&KeyView]]>) -> KeyAnswer {
    let result = |keys: &&[&KeyView]| OperationResult {
        keys: keys.iter().copied().cloned().collect(),
        count: keys.len() as u64,
    };
    let (succeeded, results) = (results.is_some(), results.unwrap_or_default().iter().map(result).collect());
    KeyAnswer {
        reply: KeyReply::Transacted(TransactionOutcome { succeeded, results }),
        revision: revision(at),
    }
}

fn problem(code: Code) -> Box<Problem> {
    Box::new(Problem::new(code, "scripted"))
}

fn revision(number: u64) -> Revision {
    Revision::new(number).unwrap()
}

/// The key of a session in the queue `q`, created and last put at these revisions.
fn key(session: u64, created: u64, changed: u64) -> KeyView {
    KeyView {
        name: ResourceName::parse(&format!("q/{session:x}")).unwrap(),
        value: KeyValue::from_log(ValueForm::Plain, &[b'v'; 1_000]),
        token: revision(created).token(),
        changed: revision(changed),
        version: if changed == created { 1 } else { 2 },
        session: SessionId::new(session),
        remaining_ms: None,
        of: ViewOf::Key,
    }
}

fn deleted(key: &KeyView, at: u64) -> ProtocolResult<KeyEvent> {
    Ok(KeyEvent { revision: revision(at), before: Some(key.clone()), after: None })
}

#[test]
fn the_page_names_each_path() {
    let page = include_str!("../../../../docs/etcd.md");
    for (grpc, gateway) in crate::etcd::method::EtcdMethod::PATHS {
        let method = format!("`{}`", grpc.rsplit_once('/').unwrap().1);
        let row = page.lines().find(|line| line.starts_with(&format!("| {method} |")));
        let row = row.unwrap_or_else(|| panic!("no row for {method}"));
        assert!(gateway.iter().all(|path| row.contains(&format!("`{path}`"))), "{row}");
    }
}

#[test]
fn each_method_has_a_row_of_fairness() {
    let calls = include_str!("../../../../tests/programs/fairness/calls.txt");
    for (grpc, _) in crate::etcd::method::EtcdMethod::PATHS {
        let call = format!("etcd:{}", grpc.rsplit_once('/').unwrap().1);
        assert!(
            calls.split_whitespace().any(|sent| sent == call),
            "{call} has no row in tests/programs/fairness"
        );
    }
}
