//! Streams of watches and of keep-alives.

use super::*;
use crate::etcd::wire::{
    EmptyMessage, LeaseName, LeaseResponse, WatchCancelRequest, WatchCreateRequest, WatchFilter,
    WatchRequest, WatchResponse,
};
use kunci_core::key::SessionView;
use kunci_types::Ttl;
use tonic::Streaming;

pub(super) fn create(change: impl FnOnce(&mut WatchCreateRequest)) -> WatchRequest {
    let mut request = WatchCreateRequest { key: b"q/1".into(), ..WatchCreateRequest::default() };
    change(&mut request);
    WatchRequest { create_request: Some(request), ..WatchRequest::default() }
}

pub(super) async fn next(answers: &mut Streaming<WatchResponse>) -> WatchResponse {
    soon(answers.message()).await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_falls_behind_ends_with_the_revision_to_start_from_and_others_go_on() {
    let mut scene = Scene::new().await;
    let (requests, mut answers) =
        scene.client.open("Watch/Watch", create(|w| w.start_revision = 3)).await.unwrap();
    requests.unbounded_send(create(|_| {})).unwrap();
    let ((_, after, behind), (_, _, other)) = (scene.watch().await, scene.watch().await);
    assert_eq!(after, Some(revision(2)));
    assert!(next(&mut answers).await.created && next(&mut answers).await.created);

    behind.unbounded_send(Err(Box::new(Problem { oldest: Some(7), ..*problem(Code::Compacted) }))).unwrap();
    scene.transacts(10, Some(&[&[&key(1, 4, 4)]])).await;
    let ended = next(&mut answers).await;
    assert_eq!((ended.watch_id, ended.canceled, ended.compact_revision), (0, true, 8));
    drop((behind, requests));
    other.unbounded_send(deleted(&key(1, 4, 4), 11)).unwrap();
    let response = next(&mut answers).await;
    assert_eq!((response.watch_id, response.events[0].kv.as_ref().unwrap().mod_revision), (1, 11));
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_watch_is_given_back_and_its_id_is_free_again() {
    let mut scene = Scene::new().await;
    let (requests, mut answers) = scene.client.open("Watch/Watch", create(|w| w.watch_id = 7)).await.unwrap();
    let (_, _, events) = scene.watch().await;
    let cancel =
        WatchRequest { cancel_request: Some(WatchCancelRequest { watch_id: 7 }), ..Default::default() };
    for request in [create(|w| w.watch_id = 7), cancel, create(|w| w.watch_id = 7)] {
        requests.unbounded_send(request).unwrap();
    }
    for expected in [(7, true, false), (-1, true, true), (7, false, true), (7, true, false)] {
        let answer = next(&mut answers).await;
        assert_eq!((answer.watch_id, answer.created, answer.canceled), expected);
    }
    assert!(events.is_closed());
}

#[tokio::test(start_paused = true)]
async fn progress_is_sent_to_a_watch_that_asks_for_it_or_has_a_start_revision() {
    let mut scene = Scene::new().await;
    let (requests, mut answers) = scene.client.open("Watch/Watch", create(|_| {})).await.unwrap();
    requests.unbounded_send(create(|w| w.start_revision = 3)).unwrap();
    requests.unbounded_send(create(|w| w.progress_notify = true)).unwrap();
    let watches = [scene.watch().await, scene.watch().await, scene.watch().await];
    for _ in &watches {
        assert!(next(&mut answers).await.created);
    }

    scene.far_ahead.cancel();

    let response = [next(&mut answers).await, next(&mut answers).await];
    let mut response = response
        .map(|response| (response.watch_id, response.header.unwrap().revision, response.events.len()));
    response.sort_unstable();
    assert_eq!(response, [(1, 9_000, 0), (2, 9_000, 0)]);
    watches[0].2.unbounded_send(deleted(&key(1, 4, 4), 9_001)).unwrap();
    assert_eq!(next(&mut answers).await.events.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn progress_counts_events_that_a_filter_left_out_and_none_that_are_still_to_come() {
    let mut scene = Scene::new().await;
    let first = create(|w| (w.start_revision, w.filters) = (3, vec![WatchFilter::NoDelete as i32]));
    let (requests, mut answers) = scene.client.open("Watch/Watch", first).await.unwrap();
    next(&mut answers).await;
    let (_, _, events) = scene.watch().await;
    events.unbounded_send(deleted(&key(1, 1, 1), 4)).unwrap();
    kunci_process::sleep(Duration::from_secs(1)).await;
    requests
        .unbounded_send(WatchRequest { progress_request: Some(EmptyMessage {}), ..Default::default() })
        .unwrap();
    let progress = next(&mut answers).await;
    assert_eq!((progress.events.len(), progress.header.unwrap().revision), (0, 4));
}

#[tokio::test(start_paused = true)]
async fn only_a_stream_that_asks_for_a_leader_ends_without_one() {
    let scene = Scene::new().await;
    let (_first, mut plain) = scene.client.open("Watch/Watch", create(|_| {})).await.unwrap();
    let (_second, mut strict) =
        scene.client.with("hasleader", "true").open("Watch/Watch", create(|_| {})).await.unwrap();
    assert!(next(&mut plain).await.created && next(&mut strict).await.created);
    scene.leaderless.cancel();
    assert_eq!(soon(strict.message()).await.unwrap_err().message(), "etcdserver: no leader");
    assert!(kunci_process::timeout(LONG, plain.message()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn keep_alives_are_asked_together_answered_in_order_and_outlast_a_change_of_the_leader() {
    let mut scene = Scene::new().await;
    let requests = futures::stream::iter([1, 2].map(|id| LeaseName { id }));
    let answers = scene.client.begin::<_, LeaseResponse>("Lease/LeaseKeepAlive", requests).await.unwrap();
    let (first, second) = (scene.request().await, scene.request().await);
    second.1.send(Ok(KeyAnswer { reply: KeyReply::UnknownSession, revision: revision(3) })).unwrap();
    first.1.send(Err(problem(Code::OutcomeUnknown))).unwrap();
    let session = SessionView { ttl: Ttl::from_ms(5_900), remaining_ms: 5_900, keys: vec![] };
    scene
        .request()
        .await
        .1
        .send(Ok(KeyAnswer { reply: KeyReply::Session(session), revision: revision(3) }))
        .unwrap();
    let answers: Vec<_> =
        soon(answers.map(Result::unwrap).map(|answer| (answer.id, answer.ttl)).collect()).await;
    assert_eq!(answers, [(1, 5), (2, 0)]);
}

#[tokio::test(start_paused = true)]
async fn a_watch_outlasts_lost_events_that_its_key_shows_to_be_none_or_its_creation() {
    for (start, expected) in [(5, vec![21]), (4, vec![4, 21])] {
        let mut scene = Scene::new().await;
        let (_requests, mut answers) =
            scene.client.open("Watch/Watch", create(|w| w.start_revision = start)).await.unwrap();
        assert!(next(&mut answers).await.created);
        scene.watch().await.2.unbounded_send(Err(problem(Code::Compacted))).unwrap();
        scene.transacts(20, Some(&[&[&key(1, 4, 4)]])).await;
        let (_, after, events) = scene.watch().await;
        assert_eq!(after, Some(revision(20)));
        events.unbounded_send(deleted(&key(1, 4, 4), 21)).unwrap();
        for at in expected {
            assert_eq!(next(&mut answers).await.events[0].kv.as_ref().unwrap().mod_revision, at);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_begins_at_its_revision_once_a_busy_node_has_room() {
    let mut scene = Scene::new().await;
    scene.watch_refusals.lock().unwrap().extend([Code::RateLimited, Code::Overloaded]);
    let (_requests, mut answers) =
        scene.client.open("Watch/Watch", create(|w| w.start_revision = 5)).await.unwrap();
    assert!(!next(&mut answers).await.canceled);
    let (_, after, events) = scene.watch().await;
    events.unbounded_send(deleted(&key(1, 4, 4), 6)).unwrap();
    assert_eq!((after, next(&mut answers).await.events.len()), (Some(revision(4)), 1));
}

#[tokio::test(start_paused = true)]
async fn an_idle_watch_with_progress_notify_gets_a_report_every_ten_minutes() {
    let scene = Scene::new().await;
    let (_requests, mut answers) =
        scene.client.open("Watch/Watch", create(|w| w.progress_notify = true)).await.unwrap();
    next(&mut answers).await;
    for _ in 0..2 {
        assert!(kunci_process::timeout(Duration::from_secs(599), answers.message()).await.is_err());
        assert_eq!(next(&mut answers).await.header.unwrap().revision, 10);
    }
}
