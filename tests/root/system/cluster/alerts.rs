//! The alerts of `deploy/` in a real Prometheus, which watches a real cluster.

use crate::helpers::until_seen;
use kunci_harness::cluster::{acquire, refused};
use kunci_harness::processes::Background;
use kunci_harness::{Cluster, free_port, root, until, until_some};
use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

const WAITERS: usize = 300;

/// A running Prometheus; killed when dropped.
struct Prometheus {
    _process: Background,
    http: SocketAddr,
}

impl Prometheus {
    /// Starts it on the configuration of `deploy/`, with these nodes in place of the example's.
    fn start(directory: &Path, nodes: &[SocketAddr]) -> Self {
        let deploy = root().join("deploy/prometheus");
        let example = std::fs::read_to_string(deploy.join("prometheus.yml")).unwrap();
        let targets = nodes.iter().map(|node| format!("\"{node}\"")).collect::<Vec<_>>().join(", ");
        let line = example.lines().find(|line| line.contains("targets:")).unwrap();
        let example = example.replace(line, &format!("      - targets: [{targets}]"));
        // These nodes have neither TLS nor access.
        let secured =
            example.find("    scheme: https").unwrap()..example.find("    static_configs:").unwrap();
        let plain = example.replace(&example[secured], "").replace("interval: 15s", "interval: 1s");
        std::fs::write(directory.join("prometheus.yml"), plain).unwrap();
        std::fs::copy(deploy.join("kunci-rules.yml"), directory.join("kunci-rules.yml")).unwrap();
        let http = SocketAddr::from(([127, 0, 0, 1], free_port()));
        let mut prometheus = Command::new("prometheus");
        prometheus.args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]).current_dir(directory);
        Self { _process: Background::start(prometheus.arg(format!("--web.listen-address={http}"))), http }
    }

    /// A request to its API.
    fn ask(&self, path: &str) -> Option<Value> {
        let mut stream = TcpStream::connect(self.http).ok()?;
        // HTTP/1.0, so that the answer isn't chunked.
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
    }

    /// The alerts that fire.
    fn firing(&self) -> Vec<String> {
        let answer = self.ask("/api/v1/alerts").unwrap_or_default();
        let alerts = answer["data"]["alerts"].as_array().cloned().unwrap_or_default();
        let firing = alerts.iter().filter(|alert| alert["state"] == "firing");
        firing.filter_map(|alert| Some(alert["labels"]["alertname"].as_str()?.to_owned())).collect()
    }

    fn fires(&self, alert: &str) {
        until(&format!("{alert} fires"), || self.firing().iter().any(|firing| firing == alert));
    }
}

/// The rules' own tests cover the minutes for which the alert is pending.
#[test]
fn a_failed_job_has_one_alert_with_its_name() {
    let nodes = Cluster::of(3).start();
    let prometheus = Prometheus::start(nodes.directory(), &[0, 1, 2].map(|index| nodes.address(index)));
    let name = r#"jobs/"a"\b"#;

    refused(1, &format!("exec {name} --cron @yearly --endpoints {} -- false", nodes.address(0)));

    let labels = || {
        let answer = prometheus.ask("/api/v1/alerts").unwrap_or_default();
        let alerts = answer["data"]["alerts"].as_array().into_iter().flatten();
        let labels = alerts.map(|alert| alert["labels"].clone());
        labels.filter(|labels| labels["alertname"] == "KunciJobNeedsAttention").collect::<Vec<_>>()
    };
    until_seen(
        "one alert names the job",
        labels,
        |labels| matches!(&labels[..], [one] if one["resource"] == name && one["job"] == "kunci"),
    );
}

/// Kill the leader, fill a hot queue, stop a holder.  Each is an alert.
#[test]
fn a_dead_leader_a_hot_queue_and_a_stopped_holder_are_alerts() {
    let mut nodes = Cluster::of(3).start();
    let prometheus = Prometheus::start(nodes.directory(), &[0, 1, 2].map(|index| nodes.address(index)));
    until_some("all nodes are scraped, for a while", || {
        let up = prometheus.ask("/api/v1/query?query=min(count_over_time(up%5B10m%5D))")?;
        (up["data"]["result"][0]["value"][1].as_str()?.parse::<u32>().ok()? >= 4).then_some(())
    });
    until_seen("all is well", || prometheus.firing(), Vec::is_empty);

    let leader = nodes.leader();
    nodes.kill(leader);
    prometheus.fires("KunciNodeDown");

    let native = nodes.address(nodes.leader());
    acquire(native, "hot", "w");
    let mut waiting = TcpStream::connect(native).unwrap();
    for number in 0..WAITERS {
        writeln!(waiting, "A hot 30 600 owner=w{number}").unwrap();
    }
    prometheus.fires("KunciQueueGrowing");

    // A stopped holder doesn't renew, so its lease ends a second later.
    let mut holder = TcpStream::connect(native).unwrap();
    writeln!(holder, "A mine 1 try owner=stopped").unwrap();
    prometheus.fires("KunciLeasesExpiring");
}
