//! A fake node whose keys are a map, and a Redis client that talks to it.

use crate::redis::{RedisNode, RedisServer, RedisSettings};
use crate::{
    ClusterFacts, KeyAnswer, KeyWatch, Keys, ProtocolClient, ProtocolNode, ProtocolResult, WriterFacts,
};
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use kunci_api::wire::{Code, Problem};
use kunci_core::FeatureLevel;
use kunci_core::key::{
    Compared, KeyEvent, KeyLife, KeyOperation, KeyRange, KeyReply, KeyRequest, KeySelection, KeyView,
    OperationResult, Put, Transaction, TransactionOutcome, ViewOf,
};
use kunci_types::{Credentials, NodeId, RaftTerm, ResourceName, Revision};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, DuplexStream};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

/// Sees each transaction first, and may refuse it or change the keys.
type Meddler = Box<dyn FnMut(&Transaction, &mut BTreeMap<ResourceName, KeyView>) -> Option<Problem> + Send>;

#[derive(Default)]
pub(crate) struct Fixture {
    pub(crate) keys: BTreeMap<ResourceName, KeyView>,
    /// What guesses come from, when not from `keys`.
    pub(crate) stale: Option<BTreeMap<ResourceName, KeyView>>,
    pub(crate) meddler: Option<Meddler>,
    pub(crate) required_token: Option<&'static str>,
    pub(crate) stop: CancellationToken,
    pub(crate) watches: Vec<(KeySelection, mpsc::UnboundedSender<KeyEvent>)>,
    /// The cluster's last time of day, in µs.
    pub(crate) time_us: u64,
    /// The namespace that has moved to another cell.
    pub(crate) moved: watch::Sender<Option<&'static str>>,
    /// How long each request takes.
    pub(crate) latency: Duration,
    asked: Vec<&'static str>,
    revision: u64,
}

#[derive(Clone, Default)]
pub(crate) struct FakeNode {
    fixture: Arc<Mutex<Fixture>>,
    id: u64,
    settings: RedisSettings,
    token: Option<String>,
    credentials: Credentials,
    server: Arc<OnceLock<RedisServer>>,
}

impl FakeNode {
    pub(crate) fn fixture(&self) -> MutexGuard<'_, Fixture> {
        self.fixture.lock().unwrap()
    }

    /// `read`, `write` or `time` for each request since the last call.
    pub(crate) fn asked(&self) -> String {
        std::mem::take(&mut self.fixture().asked).join(" ")
    }

    /// Another node of the same cluster.
    pub(crate) fn member(&self, id: u64, settings: RedisSettings) -> Self {
        Self { id, settings, server: Arc::default(), ..self.clone() }
    }

    pub(crate) fn server(&self) -> &RedisServer {
        self.server
            .get_or_init(|| RedisServer::new(Arc::new(self.clone()), self.settings.clone(), Arc::default()))
    }

    pub(crate) fn connect(&self) -> Talker {
        let (near, far) = tokio::io::duplex(64 << 10);
        let (server, stop) = (self.server().clone(), self.fixture().stop.clone());
        drop(kunci_process::spawn(async move {
            server.serve(Box::new(far), ProtocolClient::default(), stop).await;
        }));
        Talker(BufReader::new(near))
    }

    fn admit(&self) -> ProtocolResult<()> {
        let is_proven =
            self.fixture().required_token.is_none_or(|token| self.token.as_deref() == Some(token));
        is_proven.then_some(()).ok_or_else(|| Problem::new(Code::Unauthenticated, "no caller").into())
    }
}

