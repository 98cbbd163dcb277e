//! Reads the HTTP routes and the metric names of a node, the test server and the fence proxy.

use super::Names;
use super::running::{RunningServers, ask};
use crate::repo::Repo;
use anyhow::Context;
use serde_json::Value;
use std::fs;

// No server lists the routes that are outside its OpenAPI document, so these are tried one by one.
const NODE_ROUTES: [&str; 5] = [
    "GET /",
    "DELETE /terraform/{resource}",
    "LOCK /terraform/{resource}",
    "POST /terraform/{resource}",
    "UNLOCK /terraform/{resource}",
];
const TEST_SERVER_ROUTES: [&str; 8] = [
    "GET /test/journal",
    "POST /test/answers",
    "POST /test/clock",
    "POST /test/hold",
    "POST /test/leader",
    "POST /test/links",
    "POST /test/lose",
    "POST /test/reset",
];
const PROXY_ROUTES: [&str; 3] = ["GET /livez", "GET /metrics", "GET /readyz"];

/// The OpenAPI document that the node serves.
pub(super) fn openapi(servers: &RunningServers) -> anyhow::Result<Value> {
    serde_json::from_str(&ask(&servers.node, "GET /openapi.json")?.1).context("read the node's openapi.json")
}

/// Each route as `server METHOD path`, and each of its documented parameters.
pub(super) fn routes(servers: &RunningServers, openapi: &Value) -> anyhow::Result<Names> {
    let mut names = Names::new();
    for (path, methods) in openapi["paths"].as_object().context("openapi.json has no paths")? {
        for (method, operation) in methods.as_object().into_iter().flatten() {
            let route = format!("node {} {path}", method.to_uppercase());
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                if let (Some(place @ ("query" | "header")), Some(name)) =
                    (parameter["in"].as_str(), parameter["name"].as_str())
                {
                    names.insert(format!("{route} {place} {name}"));
                }
            }
            names.insert(route);
        }
    }
    for (server, address, routes) in [
        ("node", &servers.node, &NODE_ROUTES[..]),
        ("test-server", &servers.node, &TEST_SERVER_ROUTES),
        ("fence-proxy", &servers.proxy_admin, &PROXY_ROUTES),
    ] {
        for route in routes {
            let (status, _) = ask(address, &route.replace("{resource}", "r"))?;
            if !matches!(status, 404 | 405) {
                names.insert(format!("{server} {route}"));
            }
        }
    }
    Ok(names)
}

/// Each metric as `name type`, and each of its labels as `name{label}`.
pub(super) fn metrics(repo: &Repo, servers: &RunningServers) -> anyhow::Result<Names> {
    // A running node shows some series only after their first event. A test keeps this page equal to the code.
    let page = fs::read_to_string(repo.root().join("docs/metrics.md")).context("read docs/metrics.md")?;
    let (_, scraped) = ask(&servers.proxy_admin, "GET /metrics")?;
    Ok(page.lines().flat_map(of_table_row).chain(scraped.lines().flat_map(of_scraped_line)).collect())
}

fn of_table_row(row: &str) -> Vec<String> {
    let cells: Vec<&str> = row.split('|').map(str::trim).collect();
    let ["", name, kind @ ("counter" | "gauge" | "histogram"), labels, ..] = cells[..] else {
        return Vec::new();
    };
    let name = name.trim_matches('`');
    let labels = labels.split(';').filter_map(|label| label.split('`').nth(1));
    labels.map(|label| format!("{name}{{{label}}}")).chain([format!("{name} {kind}")]).collect()
}

fn of_scraped_line(line: &str) -> Vec<String> {
    if let Some(name_and_type) = line.strip_prefix("# TYPE ") {
        return vec![name_and_type.to_owned()];
    }
    let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) else {
        return Vec::new();
    };
    let labels = labels.split(',').filter_map(|pair| pair.split_once('='));
    labels.map(|(label, _)| format!("{name}{{{label}}}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_and_a_scrape_give_the_same_names() {
        let scraped = ["# HELP n Of {a=b}.", r#"n{op="get",code="ok"} 1"#, "# TYPE n counter"];
        let names = ["n{op}", "n{code}", "n counter"];

        assert_eq!(of_table_row("| `n` | counter | `op`: `get`, `put`; `code` | Calls. |"), names);
        assert_eq!(Vec::from_iter(scraped.into_iter().flat_map(of_scraped_line)), names);
        assert_eq!(of_table_row("| `granted` | acquire | The caller holds it. |"), [""; 0]);
    }
}
