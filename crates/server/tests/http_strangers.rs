//! Requests with a foreign host name, from another site, or with unknown parameters.

use kunci_harness::http_node::{Node, Reply};
use kunci_harness::virtual_time;
use kunci_server::http::{HttpLimits, openapi_json};
use serde_json::{Value, json};

const BODY: &str = r#"{"clientId":"page"}"#;

async fn ask(node: &Node, version: &str, headers: &str) -> Reply {
    let length = BODY.len();
    let mut connection = node.connect().await;
    let head = format!("POST /locks/r/acquire HTTP/{version}\r\n{headers}content-type: application/json\r\n");
    connection.send(&format!("{head}content-length: {length}\r\n\r\n{BODY}")).await;
    connection.reply().await
}

/// A site may let its own name lead to 127.0.0.1: then a browser takes its pages for this node's.
#[virtual_time::test]
async fn a_node_on_loopback_accepts_only_loopback_or_configured_host_names() {
    let limits = HttpLimits { hosts: vec!["locks.example.org".to_owned()], ..HttpLimits::default() };
    let node = Node::start_with(limits).await;
    for host in [
        "evil.example",
        "evil.example:7400",
        "localhost.evil.example",
        "127.0.0.1.evil.example",
        "locks.example.org.evil.example",
        "10.0.0.5:7400",
        "0.0.0.0",
    ] {
        let refused = ask(&node, "1.1", &format!("host: {host}\r\n")).await;
        assert!(refused.is(403, "host_not_allowed"), "{host}: {}", refused.text);
        assert!(refused.body["detail"].as_str().unwrap().contains("--http-hosts"), "{}", refused.text);
        let mut reader = node.connect().await;
        reader.send(&format!("GET /events HTTP/1.1\r\nhost: {host}\r\n\r\n")).await;
        assert_eq!(reader.reply().await.status, 403, "{host}");
    }
    assert_eq!(node.get("/locks/r").await.body["held"], false);
    for host in
        ["localhost", "a.localhost:1", "127.0.0.1:7400", "127.1.2.3", "[::1]:7400", "LOCKS.example.org", ""]
    {
        let mut reader = node.connect().await;
        let (version, header) =
            if host.is_empty() { ("1.0", String::new()) } else { ("1.1", format!("host: {host}\r\n")) };
        reader.send(&format!("GET /locks/r HTTP/{version}\r\n{header}\r\n")).await;
        assert_eq!(reader.reply().await.status, 200, "{host}");
    }
}

#[virtual_time::test]
async fn a_missing_repeated_or_malformed_host_header_is_refused() {
    let node = Node::start().await;
    for headers in [
        "",
        "host: localhost\r\nhost: localhost\r\n",
        "host: localhost\r\nhost: evil.example\r\n",
        "host:\r\n",
        "host: localhost, evil.example\r\n",
        "host: user@localhost\r\n",
        "host: localhost:99999\r\n",
    ] {
        let refused = ask(&node, "1.1", headers).await;
        assert!(refused.is(400, "invalid") && refused.body["field"] == "Host", "{headers}: {}", refused.text);
    }
    let mut absolute = node.connect().await;
    absolute.send("GET http://evil.example/locks/r HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
    assert!(absolute.reply().await.is(403, "host_not_allowed"));
}

#[virtual_time::test]
async fn cross_site_browser_requests_are_refused_and_same_origin_ones_are_served() {
    let node = Node::start().await;
    for headers in [
        "origin: http://evil.example\r\n",
        "origin: http://evil.example:7400\r\n",
        "origin: null\r\n",
        "origin: http://localhost\r\nsec-fetch-site: cross-site\r\n",
        "sec-fetch-site: cross-site\r\nsec-fetch-mode: no-cors\r\n",
    ] {
        let refused = ask(&node, "1.1", &format!("host: localhost\r\n{headers}")).await;
        assert!(refused.is(403, "host_not_allowed"), "{headers}: {}", refused.text);
    }
    let mut asks_first = node.connect().await;
    asks_first
        .send(
            "OPTIONS /locks/r/acquire HTTP/1.1\r\nhost: localhost\r\norigin: http://localhost:3000\r\n\
             access-control-request-method: POST\r\naccess-control-request-private-network: true\r\n\r\n",
        )
        .await;
    let response = asks_first.reply().await;
    assert!(
        response.status == 405 && !response.headers.keys().any(|name| name.starts_with("access-control")),
        "{response:?}"
    );

    // The dashboard's own requests have these headers, and any page may link to the dashboard.
    let own = "host: localhost:7400\r\norigin: http://localhost:7400\r\nsec-fetch-site: same-origin\r\n";
    assert_eq!(ask(&node, "1.1", own).await.status, 200);
    let mut link = node.connect().await;
    let followed = "sec-fetch-site: cross-site\r\nsec-fetch-mode: navigate\r\n";
    link.send(&format!("GET / HTTP/1.1\r\nhost: localhost\r\n{followed}\r\n")).await;
    assert_eq!(link.reply().await.status, 200);
}

/// Whoever misspells a parameter learns it, whatever the call.
#[virtual_time::test]
async fn every_call_refuses_parameters_that_it_does_not_know_or_that_come_twice() {
    let node = Node::start().await;
    let document: Value = serde_json::from_str(openapi_json()).unwrap();
    for (path, calls) in document["paths"].as_object().unwrap() {
        let path = path.replace("{resource}", "r");
        for (method, call) in calls.as_object().unwrap() {
            let method = method.to_uppercase();
            let body = if method == "GET" { Value::Null } else { json!({}) };
            let unknown = node.call(&method, &format!("{path}?nonsense=1"), body.clone()).await;
            assert!(
                unknown.is(400, "invalid") && unknown.body["field"] == "nonsense",
                "{method} {path}: {unknown:?}"
            );
            for parameter in call["parameters"].as_array().into_iter().flatten() {
                let name = parameter["name"].as_str().unwrap();
                if parameter["in"] == "query" {
                    let twice = node.call(&method, &format!("{path}?{name}=1&{name}=1"), body.clone()).await;
                    assert!(
                        twice.is(400, "invalid") && twice.body["field"] == name,
                        "{path} {name}: {twice:?}"
                    );
                }
            }
        }
    }
}