impl Fixture {
    fn transact(&mut self, transaction: &Transaction) -> ProtocolResult<TransactionOutcome> {
        let Transaction { compares, then, otherwise, .. } = transaction;
        assert!(!transaction.is_too_large(FeatureLevel::NEWEST));
        let reads = then.iter().all(|operation| matches!(operation, KeyOperation::Range(_)));
        self.asked.push(if reads { "read" } else { "write" });
        if let Some(problem) = self.meddler.as_mut().and_then(|meddler| meddler(transaction, &mut self.keys))
        {
            return Err(problem.into());
        }
        let changed = |name| Compared::Changed(self.keys.get(name).map_or(0, |key| key.changed.get()));
        let succeeded = compares.iter().all(|compare| compare.with == changed(&compare.name));
        let results = if succeeded { then } else { otherwise }.iter().map(|operation| {
            let before = match operation {
                KeyOperation::Range(KeyRange { keys: KeySelection::One(name), .. }) => {
                    self.keys.get(name).cloned()
                }
                KeyOperation::Delete(KeySelection::One(name)) => {
                    let before = self.keys.remove(name);
                    self.tell(name, before.as_ref(), None);
                    before
                }
                KeyOperation::Put(put) => self.put(put),
                KeyOperation::Range(KeyRange { keys: KeySelection::WithoutSession(_), .. })
                    if self.keys.is_empty() =>
                {
                    None
                }
                other => panic!("{other:?}"),
            };
            OperationResult { count: before.iter().count() as u64, keys: before.into_iter().collect() }
        });
        Ok(TransactionOutcome { succeeded, results: results.collect() })
    }

    fn put(&mut self, Put { name, value, life }: &Put) -> Option<KeyView> {
        self.revision += 1;
        let (changed, before) = (Revision::new(self.revision).unwrap(), self.keys.get(name).cloned());
        let key = KeyView {
            name: name.clone(),
            value: value.clone(),
            token: before.as_ref().map_or(changed.token(), |key| key.token),
            changed,
            version: 1,
            session: None,
            remaining_ms: match life {
                KeyLife::For(life) => Some(life.as_ms()),
                KeyLife::Kept => before.as_ref().expect("a new key would get an end").remaining_ms,
                KeyLife::Endless => None,
                other => panic!("{other:?}"),
            },
            of: ViewOf::Key,
        };
        self.tell(name, before.as_ref(), Some(&key));
        self.keys.insert(name.clone(), key)
    }

    fn tell(&self, name: &ResourceName, before: Option<&KeyView>, after: Option<&KeyView>) {
        let event = KeyEvent { revision: Revision::ZERO, before: before.cloned(), after: after.cloned() };
        for (_, watch) in self.watches.iter().filter(|(keys, _)| keys.scope().contains(name)) {
            drop(watch.send(event.clone()));
        }
    }
}

impl ProtocolNode for FakeNode {
    fn keys_for(&self, _: &ProtocolClient, access_token: Option<&str>) -> Arc<dyn Keys> {
        let credentials = Credentials { must_prove: access_token.is_some(), ..Credentials::default() };
        Arc::new(Self { token: access_token.map(str::to_owned), credentials, ..self.clone() })
    }

    fn leaderless(&self) -> BoxFuture<'_, ()> {
        std::future::pending().boxed()
    }
}

impl RedisNode for FakeNode {
    fn wall_time(&self) -> BoxFuture<'_, ProtocolResult<Duration>> {
        std::future::ready(Ok(kunci_process::since_1970())).boxed()
    }

    fn has_changed<'a>(
        &'a self,
        _: &'a BTreeMap<ResourceName, Revision>,
        _: Revision,
    ) -> BoxFuture<'a, bool> {
        std::future::ready(false).boxed()
    }
}

