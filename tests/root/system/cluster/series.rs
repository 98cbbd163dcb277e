//! The metrics in alerts, panels and docs exist on a fresh node.

use kunci_harness::node::metrics_text;
use kunci_harness::{Cluster, root, until_some};
use serde_json::Value;
use std::collections::BTreeMap;

/// Labels that Prometheus gives, or that a histogram has by itself.
const NOT_OURS: [&str; 3] = ["job", "instance", "le"];

type Labels = BTreeMap<String, String>;
/// Labels, each with its values.
type Lists = Vec<(String, Vec<String>)>;

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// `a="x",b=~"y"` as label, operator and value.
fn matchers(text: &str) -> Vec<(String, String, String)> {
    let parts: Vec<&str> = text.split('"').collect();
    let pairs = parts.chunks_exact(2).map(|pair| {
        let name = pair[0].trim_matches([',', ' ']);
        let end = name.find(['=', '!']).unwrap();
        (name[..end].to_owned(), name[end..].to_owned(), pair[1].to_owned())
    });
    pairs.collect()
}

/// The metrics in an expression, each with the text between its braces.
fn selectors(expression: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let is_of_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let mut rest = expression;
    while let Some(at) = rest.find("kunci_").into_iter().chain(rest.find("process_")).min() {
        let end = rest[at..].find(|letter| !is_of_name(letter)).map_or(rest.len(), |end| at + end);
        let (name, after) = (&rest[at..end], &rest[end..]);
        let braces = after.strip_prefix('{').and_then(|after| after.split_once('}'));
        found.push((name.to_owned(), braces.map_or("", |(inside, _)| inside).to_owned()));
        rest = after;
    }
    found
}

/// Every combination of labels that a selector matches; `x|y` gives one for each value.
fn wanted(inside: &str) -> Vec<Labels> {
    let mut all = vec![Labels::new()];
    for (name, operator, value) in matchers(inside) {
        if NOT_OURS.contains(&name.as_str()) {
            continue;
        }
        assert!(["=", "=~"].contains(&operator.as_str()), "{inside}: teach this test about {operator}");
        let values = value.split('|');
        all = values
            .flat_map(|value| {
                let with = |labels: &Labels| {
                    labels.clone().into_iter().chain([(name.clone(), value.to_owned())]).collect::<Labels>()
                };
                all.iter().map(with).collect::<Vec<_>>()
            })
            .collect();
    }
    all
}

fn series_of(text: &str) -> Vec<(String, Labels)> {
    let lines = text.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    let series = lines.map(|line| {
        let (series, _) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        let labels = matchers(labels.trim_end_matches('}'));
        (name.to_owned(), labels.into_iter().map(|(name, _, value)| (name, value)).collect())
    });
    series.collect()
}

fn expressions() -> Vec<String> {
    fn look(value: &Value, found: &mut Vec<String>) {
        match value {
            Value::Object(fields) => {
                let named = ["expr", "definition"].iter().filter_map(|name| fields.get(*name)?.as_str());
                found.extend(named.map(str::to_owned));
                fields.values().for_each(|value| look(value, found));
            }
            Value::Array(items) => items.iter().for_each(|value| look(value, found)),
            _ => {}
        }
    }
    // The rest of the file names no metrics, so the whole text can be searched.
    let mut found = vec![read("deploy/prometheus/kunci-rules.yml")];
    look(&serde_json::from_str(&read("deploy/grafana/kunci.json")).unwrap(), &mut found);
    found
}

/// Each metric of docs/metrics.md with the values that it lists for a label.
fn documented() -> Vec<(String, Lists)> {
    let page = read("docs/metrics.md");
    let rows = page.lines().filter_map(|line| {
        let cells: Vec<&str> = line.strip_prefix("| `")?.split(" | ").collect();
        let [name, kind, labels, ..] = cells[..] else { return None };
        let is_metric = ["counter", "gauge", "histogram"].contains(&kind);
        is_metric.then(|| {
            let name = name.trim_matches('`').to_owned();
            let suffix = if kind == "histogram" { "_count" } else { "" };
            let lists = labels.split("; ").filter_map(|label| label.split_once(": "));
            let lists = lists.map(|(label, values)| {
                let values = values.split('`').skip(1).step_by(2).map(str::to_owned);
                (label.trim_matches('`').to_owned(), values.collect())
            });
            (format!("{name}{suffix}"), lists.collect())
        })
    });
    rows.collect()
}

/// Prometheus' `increase` misses the event that creates a series, so every series must exist from the start.
#[test]
fn a_fresh_node_shows_every_series_that_alerts_panels_and_docs_name() {
    let nodes = Cluster::of(1).start();
    let text = until_some("it serves", || {
        Some(metrics_text(nodes.address(0))).filter(|text| text.contains("\nkunci_serving 1\n"))
    });
    let there = series_of(&text);
    let is_there = |name: &str, labels: &Labels| {
        there.iter().any(|(found, has)| {
            found == name && labels.iter().all(|(label, value)| has.get(label) == Some(value))
        })
    };
    let mut missing = Vec::new();
    let mut looked_for = 0;
    for (name, inside) in expressions().iter().flat_map(|expression| selectors(expression)) {
        // A job's state is in `/metrics/jobs`, and no alert takes its increase.
        if name == "kunci_job_state" {
            continue;
        }
        for labels in wanted(&inside) {
            looked_for += 1;
            if !is_there(&name, &labels) {
                missing.push(format!("deploy/: {name}{labels:?}"));
            }
        }
    }
    // A lone cluster has no metrics of cells.
    for (name, lists) in documented().into_iter().filter(|(name, _)| !name.starts_with("kunci_cell_")) {
        let one_each = lists.iter().flat_map(|(label, values)| {
            values.iter().map(|value| Labels::from([(label.clone(), value.clone())]))
        });
        for labels in one_each.chain([Labels::new()]) {
            looked_for += 1;
            if !is_there(&name, &labels) {
                missing.push(format!("docs/metrics.md: {name}{labels:?}"));
            }
        }
    }
    assert!(looked_for > 150, "only {looked_for} series are looked for");
    assert!(missing.is_empty(), "a fresh node doesn't show:\n{}", missing.join("\n"));
}

#[test]
fn selectors_are_taken_apart_by_their_alternatives() {
    let found = selectors("sum(rate(kunci_a{x=\"1\", y=~\"2|3\"}[1m])) / kunci_b > process_c");
    let names: Vec<_> = found.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names, ["kunci_a", "kunci_b", "process_c"]);
    let wanted = wanted(&found[0].1);
    assert_eq!(wanted.len(), 2);
    assert!(wanted.iter().all(|labels| labels["x"] == "1"));
}
