//! Requests that wait for the end of a passing state, and the times of sessions.

use super::*;
use crate::etcd::creation_wait::WAIT_MAX;
use crate::etcd::wire::{
    HeaderResponse, LeaseGrantRequest, PutRequest, QueueRequest, RangeRequest, RequestOp, TxnCompare,
    TxnRequest,
};
use kunci_core::key::SessionView;
use kunci_types::Ttl;
use tonic::Status;

type Pending = JoinHandle<Result<HeaderResponse, Status>>;

fn begin(scene: &Scene, method: &str, request: impl prost::Message + 'static) -> Pending {
    kunci_process::spawn(scene.client.call(method, request))
}

/// Puts a key of session 2 unless it exists.
fn create(scene: &Scene, key: &str) -> Pending {
    let put = PutRequest { key: key.into(), lease: 2, ..PutRequest::default() };
    let success = vec![RequestOp { request_put: Some(put), ..RequestOp::default() }];
    let compare = vec![TxnCompare { key: key.into(), ..TxnCompare::default() }];
    begin(scene, "KV/Txn", TxnRequest { compare, success, failure: vec![] })
}

fn campaign(scene: &Scene) -> Pending {
    begin(scene, "Election/Campaign", QueueRequest { name: b"q".into(), lease: 2, value: vec![] })
}

/// A session with half of its TTL left.
fn session(seconds: u64, keys: &[&str]) -> KeyReply {
    let keys = keys.iter().copied().map(ResourceName::from_log).collect();
    KeyReply::Session(SessionView { ttl: Ttl::from_ms(seconds * 1_000), remaining_ms: seconds * 500, keys })
}

fn over_limit(limit: &str) -> Box<Problem> {
    Box::new(Problem { limit: Some(limit.to_owned()), ..*problem(Code::OverLimit) })
}

impl Scene {
    async fn refuses(&mut self, problem: Box<Problem>) {
        self.request().await.1.send(Err(problem)).unwrap();
    }

    async fn replies(&mut self, reply: KeyReply) -> KeyRequest {
        let (request, answer) = self.request().await;
        answer.send(Ok(KeyAnswer { reply, revision: revision(3) })).unwrap();
        request
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_of_a_queue_waits_out_every_passing_state_without_a_limit() {
    for ask in [campaign, |scene: &Scene| create(scene, "q/2")] {
        let (mut scene, began, own) = (Scene::new().await, kunci_process::now(), key(2, 5, 5));
        let call = ask(&scene);
        let codes =
            [Code::Closed, Code::Held, Code::LockDelay, Code::WaitersAhead, Code::NotReady, Code::StorageLow];
        for problem in codes.map(problem).into_iter().chain([over_limit("leasesMax")]).cycle().take(300) {
            scene.refuses(problem).await;
            assert!(matches!(scene.replies(session(9, &[])).await, KeyRequest::ReadSession(_)));
        }
        scene.transacts(5, Some(&[&[], &[&own], &[&own]])).await;
        call.await.unwrap().unwrap();
        assert!(kunci_process::since(began) > WAIT_MAX * 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_with_its_client_or_its_session() {
    for ask in [campaign, |scene: &Scene| create(scene, "q/2")] {
        let mut scene = Scene::new().await;
        let call = ask(&scene);
        scene.refuses(problem(Code::Closed)).await;
        scene.replies(KeyReply::UnknownSession).await;
        assert_eq!(call.await.unwrap().unwrap_err().code(), tonic::Code::NotFound);
        let call = ask(&scene);
        scene.refuses(problem(Code::Closed)).await;
        scene.replies(session(9, &[])).await;
        call.abort();
        scene.asks_no_more().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_of_one_key_has_its_whole_ttl_after_a_wait() {
    let mut scene = Scene::new().await;
    let call = create(&scene, "one");
    scene.refuses(problem(Code::Closed)).await;
    scene.replies(session(9, &[])).await;
    assert!(matches!(scene.replies(session(9, &[])).await, KeyRequest::KeepAlive(_)));
    scene.transacts(5, Some(&[&[]])).await;
    assert!(matches!(scene.replies(session(9, &[])).await, KeyRequest::KeepAlive(_)));
    assert_eq!(call.await.unwrap().unwrap().header.unwrap().revision, 5);
}

#[tokio::test(start_paused = true)]
async fn a_lock_of_one_key_extends_no_other_lock_and_learns_the_reason_after_a_minute() {
    let (mut scene, began) = (Scene::new().await, kunci_process::now());
    let call = create(&scene, "one");
    scene.refuses(problem(Code::Closed)).await;
    while kunci_process::since(began) < WAIT_MAX {
        assert!(matches!(scene.replies(session(9, &["other"])).await, KeyRequest::ReadSession(_)));
        scene.refuses(problem(Code::Closed)).await;
    }
    assert!(call.await.unwrap().unwrap_err().message().starts_with("kunci: closed"));
}

#[tokio::test(start_paused = true)]
async fn a_final_refusal_or_an_unknown_outcome_is_reported_at_once() {
    let mut scene = Scene::new().await;
    for problem in [over_limit("keysPerSession"), problem(Code::Forbidden), problem(Code::OutcomeUnknown)] {
        let call = create(&scene, "q/2");
        scene.refuses(problem).await;
        soon(call).await.unwrap().unwrap_err();
    }
    scene.asks_no_more().await;
}

#[tokio::test(start_paused = true)]
async fn a_read_waits_for_a_busy_node() {
    let mut scene = Scene::new().await;
    let call = begin(&scene, "KV/Range", RangeRequest { key: b"k".into(), ..RangeRequest::default() });
    scene.refuses(problem(Code::RateLimited)).await;
    scene.refuses(problem(Code::Overloaded)).await;
    scene.transacts(5, Some(&[&[]])).await;
    call.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_grant_waits_for_room_and_has_at_least_two_seconds() {
    let mut scene = Scene::new().await;
    let call = begin(&scene, "Lease/LeaseGrant", LeaseGrantRequest { ttl: 1, id: 2 });
    scene.refuses(over_limit("sessionsMax")).await;
    let asked = scene.replies(session(2, &[])).await;
    assert!(matches!(asked, KeyRequest::BeginSession { ttl, .. } if ttl.as_ms() == 2_000));
    call.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_stays_open_for_the_ttl_of_its_lease() {
    let mut scene = Scene::new().await;
    let call = begin(&scene, "Lease/LeaseGrant", LeaseGrantRequest { ttl: 3_600, id: 2 });
    scene.replies(session(3_600, &[])).await;
    call.await.unwrap().unwrap();
    kunci_process::sleep(LONG * 60).await;
    assert!(!scene.connection.is_finished());
    kunci_process::sleep(LONG * 10).await;
    assert!(scene.connection.is_finished());
}
