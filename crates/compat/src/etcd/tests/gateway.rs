//! The forms of the JSON gateway.

use super::*;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

/// The status of an answer, and each chunk of its body.
fn post(server: &EtcdServer, path: &str, body: &'static str) -> JoinHandle<(StatusCode, Vec<Value>)> {
    let (server, request) = (server.clone(), Request::post(path).body(body.into()).unwrap());
    kunci_process::spawn(async move {
        let (head, body) = server.gateway(request, ProtocolClient::default()).await.into_parts();
        let chunks =
            body.into_data_stream().map(|chunk| serde_json::from_slice::<Value>(&chunk.unwrap()).unwrap());
        (head.status, chunks.collect().await)
    })
}

#[tokio::test(start_paused = true)]
async fn a_refusal_has_etcds_body_and_status() {
    let mut scene = Scene::new().await;
    let revoked = post(&scene.server, "/v3/kv/lease/revoke", r#"{"ID": "7"}"#);
    let (request, answer) = scene.request().await;
    assert_eq!(request, KeyRequest::EndSession(SessionId::new(7).unwrap()));
    answer.send(Ok(KeyAnswer { reply: KeyReply::UnknownSession, revision: revision(1) })).unwrap();
    let text = "etcdserver: requested lease not found";
    assert_eq!(
        revoked.await.unwrap(),
        (StatusCode::NOT_FOUND, vec![json!({"error": text, "code": 5, "message": text})])
    );

    for (path, body, status) in [
        ("/v3/kv/put", "{", 400),
        ("/v3/watch", "[]", 400),
        ("/v3/kv/txn", r#"{"compare": [{"key": "YQ==", "range_end": "Yg=="}]}"#, 501),
        (
            "/v3/kv/txn",
            r#"{"failure": [{"request_put": {"key": "aw"}}, {"request_delete_range": {"key": "aw"}}]}"#,
            400,
        ),
        ("/v3/kv/compaction", "{}", 501),
        ("/version", "", 405),
    ] {
        assert_eq!(post(&scene.server, path, body).await.unwrap().0, status, "{path} {body}");
    }
    scene.asks_no_more().await;
}

#[tokio::test(start_paused = true)]
async fn a_stream_has_one_message_in_each_chunk_and_its_error_last() {
    let mut scene = Scene::new().await;
    let watched = post(&scene.server, "/v3/watch", r#"{"create_request": {"key": "cS8x"}}"#);
    scene.watch().await.2.unbounded_send(deleted(&key(1, 4, 4), 11)).unwrap();
    let (_, chunks) = soon(watched).await.unwrap();
    assert_eq!(chunks[0], json!({"result": {"header": {"revision": "10"}, "created": true}}));
    assert_eq!(
        chunks[1]["result"]["events"],
        json!([{"type": "DELETE", "kv": {"key": "cS8x", "mod_revision": "11"}}])
    );
    assert_eq!((chunks.len(), &chunks[2]["error"]["message"]), (3, &json!("etcdserver: server stopped")));
}

#[tokio::test(start_paused = true)]
async fn a_stream_without_messages_has_an_empty_body() {
    let mut scene = Scene::new().await;
    for (path, body) in [("/v3/lease/keepalive", ""), ("/v3/lease/keepalive", " \r\n"), ("/v3/watch", "")] {
        let answer = soon(post(&scene.server, path, body)).await.unwrap();
        assert_eq!(answer, (StatusCode::OK, Vec::new()), "{path} {body:?}");
    }
    scene.asks_no_more().await;
}
