//! Tests of the protocols' names, and of watches on a real replica.

use super::keys::RoutedNode;
use super::watchers::KeyWatchers;
use crate::http::{HttpLimits, HttpServer};
use crate::metrics::ProtocolMeasures;
use crate::protocols::EnabledProtocols;
use crate::service::Service;
use futures::task::{ArcWake, waker};
use futures::{FutureExt as _, StreamExt as _};
use kunci_api::wire::Code;
use kunci_api::wire::import::OldSystem;
use kunci_compat::{KeyWatch, Keys, ProtocolClient, ProtocolNode as _};
use kunci_core::key::{KeyLife, KeyOperation, KeyRequest, KeySelection, Put, Transaction};
use kunci_harness::{HANG, finished, virtual_time};
use kunci_process::SharedSlots;
use kunci_replica::{Member, Replica};
use kunci_types::{KeyValue, Owner, ReplicationMode, ResourceName, Revision, ValueForm};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Context;

struct WatchedNode {
    keys: Arc<dyn Keys>,
    replica: Replica,
    _data: tempfile::TempDir,
}

impl WatchedNode {
    async fn start(watches_max: usize) -> Self {
        let data = kunci_harness::tempdir();
        let replica = kunci_harness::replica::serving(data.path()).await;
        let http = HttpServer::new(HttpLimits::default(), Member::default(), ReplicationMode::Quorum);
        http.enter(Service::new(replica.clone()));
        let (route, watchers) =
            (http.routing().key_route(), KeyWatchers::new(watches_max, Arc::clone(&http.routing().memory)));
        let node =
            RoutedNode::new(OldSystem::Redis, route, watchers, ProtocolMeasures::new(&SharedSlots::new(1)));
        Self { keys: node.keys_for(&ProtocolClient::default(), None), replica, _data: data }
    }

    /// Puts these keys in one transaction; the revision after it.
    async fn put(&self, names: &[&str]) -> u64 {
        let put = |name: &&str| {
            let value = KeyValue::from_log(ValueForm::Plain, b"v");
            KeyOperation::Put(Put { name: ResourceName::from_log(name), value, life: KeyLife::Longest })
        };
        let then = names.iter().map(put).collect();
        let asked =
            Transaction { owner: Owner::from_log("a"), compares: Vec::new(), then, otherwise: Vec::new() };
        self.keys.ask(KeyRequest::Transact(asked)).await.unwrap().revision.get()
    }
}

fn one(name: &str) -> KeySelection {
    KeySelection::One(ResourceName::from_log(name))
}

async fn next(watch: &mut KeyWatch) -> u64 {
    finished(watch.events.next()).await.unwrap().unwrap().revision.get()
}

#[test]
fn protocols_are_named_with_commas_in_any_order() {
    assert_eq!(EnabledProtocols::parse("etcd, http,etcd").unwrap().to_string(), "http,etcd");
    assert_eq!(EnabledProtocols::parse("http,native"), Some(EnabledProtocols::default()));
    for bad in ["", "http,", "Redis", "grpc", "http native"] {
        assert_eq!(EnabledProtocols::parse(bad), None, "{bad}");
    }
}

#[virtual_time::test]
async fn a_watch_gets_each_change_once_from_the_past_the_present_or_the_future() {
    let node = WatchedNode::start(8).await;
    let first = node.put(&["a/1"]).await;
    let prefix = || KeySelection::WithoutSession("a/".into());
    let mut past = node.keys.watch(prefix(), Revision::new(first - 1)).await.unwrap();
    let mut present = node.keys.watch(prefix(), None).await.unwrap();
    let mut future = node.keys.watch(prefix(), Revision::new(first + 2)).await.unwrap();
    assert_eq!((next(&mut past).await, present.revision.get()), (first, first));
    for watch in [&mut past, &mut present, &mut future] {
        assert!(watch.events.next().now_or_never().is_none());
    }

    node.put(&["a", "a/2", "b/1", "a/1", "é"]).await;
    let last = node.put(&["a/3"]).await;

    for watch in [&mut past, &mut present] {
        assert_eq!([next(watch).await, next(watch).await, next(watch).await], [first + 2, first + 4, last]);
    }
    assert_eq!([next(&mut future).await, next(&mut future).await], [first + 4, last]);
    node.replica.stop().await;
}

