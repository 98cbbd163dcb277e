//! The dashboard as a browser gets it: its files, what their headers forbid, and the answers that it depends on.

use kunci_harness::http_node::Node;
use kunci_harness::virtual_time;
use serde_json::{Value, json};

/// The page is there without Node, asks no other host, and can't be framed.
#[virtual_time::test]
async fn the_page_and_each_file_that_it_names_are_served_with_a_strict_policy() {
    let node = Node::start().await;
    let page = node.get("/").await;
    assert_eq!(page.status, 200);
    assert_eq!(page.headers["content-type"], "text/html; charset=utf-8");
    let mut files = vec!["/".to_owned()];
    for part in page.text.split(['"', ' ']) {
        files.extend(part.strip_prefix('.').filter(|path| path.starts_with("/ui/")).map(str::to_owned));
    }
    assert_eq!(files.len(), 4, "expected the page, a script, a style sheet and an icon: {files:?}");
    for path in &files {
        let file = node.get(path).await;
        assert_eq!(file.status, 200, "{path}");
        assert!(!file.text.is_empty(), "{path}");
        assert_eq!(file.headers["x-content-type-options"], "nosniff", "{path}");
        assert_eq!(file.headers["x-frame-options"], "DENY", "{path}");
        assert_eq!(file.headers["cache-control"], "no-cache", "{path}");
        let policy = &file.headers["content-security-policy"];
        for rule in
            ["default-src 'none'", "script-src 'self'", "connect-src 'self'", "frame-ancestors 'none'"]
        {
            assert!(policy.contains(rule), "{path}: {policy}");
        }
        assert!(!policy.contains("unsafe") && !policy.contains("http"), "{path}: {policy}");
    }
}

/// A browser keeps the files and asks whether they changed.
#[virtual_time::test]
async fn a_file_that_a_browser_has_is_not_sent_again() {
    let node = Node::start().await;
    let first = node.get("/ui/app.js").await;
    let tag = first.headers["etag"].clone();
    let asked = format!("GET /ui/app.js HTTP/1.1\r\nhost: localhost\r\nif-none-match: {tag}\r\n\r\n");
    let mut connection = node.connect().await;
    connection.send(&asked).await;
    let again = connection.reply().await;
    assert_eq!((again.status, again.text.as_str()), (304, ""));
    assert_eq!(again.headers["etag"], tag);
}

#[virtual_time::test]
async fn the_page_is_only_read() {
    let node = Node::start().await;
    for method in ["POST", "PUT", "DELETE"] {
        assert_eq!(node.call(method, "/", Value::Null).await.status, 405, "{method}");
    }
    assert!(node.get("/ui/other.js").await.is(404, "not_found"));
}

#[virtual_time::test]
async fn a_name_that_a_browser_removes_from_a_path_can_be_sent_in_the_query() {
    let node = Node::start().await;
    for name in [".", ".."] {
        let grant = node.post(&format!("/locks/-/acquire?resource={name}"), json!({"clientId": "a"})).await;
        assert_eq!(grant.status, 200, "{}", grant.text);
        let history = node.get(&format!("/locks/-/history?limit=1&resource={name}")).await;
        assert_eq!(history.body["events"][0]["resource"], name, "{}", history.text);
    }
    assert_eq!(node.get("/locks/%2E%2E").await.body["held"], true);
    assert_eq!(node.get("/locks/-").await.body["held"], false);
    assert_eq!(node.get("/locks/-?resource=a&resource=b").await.status, 400);
}

#[virtual_time::test]
async fn an_event_has_the_same_time_of_day_after_a_restart() {
    let node = Node::start().await;
    node.acquire("r", "a").await;
    let time = async |node: &Node| node.get("/locks/r/history").await.body["events"][0]["wallTime"].clone();
    let before = time(&node).await;
    assert!(before.as_str().is_some_and(|time| time.ends_with('Z')), "{before}");
    assert_eq!(time(&node.restart().await).await, before);
}

#[virtual_time::test]
async fn the_status_of_a_lock_names_the_other_locks_of_its_lease() {
    let node = Node::start().await;
    node.post("/acquire", json!({"clientId": "a", "resources": ["x", "y", "z"]})).await;
    node.acquire("alone", "a").await;
    let status = node.get("/locks/y").await.body;
    assert_eq!((&status["resourceCount"], &status["otherResources"]), (&json!(3), &json!(["x", "z"])));
    assert_eq!(node.get("/locks/alone").await.body.get("resourceCount"), None);
}
