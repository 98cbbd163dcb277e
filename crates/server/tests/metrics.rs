//! Tests `docs/metrics.md` and one node's metrics. Those of a cluster under load are in `tests/root/system/cluster/metrics.rs`.

use kunci_harness::http_node::cluster::{replace, three};
use kunci_harness::http_node::{Node, until};
use kunci_harness::virtual_time;
use kunci_server::metrics::page;
use serde_json::json;
use std::collections::BTreeSet;

/// `KUNCI_BLESS=1` writes the page anew.
#[test]
fn the_committed_page_of_metrics_is_what_the_code_has() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/metrics.md");
    if std::env::var_os("KUNCI_BLESS").is_some() {
        std::fs::write(path, page()).unwrap();
    }
    let committed = std::fs::read_to_string(path).unwrap_or_default();
    assert!(committed == page(), "docs/metrics.md differs from the code: write it with KUNCI_BLESS=1");
}

/// Names and labels without their values, as a set.
fn series(text: &str) -> BTreeSet<String> {
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    samples.filter_map(|line| Some(line.rsplit_once(' ')?.0.to_owned())).collect()
}

/// Names of locks, clients and requests make no series, whatever is in them, and the text stays as long.
#[virtual_time::test]
async fn there_are_as_many_series_with_many_names_as_with_one() {
    let node = Node::start().await;
    let mut connection = node.connect().await;
    let mut take = async |name: &str, client: &str| {
        let path = format!("/locks/{name}/acquire");
        let reply = connection.call("POST", &path, json!({ "clientId": client, "requestId": client })).await;
        assert_eq!(reply.status, 200, "{}", reply.text);
    };
    take("first", "first").await;
    let before = node.get("/metrics").await;
    for number in 0..300 {
        take(&format!("n{number}-%22%5C%7B%7D%3D%C3%A9"), &format!("c{number}\"\\{{}}")).await;
    }
    let after = node.get("/metrics").await;

    assert!(after.text.contains("kunci_leases 301\n"), "{}", after.text);
    assert_eq!(series(&before.text), series(&after.text));
    assert!(after.text.len() < before.text.len() + 2_000, "{} {}", before.text.len(), after.text.len());
    assert!(!after.text.contains("n299") && !after.text.contains("c299"));
}

/// Every number of the page is shown by a member, with the labels that the page says.
#[virtual_time::test]
async fn a_node_shows_every_metric_of_the_page_with_its_labels() {
    let (node, other) = tokio::join!(Node::start(), Node::start());
    let alone = node.get("/metrics").await.text;
    assert!(!alone.contains("kunci_cell_"), "{alone}");
    crate::cells::join(&node, "eu", &other).await;
    let of_cell = node.get("/metrics").await.text;
    for row in page().lines().filter(|row| row.starts_with("| `kunci_") || row.starts_with("| `process_")) {
        let mut cells = row.split('|').map(str::trim).skip(1);
        let [name, kind, labels] = [(); 3].map(|()| cells.next().unwrap());
        let name = name.trim_matches('`');
        let text = if name.starts_with("kunci_cell_") { &of_cell } else { &alone };
        assert!(text.contains(&format!("# TYPE {name} {kind}\n")), "{name} isn't shown as a {kind}");
        let labels = labels.split("; ").filter_map(|label| label.split('`').nth(1));
        let labels: BTreeSet<&str> = labels.collect();
        let sample = if kind == "histogram" { format!("{name}_count") } else { name.to_owned() };
        let shown = text
            .lines()
            .find_map(|line| line.strip_prefix(&sample).filter(|rest| rest.starts_with([' ', '{'])));
        let shown = shown.unwrap_or_else(|| panic!("{name} has no sample"));
        let shown =
            shown.split(['{', ',', '}']).filter_map(|pair| pair.split_once("=\"")).map(|(label, _)| label);
        assert_eq!(shown.collect::<BTreeSet<&str>>(), labels, "{name}");
    }
}

/// A restarted node doesn't count the entries that it replays: the previous process has counted them.
#[virtual_time::test]
async fn a_restart_counts_nothing_twice() {
    let node = Node::start().await;
    for name in ["a", "b", "c"] {
        assert_eq!(node.acquire(name, "w").await.status, 200);
    }
    let granted = "kunci_events_total{kind=\"granted\"}";
    assert!(node.get("/metrics").await.text.contains(&format!("{granted} 3\n")));

    let node = node.restart().await;
    until("all is applied", async || node.get("/metrics").await.text.contains("kunci_leases 3\n")).await;
    assert!(node.get("/metrics").await.text.contains(&format!("{granted} 0\n")));
    assert_eq!(node.acquire("d", "w").await.status, 200);
    assert!(node.get("/metrics").await.text.contains(&format!("{granted} 1\n")));
}

/// Otherwise `kunci doctor` and the alerts would report old expiries as new ones.
#[virtual_time::test]
async fn a_new_member_counts_only_what_happens_after_it_has_joined() {
    let [first, _second, third] = three().await;
    let expire = async |name: &str, node: &Node| {
        let asked = json!({"clientId": "w", "leaseDurationMs": 1_000});
        assert_eq!(first.post(&format!("/locks/{name}/acquire"), asked).await.status, 200);
        until("it has expired", async || first.get(&format!("/locks/{name}")).await.body["held"] == false)
            .await;
        let revision = first.get("/cluster").await.body["revision"].as_u64();
        until("the node knows it", async || node.get("/cluster").await.body["revision"].as_u64() >= revision)
            .await;
        let shown = node.get("/metrics").await.text;
        shown
            .lines()
            .find_map(|line| line.strip_prefix("kunci_events_total{kind=\"expired\"} ")?.parse::<u64>().ok())
    };
    assert_eq!(expire("a", &third).await, Some(1));
    assert_eq!(expire("b", &third).await, Some(2));

    let fourth = replace(&first, &third).await;

    assert_eq!(expire("c", &fourth).await, Some(1));
}

#[virtual_time::test]
async fn a_full_state_refuses_an_acquire_by_the_name_of_its_limit_and_no_release() {
    let node = Node::start().await;
    let grant = node.acquire("r", "a").await;
    let change = json!({"replaces": 0, "policy": {"stateBytesMax": 1_000}});
    assert_eq!(node.call("PUT", "/policy", change).await.status, 200);

    let refused = node.acquire("s", "a").await;

    assert!(refused.is(429, "over_limit"), "{}", refused.text);
    assert_eq!((&refused.body["limit"], &refused.body["max"]), (&json!("stateBytesMax"), &json!(1_000)));
    assert_eq!(node.release("r", &grant).await.status, 200);
    let shown = node.get("/metrics").await.text;
    for line in ["\nkunci_state_bytes 128\n", "\nkunci_limits_hit_total{limit=\"stateBytesMax\"} 1\n"] {
        assert!(shown.contains(line), "{line} is missing in {shown}");
    }
}
