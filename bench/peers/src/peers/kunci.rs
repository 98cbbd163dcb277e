//! kunci: three nodes, `kunci-client`.

use crate::driver::{CONNECTIONS, Caller, System, TTL};
use crate::servers::{Servers, Site, until};
use anyhow::{Context, bail, ensure};
use async_trait::async_trait;
use kunci_client::unstable::Calls;
use kunci_client::unstable::api::{Proof, Renewed};
use kunci_client::{Client, HeldLock, ResourceName};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A limit on waiters that no workload reaches.
const WAITERS_MAX: u32 = 20_000;

/// The replication mode.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replication {
    Quorum,
    Priority,
}

/// Three nodes.
pub(crate) struct Kunci {
    servers: Servers,
    program: PathBuf,
    listen: [SocketAddr; 3],
}

impl Kunci {
    pub(crate) async fn start(
        program: &Path,
        site: Site<'_>,
        replication: Replication,
    ) -> anyhow::Result<Self> {
        let ([listen, peer], directory) = (site.addresses()?, site.directory);
        let mut servers = Servers::default();
        for node in 0..3 {
            let mut command = site.command(node, program);
            command.args(["server", "--wait-for-cluster", "--log-level", "warn"]);
            // A node in a network namespace has no loopback address, so it needs these flags. Only this program can reach it.
            command.args(["--without-tls", "--without-access"]);
            command.args(["--protocols", "http,native,redis,etcd"]);
            if replication == Replication::Priority {
                let peers = peer.map(|address| address.to_string()).join(",");
                command.args(["--replication", "priority", "--peers", &peers]);
            }
            command.arg("--data").arg(directory.join(format!("node-{node}")));
            for (setting, address) in [("--listen", listen[node]), ("--peer", peer[node])] {
                command.arg(setting).arg(address.to_string());
            }
            servers.start(&mut command, &directory.join(format!("node-{node}.log")))?;
        }
        let kunci = Self { servers, program: program.to_owned(), listen };
        kunci.retried("form a cluster", &["cluster", "init", "--open"]).await?;
        for address in peer[1..].iter().filter(|_| replication == Replication::Quorum) {
            kunci.retried("add a member", &["cluster", "add", &address.to_string()]).await?;
        }
        // The nodes of a priority cluster join by themselves.
        for address in listen {
            until("see a node serve", || async { kunci.command_output(&["ready"], address) }).await?;
        }
        kunci.raise_limits()?;
        Ok(kunci)
    }

    /// Where each node serves clients, in the order of its servers.
    pub(crate) fn addresses(&self) -> [SocketAddr; 3] {
        self.listen
    }

    async fn retried(&self, what: &str, arguments: &[&str]) -> anyhow::Result<String> {
        until(what, || async { self.command_output(arguments, self.listen[0]) }).await
    }

    /// Runs a `kunci` command against the node at `address`, and returns its output.
    fn command_output(&self, arguments: &[&str], address: SocketAddr) -> anyhow::Result<String> {
        let output = Command::new(&self.program)
            .args(arguments)
            .args(["--endpoints", &address.to_string()])
            .output()
            .context("run kunci")?;
        ensure!(
            output.status.success(),
            "kunci {}: {}",
            arguments.join(" "),
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Raises the one limit of the policy that a workload exceeds: that of the longest queue.
    fn raise_limits(&self) -> anyhow::Result<()> {
        let url = format!("http://{}/policy", self.listen[0]);
        let mut answer: Value = ureq::get(&url).call()?.body_mut().read_json().context("read the policy")?;
        let mut policy = answer["policy"].take();
        policy["waitersPerResourceMax"] = WAITERS_MAX.into();
        let change = json!({ "policy": policy, "replaces": answer["policyRevision"] });
        ureq::put(&url).send_json(change).context("change the policy")?;
        Ok(())
    }
}

#[async_trait]
impl System for Kunci {
    fn servers(&mut self) -> &mut Servers {
        &mut self.servers
    }

    async fn callers(&self, count: usize) -> anyhow::Result<Vec<Box<dyn Caller>>> {
        let addresses = self.listen.map(|address| address.to_string());
        let mut clients = Vec::new();
        // Each client keeps a connection to each node and asks the leader.
        for _ in 0..count.min(CONNECTIONS) {
            clients.push(
                Client::builder().best_effort(true).connect(addresses.clone()).await.context("connect")?,
            );
        }
        Ok((0..count)
            .map(|caller| {
                let client = clients[caller % clients.len()].clone();
                Box::new(OneCaller { client, held: HashMap::new() }) as Box<dyn Caller>
            })
            .collect())
    }

    async fn leader(&self) -> anyhow::Result<usize> {
        for asked in self.listen {
            let Ok(printed) = self.command_output(&["cluster", "status", "--json"], asked) else { continue };
            let status: Value = serde_json::from_str(&printed).context("read the cluster's status")?;
            let leads = |node: &&Value| node["id"].is_u64() && node["id"] == status["leader"];
            let leader = status["nodes"].as_array().into_iter().flatten().find(leads);
            let address = leader.and_then(|node| node["address"].as_str()).unwrap_or_default();
            if let Some(place) = self.listen.iter().position(|own| address.ends_with(&own.to_string())) {
                return Ok(place);
            }
        }
        bail!("no node says who leads")
    }

    fn commands_and_entries(&self) -> anyhow::Result<Option<[f64; 2]>> {
        let mut sums = [0.0; 2];
        for address in self.listen {
            let metrics =
                ureq::get(format!("http://{address}/metrics")).call()?.body_mut().read_to_string()?;
            for (sum, name) in
                sums.iter_mut().zip(["kunci_batch_commands_sum ", "kunci_batch_commands_count "])
            {
                // A node that has never led may not have these metrics.
                let figure = metrics.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("0");
                *sum += figure.parse::<f64>().with_context(|| format!("read {name}"))?;
            }
        }
        Ok(Some(sums))
    }
}

struct OneCaller {
    client: Client,
    held: HashMap<String, HeldLock>,
}

#[async_trait]
impl Caller for OneCaller {
    async fn acquire(&mut self, resource: &str) -> anyhow::Result<()> {
        let lock = self.client.lock(resource).ttl(TTL).acquire().await?;
        self.held.insert(resource.to_owned(), lock);
        Ok(())
    }

    async fn renew(&mut self, resource: &str) -> anyhow::Result<()> {
        let lock = self.held.get(resource).context("it isn't held")?;
        let proof = Proof::LeaseId(lock.lease_id());
        let renewed = Renewed { resource: ResourceName::parse(resource)?, proof, ttl: None };
        Calls::of(&self.client).renew(renewed).await?;
        Ok(())
    }

    async fn release(&mut self, resource: &str) -> anyhow::Result<()> {
        let lock = self.held.remove(resource).context("it isn't held")?;
        Ok(lock.release().await?)
    }
}
