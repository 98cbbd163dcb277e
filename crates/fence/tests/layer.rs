//! Tests `FenceLayer` inside an axum service.
#![expect(clippy::unwrap_used, reason = "a test fails by a panic, in its helpers too")]

use axum::Router;
use axum::body::Body;
use axum::extract::Extension;
use axum::routing::{get, put};
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use kunci_fence::claim::Claim;
use kunci_fence::layer::FenceLayer;
use kunci_fence::{FileGate, Gate};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tower::ServiceExt as _;

/// The tokens of the writes that handlers made, and the signals by which a test holds up a slow handler.
#[derive(Clone, Default)]
struct Store {
    written: Arc<Mutex<Vec<u64>>>,
    began: Arc<Notify>,
    go_on: Arc<Notify>,
}

impl Store {
    fn service(&self, fence: FenceLayer) -> Router {
        let (quick, slow) = (self.clone(), self.clone());
        Router::new()
            .route("/quick", get(async || "read"))
            .route(
                "/quick",
                put(async move |Extension(claim): Extension<Claim>| {
                    quick.written.lock().unwrap().push(claim.token.get());
                    claim.resource.to_string()
                }),
            )
            .route(
                "/slow",
                put(async move |Extension(claim): Extension<Claim>| {
                    // Like `tokio::fs::write`, it waits for work that goes on without it.
                    let write = tokio::spawn(async move {
                        slow.began.notify_one();
                        slow.go_on.notified().await;
                        slow.written.lock().unwrap().push(claim.token.get());
                    });
                    write.await.unwrap();
                    "written"
                }),
            )
            .layer(fence)
    }

    fn written(&self) -> Vec<u64> {
        self.written.lock().unwrap().clone()
    }
}

fn ask(method: &str, path: &str, token: u64) -> Request<Body> {
    Request::builder()
        .method(method)
        .uri(path)
        .header("x-kunci-resource", "orders%2F42")
        .header("x-kunci-token", token)
        .body(Body::empty())
        .unwrap()
}

async fn text<B: http_body::Body<Data = bytes::Bytes, Error: std::fmt::Debug>>(
    response: Response<B>,
) -> String {
    String::from_utf8(response.into_body().collect().await.unwrap().to_bytes().to_vec()).unwrap()
}

/// Guarantee S9: once a token was admitted, no request with a smaller one reaches the handler.
#[tokio::test(start_paused = true)]
async fn a_handler_sees_only_claims_that_were_admitted() {
    let directory = kunci_harness::tempdir();
    let store = Store::default();
    let reported = Arc::new(Mutex::new(Vec::new()));
    let reporting = Arc::clone(&reported);
    let fence = FenceLayer::new(FileGate::open(directory.path()).unwrap());
    let fence =
        fence.on_rejected(move |late| reporting.lock().unwrap().push((late.found.get(), late.kept.get())));
    let service = store.service(fence);
    let status = async |request: Request<Body>| service.clone().oneshot(request).await.unwrap().status();
    let answer = service.clone().oneshot(ask("PUT", "/quick", 7)).await.unwrap();
    assert_eq!(text(answer).await, "orders/42");
    assert_eq!(status(ask("PUT", "/quick", 7)).await, StatusCode::OK);
    let late = service.clone().oneshot(ask("PUT", "/quick", 6)).await.unwrap();
    assert_eq!(late.status(), StatusCode::CONFLICT);
    assert_eq!(late.headers()["content-type"], "application/problem+json");
    let problem: serde_json::Value = serde_json::from_str(&text(late).await).unwrap();
    assert_eq!((problem["token"].as_u64(), problem["current"].as_u64()), (Some(6), Some(7)));
    let bare = Request::put("/quick").body(Body::empty()).unwrap();
    assert_eq!(status(bare).await, StatusCode::PRECONDITION_REQUIRED);
    let read = Request::get("/quick").body(Body::empty()).unwrap();
    assert_eq!(status(read).await, StatusCode::OK);
    assert_eq!(store.written(), [7, 7]);
    assert_eq!(*reported.lock().unwrap(), [(6, 7)]);
}

#[tokio::test(start_paused = true)]
async fn a_newer_request_waits_until_the_older_ones_response_is_sent() {
    let store = Store::default();
    let fence = FenceLayer::new(Gate::default());
    let service = store.service(fence.clone());
    let older = tokio::spawn(service.clone().oneshot(ask("PUT", "/slow", 1)));
    store.began.notified().await;
    let mut newer = tokio::spawn(service.clone().oneshot(ask("PUT", "/quick", 2)));
    assert!(tokio::time::timeout(Duration::from_millis(50), &mut newer).await.is_err());
    assert_eq!((fence.passages().in_flight(), fence.passages().waiting()), (1, 1));
    store.go_on.notify_one();
    let older = older.await.unwrap().unwrap();
    assert!(
        tokio::time::timeout(Duration::from_millis(50), &mut newer).await.is_err(),
        "its body isn't sent yet"
    );
    assert_eq!(text(older).await, "written");
    assert_eq!(newer.await.unwrap().unwrap().status(), StatusCode::OK);
    assert_eq!(store.written(), [1, 2]);
}

/// A client that doesn't read has its response cut off, and what it gets of it doesn't look whole.
#[tokio::test(start_paused = true)]
async fn a_response_that_nobody_reads_keeps_no_newer_request_out() {
    let store = Store::default();
    let service = store.service(FenceLayer::new(Gate::default()));
    let older = service.clone().oneshot(ask("PUT", "/quick", 1)).await.unwrap();

    let newer = service.clone().oneshot(ask("PUT", "/quick", 2)).await.unwrap();

    assert_eq!(newer.status(), StatusCode::OK);
    assert!(older.into_body().collect().await.is_err());
}

/// When a client goes away, the server drops its request. That doesn't stop a write on another thread or in a database.
#[tokio::test(start_paused = true)]
async fn the_write_of_a_client_that_has_gone_lands_before_a_newer_one() {
    let store = Store::default();
    let service = store.service(FenceLayer::new(Gate::default()));
    let older = tokio::spawn(service.clone().oneshot(ask("PUT", "/slow", 1)));
    store.began.notified().await;
    older.abort();
    assert!(older.await.is_err());

    let newer = tokio::spawn(service.clone().oneshot(ask("PUT", "/quick", 2)));
    tokio::time::sleep(Duration::from_secs(20)).await;
    store.go_on.notify_one();

    assert_eq!(newer.await.unwrap().unwrap().status(), StatusCode::OK);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(store.written(), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_wait_is_bounded() {
    let store = Store::default();
    let service = store.service(FenceLayer::draining_within(Gate::default(), Duration::from_millis(20)));
    let older = tokio::spawn(service.clone().oneshot(ask("PUT", "/slow", 1)));
    store.began.notified().await;
    let put_off = service.clone().oneshot(ask("PUT", "/quick", 2)).await.unwrap();
    assert_eq!(put_off.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert!(put_off.headers().contains_key("retry-after"));
    store.go_on.notify_one();
    drop(older.await.unwrap().unwrap());
    assert_eq!(service.clone().oneshot(ask("PUT", "/quick", 2)).await.unwrap().status(), StatusCode::OK);
    assert_eq!(store.written(), [1, 2]);
}
