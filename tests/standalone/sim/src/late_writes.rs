//! S11 (no late writes): the last test of some runs. It holds up writes without a request id, while their connections stay open, and
//! then looks for their effects. It causes no other fault, so it knows how long each write was held up inside the cluster.

use crate::http::{self, CallFrom};
use crate::network::{CLIENTS, HostNetwork, RouteQuality, SimStream};
use crate::report::RarePath;
use crate::simulation::Simulation;
use ::http::Method;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

const HOST: &str = "late";
/// The names that the writes lock.
const NAMES: [&str; 6] = ["late-open", "late-new", "late-native", "late-http", "late-resent", "late-etcd"];
/// The last of those names, in base64.
const ETCD_KEY: &str = "bGF0ZS1ldGNk";
/// A pause and the delay of a link, which exceed the bound only together. The link often survives both.
const SHORT_PAUSE: Duration = Duration::from_millis(520);
const SLOW_LINK: Duration = Duration::from_millis(500);
const QUICK_LINK: Duration = Duration::from_millis(1);
/// How long a cluster takes to have a leader again, and to carry out whatever it still has.
const SETTLED_AFTER: Duration = Duration::from_secs(4);
const ENDS_WITHIN: Duration = Duration::from_secs(60);

/// A client of the one node that holds its writes up.
struct LateWriter<'a> {
    sim: &'a Simulation,
    host: HostNetwork,
    node: String,
}

/// Runs the test on a cluster that is well.
pub(crate) async fn run(sim: &Simulation) {
    let names = sim.names();
    let Some(node) = sim.random("late node").pick(&names).cloned() else { return };
    sim.tell(|| format!("trial: late writes at {node}"));
    let writer = LateWriter { sim, host: sim.network().attach_host(HOST), node };
    for from in names.iter().map(String::as_str).chain([HOST]) {
        writer.set_delay(from, QUICK_LINK);
    }
    if !matches!(timeout(ENDS_WITHIN, writer.check()).await, Ok(Some(()))) {
        sim.broken("l4_serves", || "the trial of late writes wasn't served".to_owned());
    }
}

impl LateWriter<'_> {
    async fn check(&self) -> Option<()> {
        self.sim.reset_policy().await;
        let lease = self.served(Method::POST, "/v3/lease/grant", Some(&json!({ "TTL": 300 }))).await;
        let (open, resending) = (self.greeted().await?, self.greeted().await?);

        let mut connections = self.hold_up(open, resending, &lease["ID"]).await?;

        for connection in &mut connections {
            let is_late = answer(connection).await.is_some_and(|text| text.contains("held the request up"));
            self.sim.counts().add_path(RarePath::LateWriteRefused, u64::from(is_late));
        }
        for name in NAMES {
            if self.served(Method::GET, &format!("/locks/{name}"), None).await["held"] != false {
                self.sim
                    .broken("s11_late_writes", || format!("a late write at {} has locked {name}", self.node));
            }
        }
        let mut later = self.send(&set("late-never")).await?;
        if let Some(text) = answer(&mut later).await.filter(|text| !text.starts_with("+OK")) {
            self.sim.broken("s11_late_writes", || format!("a write on a new connection is answered {text}"));
        }
        Some(())
    }

    /// Sends the writes to a node that stands still, and lets it go on. Returns their connections.
    async fn hold_up(
        &self,
        mut open: SimStream,
        mut resending: SimStream,
        etcd_lease: &Value,
    ) -> Option<Vec<SimStream>> {
        let mut random = self.sim.random("late writes");
        let (_, node) = self.sim.running().into_iter().find(|(name, _)| *name == self.node)?;
        let is_on_link =
            self.sim.leader()?.0 != self.node && self.sim.names().len() > 2 && random.below(2) == 0;
        if is_on_link {
            self.set_delay(&self.node, SLOW_LINK);
            // A link ends after a second of silence, so the pause mustn't follow the gap that this causes.
            sleep(Duration::from_millis(random.between(500, 1_250))).await;
        }
        if is_on_link || random.below(2) == 0 {
            node.process.pause();
        } else {
            node.process.suspend();
        }
        open.write_all(set(NAMES[0]).as_bytes()).await.ok()?;
        let mut connections = vec![open];
        for write in [
            set(NAMES[1]),
            format!("A {} 300 try\n", NAMES[2]),
            post(
                &format!("/locks/{}/acquire", NAMES[3]),
                &json!({ "clientId": HOST, "leaseDurationMs": 300_000 }),
            ),
            post("/v3/kv/put", &json!({ "key": ETCD_KEY, "lease": etcd_lease })),
        ] {
            connections.push(self.send(&write).await?);
        }
        let pause =
            if is_on_link { SHORT_PAUSE } else { Duration::from_millis(random.between(1_020, 3_000)) };
        sleep(pause).await;
        node.process.resume();
        if !is_on_link {
            // A paused machine may drop a write, which the client's kernel then sends again. The node may have closed the connection.
            sleep(Duration::from_millis(random.between(50, 2 * pause.as_millis() as u64))).await;
            drop(resending.write_all(set(NAMES[4]).as_bytes()).await);
            connections.push(resending);
        }
        sleep(SETTLED_AFTER).await;
        self.set_delay(&self.node, QUICK_LINK);
        sleep(SLOW_LINK).await;
        Some(connections)
    }

    /// Sets the delay of what a host sends to the nodes. Its way to the client becomes quick.
    fn set_delay(&self, from: &str, delay: Duration) {
        let quality = |delay| RouteQuality { delay, jitter: Duration::ZERO, loss_ppm: 0 };
        self.sim.network().set_quality(from, HOST, quality(QUICK_LINK));
        for to in self.sim.names() {
            self.sim.network().set_quality(from, &to, quality(delay));
        }
    }

    /// A Redis connection that has had an answer.
    async fn greeted(&self) -> Option<SimStream> {
        let mut connection = self.send("*1\r\n$4\r\nPING\r\n").await?;
        answer(&mut connection).await.map(|_| connection)
    }

    async fn send(&self, text: &str) -> Option<SimStream> {
        let mut connection = self.host.connect(&format!("{}:{CLIENTS}", self.node)).await.ok()?;
        connection.write_all(text.as_bytes()).await.ok().map(|()| connection)
    }

    /// Repeats a call until it succeeds.
    async fn served(&self, method: Method, path: &str, body: Option<&Value>) -> Value {
        let (from, address) =
            (CallFrom { host: &self.host, token: None }, format!("{}:{CLIENTS}", self.node));
        loop {
            match http::call(from, &address, method.clone(), path, body).await {
                Ok(answer) if answer.status == 200 => return answer.body,
                Ok(_) | Err(_) => sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

fn set(key: &str) -> String {
    format!("*4\r\n$5\r\nSETEX\r\n${}\r\n{key}\r\n$3\r\n300\r\n$1\r\nv\r\n", key.len())
}

fn post(path: &str, body: &Value) -> String {
    let length = body.to_string().len();
    format!(
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    )
}

/// What has come on a connection; `None` if it has ended.
async fn answer(connection: &mut SimStream) -> Option<String> {
    let mut bytes = Vec::with_capacity(4 << 10);
    connection.read_buf(&mut bytes).await.ok().filter(|count| *count > 0)?;
    // The simulated network may deliver an answer in pieces.
    while let Ok(Ok(1..)) = timeout(Duration::from_millis(5), connection.read_buf(&mut bytes)).await {}
    String::from_utf8(bytes).ok()
}