#[derive(Default)]
struct CountedWakes(AtomicUsize);

impl ArcWake for CountedWakes {
    fn wake_by_ref(wakes: &Arc<Self>) {
        wakes.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[virtual_time::test]
async fn a_watch_without_changes_reports_its_progress_before_the_node_forgets_its_revision() {
    const PROGRESS_EVERY: u64 = 8_192;
    let node = WatchedNode::start(1).await;
    let mut quiet = node.keys.watch(one("quiet"), None).await.unwrap();
    let names: Vec<_> = (0..64).map(|number| format!("busy/{number}")).collect();
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    while node.put(&names).await <= PROGRESS_EVERY {}

    let progress = tokio::select! {
        event = quiet.events.next() => panic!("{event:?}"),
        progress = tokio::time::timeout(HANG, quiet.progress.next()) => progress.unwrap().unwrap(),
    };

    assert!(progress.get() >= PROGRESS_EVERY);
    let changed = node.put(&["quiet"]).await;
    assert!(progress.get() < changed && next(&mut quiet).await == changed);
    node.replica.stop().await;
}

#[virtual_time::test]
async fn a_client_without_the_right_gets_no_guess() {
    let node = WatchedNode::start(1).await;
    node.put(&["job"]).await;
    let name = ResourceName::from_log("job");
    assert!(node.keys.guess(&name).is_some());

    let proof = crate::credentials::ProofSettings { must_prove: true, node_token_file: None };
    let http = HttpServer::new(
        HttpLimits { proof, ..HttpLimits::default() },
        Member::default(),
        ReplicationMode::Quorum,
    );
    http.enter(Service::new(node.replica.clone()));
    let closed = RoutedNode::new(
        OldSystem::Redis,
        http.routing().key_route(),
        KeyWatchers::new(1, kunci_process::MemoryBudget::new(1 << 20)),
        ProtocolMeasures::new(&SharedSlots::new(1)),
    );

    assert!(closed.keys_for(&ProtocolClient::default(), None).guess(&name).is_none());
    node.replica.stop().await;
}

#[virtual_time::test]
async fn an_event_wakes_no_watch_of_another_name() {
    let node = WatchedNode::start(1_001).await;
    let mut own = node.keys.watch(one("job"), None).await.unwrap();
    node.put(&["job"]).await;
    next(&mut own).await;
    let wakes = Arc::new(CountedWakes::default());
    let mut others = Vec::new();
    for number in 0..1_000 {
        let mut watch = node.keys.watch(one(&format!("job{number}")), None).await.unwrap();
        let waker = waker(Arc::clone(&wakes));
        // Tokio wakes a task that has used up its cooperative budget, which would be counted as a wake-up by the watch.
        let mut waiting = tokio::task::unconstrained(watch.events.next());
        assert!(waiting.poll_unpin(&mut Context::from_waker(&waker)).is_pending());
        others.push(watch);
    }

    for name in ["job7", "job", "job"] {
        node.put(&[name]).await;
    }

    next(&mut own).await;
    assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    node.replica.stop().await;
}

#[virtual_time::test]
async fn a_watch_too_many_is_refused_until_another_ends() {
    let node = WatchedNode::start(1).await;
    let first = node.keys.watch(one("a"), None).await.unwrap();
    assert_eq!(node.keys.watch(one("b"), None).await.err().unwrap().code, Code::Overloaded);
    drop(first);
    assert!(node.keys.watch(one("b"), None).await.is_ok());
    node.replica.stop().await;
}