impl Keys for FakeNode {
    fn ask(&self, request: KeyRequest) -> BoxFuture<'_, ProtocolResult<KeyAnswer>> {
        Box::pin(async move {
            // Other connections run while a request is on its way.
            let latency = self.fixture().latency;
            kunci_process::sleep(latency + Duration::from_micros(1)).await;
            self.admit()?;
            let mut fixture = self.fixture();
            let reply = match request {
                KeyRequest::Transact(transaction) => KeyReply::Transacted(fixture.transact(&transaction)?),
                KeyRequest::TimeOfDay { wall_us } => {
                    fixture.asked.push("time");
                    fixture.time_us = wall_us.max(fixture.time_us + 1);
                    KeyReply::TimeOfDay(fixture.time_us)
                }
                other => panic!("{other:?}"),
            };
            Ok(KeyAnswer { reply, revision: Revision::new(fixture.revision).unwrap() })
        })
    }

    fn writer_facts(&self) -> Option<WriterFacts<'_>> {
        Some(WriterFacts { credentials: &self.credentials, delay: Duration::ZERO })
    }

    fn guess(&self, name: &ResourceName) -> Option<KeyView> {
        let fixture = self.fixture();
        fixture.stale.as_ref().unwrap_or(&fixture.keys).get(name).cloned()
    }

    fn may_read(&self, _: &ResourceName) -> bool {
        true
    }

    fn watch(&self, keys: KeySelection, _: Option<Revision>) -> BoxFuture<'_, ProtocolResult<KeyWatch>> {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        self.fixture().watches.push((keys, sender));
        let events = futures::stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok).boxed();
        std::future::ready(Ok(KeyWatch {
            revision: Revision::ZERO,
            events,
            progress: futures::stream::empty().boxed(),
        }))
        .boxed()
    }

    fn moved_away(&self, namespace: &str, _: Revision) -> BoxFuture<'static, Box<Problem>> {
        let (mut moved, namespace) = (self.fixture().moved.subscribe(), namespace.to_owned());
        Box::pin(async move {
            drop(moved.wait_for(|moved| *moved == Some(&namespace)).await);
            Problem::new(Code::OtherCluster, "moved").into()
        })
    }

    fn authenticate(&self) -> BoxFuture<'_, ProtocolResult<()>> {
        std::future::ready(self.admit()).boxed()
    }

    fn cluster(&self) -> ProtocolResult<ClusterFacts> {
        let (node_id, term) = (NodeId::new(self.id), RaftTerm::new(1));
        let facts = ClusterFacts {
            ids: crate::ClusterIds { cluster_id: 1, node_id, term },
            leader: None,
            revision: Revision::ZERO,
            state_bytes: 0,
            members: (1..=3).map(|id| (NodeId::new(id), String::new())).collect(),
        };
        self.admit().map(|()| facts)
    }
}

/// A client. It returns an answer's lines joined by spaces, without the length headers; a closed connection is `closed`.
pub(crate) struct Talker(pub(crate) BufReader<DuplexStream>);

impl Talker {
    /// Sends commands, which `;` separates, at once.
    pub(crate) async fn send(&mut self, commands: &str) {
        let frames = commands.split("; ").map(|command| frame(&command.split(' ').collect::<Vec<_>>()));
        drop(self.0.write_all(frames.collect::<String>().as_bytes()).await);
    }

    /// The answers to commands, which `;` separates too.
    pub(crate) async fn ask(&mut self, commands: &str) -> String {
        self.send(commands).await;
        let mut answers = Vec::new();
        for _ in commands.split("; ") {
            answers.push(self.answer().await);
        }
        answers.join("; ")
    }

    /// Runs a script; `words` begin with the number of keys.
    pub(crate) async fn eval(&mut self, script: &str, words: &str) -> String {
        let words: Vec<&str> = ["EVAL", script].into_iter().chain(words.split(' ')).collect();
        self.0.write_all(frame(&words).as_bytes()).await.unwrap();
        self.answer().await
    }

    pub(crate) async fn answer(&mut self) -> String {
        let (mut parts, mut missing) = (Vec::new(), 1);
        while missing > 0 {
            let mut line = String::new();
            let read = kunci_process::timeout(Duration::from_secs(60 * 60), self.0.read_line(&mut line));
            if read.await.expect("an answer comes, by the paused clock").unwrap() == 0 {
                return "closed".to_owned();
            }
            match (&line[..1], line[1..].trim_end().parse::<usize>()) {
                ("$", Ok(length)) => {
                    let mut text = vec![0; length + 2];
                    self.0.read_exact(&mut text).await.unwrap();
                    line = String::from_utf8(text).unwrap();
                }
                ("*" | ">" | "~", Ok(count)) => missing += count,
                ("%", Ok(count)) => missing += 2 * count,
                _ => {}
            }
            parts.push(line.trim_end().to_owned());
            missing -= 1;
        }
        parts.join(" ")
    }
}

fn frame(words: &[&str]) -> String {
    let body: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    format!("*{}\r\n{body}", words.len())
}
