//! Tests of the limits on the memory that one connection can use on the node.

use super::streams::{create, next};
use super::*;
use crate::etcd::pace::PROMPT_PER_SECOND;
use crate::etcd::peer::{HELD_BYTES_MAX, LASTING_CALLS_MAX, WATCHES_MAX};
use crate::etcd::wire::{HeaderResponse, LeaseName, PutRequest, RangeRequest, RangeResponse};
use futures::stream;

fn range() -> RangeRequest {
    RangeRequest { key: b"q/".into(), range_end: b"q0".into(), ..RangeRequest::default() }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_too_large_too_slow_or_unknown_is_refused_in_words() {
    let mut scene = Scene::new().await;
    let large = PutRequest { key: b"k".into(), value: vec![0; 600 << 10], ..PutRequest::default() };
    let refused = scene.client.call::<_, HeaderResponse>("KV/Put", large).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: request is too large");
    let slow = scene.client.begin::<_, HeaderResponse>("KV/Put", stream::pending::<PutRequest>());
    assert_eq!(soon(slow).await.unwrap_err().code(), tonic::Code::DeadlineExceeded);
    let unknown = scene.client.call::<_, HeaderResponse>("KV/Compact", range()).await.unwrap_err();
    assert!(unknown.code() == tonic::Code::Unimplemented && unknown.message().ends_with("docs/etcd.md"));
    let http = http::Request::get("http://localhost/locks").body(tonic::body::Body::empty()).unwrap();
    assert_eq!(scene.client.sender.send_request(http).await.unwrap().status(), 415);
    scene.asks_no_more().await;
}

#[tokio::test(start_paused = true)]
async fn a_client_is_cut_off_for_answers_that_it_leaves_unread_and_not_for_those_that_it_reads() {
    let (mut scene, key) = (Scene::new().await, key(1, 1, 1));
    let (keys, count) = (vec![&key; 1_000], HELD_BYTES_MAX / 1_000_000 + 4);
    for _ in 0..count {
        let call = kunci_process::spawn(scene.client.call::<_, RangeResponse>("KV/Range", range()));
        scene.transacts(1, Some(&[&keys])).await;
        assert_eq!(call.await.unwrap().unwrap().kvs.len(), 1_000);
    }
    let unread =
        (0..count).map(|_| scene.client.begin::<_, RangeResponse>("KV/Range", stream::iter([range()])));
    let _unread: Vec<_> = unread.map(kunci_process::spawn).collect();
    let mut asked = Vec::new();
    for _ in 0..count {
        asked.push(scene.request().await.1);
    }
    for answer in asked {
        drop(answer.send(Ok(transacted(1, Some(&[&keys])))));
    }
    soon(scene.connection).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn lasting_calls_are_bounded_and_leave_room_for_short_ones() {
    let mut scene = Scene::new().await;
    let client = scene.client.clone();
    let open = || client.begin::<_, HeaderResponse>("Lease/LeaseKeepAlive", stream::pending::<LeaseName>());
    let mut lasting = Vec::new();
    for _ in 0..LASTING_CALLS_MAX {
        lasting.push(open().await.unwrap());
    }
    assert_eq!(open().await.unwrap_err().code(), tonic::Code::ResourceExhausted);
    let short = kunci_process::spawn(client.call::<_, RangeResponse>("KV/Range", range()));
    scene.transacts(1, Some(&[&[]])).await;
    short.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_watches_of_a_connection_are_bounded() {
    let scene = Scene::new().await;
    let creates = stream::repeat(create(|_| {})).take(WATCHES_MAX + 1);
    let mut answers = scene.client.begin("Watch/Watch", creates).await.unwrap();
    for _ in 0..WATCHES_MAX {
        assert!(!next(&mut answers).await.canceled);
    }
    assert!(next(&mut answers).await.cancel_reason.contains("4096 watches"));
}

#[tokio::test(start_paused = true)]
async fn a_connection_is_closed_when_it_is_idle_and_not_while_it_watches() {
    let (idle, watching) = (Scene::new().await, Scene::new().await);
    let (_requests, mut answers) = watching.client.open("Watch/Watch", create(|_| {})).await.unwrap();
    next(&mut answers).await;
    kunci_process::sleep(LONG * 20).await;
    assert!(idle.connection.is_finished() && !watching.connection.is_finished());
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_is_full_of_lasting_calls_still_takes_keep_alives() {
    let scene = Scene::new().await;
    let open = |method| scene.client.begin::<_, HeaderResponse>(method, stream::pending::<LeaseName>());
    let mut lasting = Vec::new();
    for _ in 0..LASTING_CALLS_MAX {
        lasting.push(open("Watch/Watch").await.unwrap());
    }
    open("Lease/LeaseKeepAlive").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_repeated_error_is_delayed_for_calls_watches_streams_and_the_gateway() {
    let scene = Scene::new().await;
    scene.leaderless.cancel();
    let (client, strict) = (&scene.client, scene.client.with("hasleader", "true"));
    for way in ["call", "watch", "stream", "gateway"] {
        let began = kunci_process::now();
        for _ in 0..PROMPT_PER_SECOND + 5 {
            let gateway = http::Request::post("/v3/kv/compaction").body("{}".into()).unwrap();
            match way {
                "call" => drop(client.call::<_, HeaderResponse>("KV/Compact", range()).await),
                "watch" => {
                    drop(client.call::<_, HeaderResponse>("Watch/Watch", create(|w| w.key.clear())).await);
                }
                "stream" => {
                    drop(strict.call::<_, HeaderResponse>("Lease/LeaseKeepAlive", LeaseName { id: 1 }).await);
                }
                _ => drop(scene.server.gateway(gateway, ProtocolClient::default()).await),
            }
        }
        assert_eq!(kunci_process::since(began).as_millis() / 100, 5, "{way}");
        kunci_process::sleep(LONG).await;
    }
}
