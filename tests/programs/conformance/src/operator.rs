//! Queries and changes a cluster through the command line, as an operator does.
//!
//! These commands bypass the proxies, so faults of a client's network don't affect them.

use crate::nodes::endpoints;
use crate::wait::until_ok;
use anyhow::{Context, ensure};
use kunci_harness::HANG;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

/// The files by which clients prove that they are the caller `worker`.
pub(crate) const TOKEN_FILE: &str = "worker.token";
pub(crate) const CERT_FILE: &str = "client-worker.pem";
pub(crate) const KEY_FILE: &str = "client-worker.key";

pub(crate) struct ClusterOperator {
    kunci: PathBuf,
    directory: PathBuf,
    endpoints: String,
    is_secure: bool,
    /// The id of the access token that `worker` got last.
    token_id: Option<String>,
}

impl ClusterOperator {
    pub(crate) fn new(kunci: &Path, directory: &Path, addresses: &[SocketAddr], is_secure: bool) -> Self {
        let (kunci, directory) = (kunci.to_owned(), directory.to_owned());
        Self { kunci, directory, endpoints: endpoints(addresses), is_secure, token_id: None }
    }

    /// Sends later commands to these nodes.
    pub(crate) fn use_endpoints(&mut self, addresses: &[SocketAddr]) {
        self.endpoints = endpoints(addresses);
    }

    /// The command `kunci guard` up to its `--`.
    pub(crate) fn guardian(&self) -> Command {
        let mut command = Command::new(&self.kunci);
        command.args(["guard", "--endpoints", &self.endpoints, "--"]);
        command
    }

    /// Runs `kunci` in the cluster's directory. Arguments are separated by spaces, and percent-encoded like names in a scenario.
    pub(crate) fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(&self.kunci);
        command
            .args(arguments.split(' ').map(|word| percent_decode_str(word).decode_utf8_lossy().into_owned()));
        command.env_clear().current_dir(&self.directory).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Runs a command as the cluster's administrator, and returns its JSON.
    pub(crate) async fn run(&self, arguments: &str) -> anyhow::Result<Value> {
        let mut command = self.command(arguments);
        command.arg("--json").env("KUNCI_ENDPOINTS", &self.endpoints);
        if self.is_secure {
            command.env("KUNCI_CA_FILE", "ca.pem");
        }
        if self.directory.join("admin.token").exists() {
            command.env("KUNCI_ACCESS_TOKEN_FILE", "admin.token");
        }
        let output = timeout(HANG, command.output()).await;
        let output = output.with_context(|| format!("`kunci {arguments}` doesn't end"))??;
        let (stdout, stderr) =
            (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success(), "`kunci {arguments}` failed: {stdout}{stderr}");
        serde_json::from_str(&stdout).with_context(|| format!("`kunci {arguments}` wrote no JSON: {stdout}"))
    }

    /// Repeats a command that is refused while the members or the leader change.
    pub(crate) async fn insist(&self, arguments: &str) -> anyhow::Result<Value> {
        until_ok(async || self.run(arguments).await).await
    }

    /// The index of the node that leads, once one serves.
    pub(crate) async fn leader(&self) -> anyhow::Result<usize> {
        until_ok(async || {
            self.run("policy").await?;
            let id = self.run("cluster status").await?["leader"].as_u64().context("no node leads")?;
            Ok(usize::try_from(id)? - 1)
        })
        .await
    }

    pub(crate) async fn status(&self, resource: &str) -> anyhow::Result<Value> {
        self.run(&format!("status {resource}")).await
    }

    /// The owners of the waiters whose clients are connected, in the order of the queue.
    pub(crate) async fn attached_waiters(&self, resource: &str) -> anyhow::Result<Vec<String>> {
        let queue = self.run(&format!("queue {resource}")).await?;
        let waiters = queue["waiters"].as_array().context("the queue has no waiters")?;
        let attached = waiters.iter().filter(|waiter| waiter["attached"] == true);
        Ok(attached.filter_map(|waiter| waiter["owner"].as_str()).map(str::to_owned).collect())
    }

    /// How often the resource was granted.
    pub(crate) async fn grants(&self, resource: &str) -> anyhow::Result<usize> {
        let history = self.run(&format!("history {resource}")).await?;
        let events = history["events"].as_array().context("the history has no events")?;
        Ok(events.iter().filter(|event| event["kind"] == "granted").count())
    }

    /// How many resources are held or waited for, up to 1,000.
    pub(crate) async fn locks(&self) -> anyhow::Result<usize> {
        Ok(self.run("ls --limit 1000").await?["locks"].as_array().context("the list has no locks")?.len())
    }

    pub(crate) async fn force_release(&self, resource: &str) -> anyhow::Result<()> {
        let token = &self.status(resource).await?["fencingToken"];
        self.run(&format!("force-release {resource} --now --token {token} --reason conformance"))
            .await
            .map(drop)
    }

    /// Starts a plain forced release, which ends when the lock has passed on.
    pub(crate) async fn begin_force_release(&self, resource: &str) -> anyhow::Result<()> {
        let token = &self.status(resource).await?["fencingToken"];
        let mut command =
            self.command(&format!("force-release {resource} --token {token} --reason conformance"));
        let mut child = command.env("KUNCI_ENDPOINTS", &self.endpoints).stderr(Stdio::piped()).spawn()?;
        // Its first line says what it waits for. The lease stays forced without the command.
        let mut lines = BufReader::new(child.stderr.take().context("it has no standard error")?).lines();
        let said = timeout(HANG, lines.next_line()).await??.unwrap_or_default();
        ensure!(said.contains("waiting for"), "`kunci force-release` doesn't wait: {said}");
        Ok(())
    }

    /// Makes the cluster's authority, one certificate for all nodes, one for `worker`, and a second authority that the cluster
    /// doesn't trust.
    pub(crate) async fn make_certificates(&self, host: IpAddr) -> anyhow::Result<()> {
        fs::create_dir(self.directory.join("other"))?;
        self.run("cert ca --dir other").await?;
        self.run("cert ca").await?;
        self.run(&format!("cert node 1 --host {host}")).await?;
        self.run("cert client worker").await.map(drop)
    }

    /// Makes the caller `worker`, which may lock the resources that begin with `r`.
    pub(crate) async fn make_caller(&mut self) -> anyhow::Result<()> {
        self.insist("access role put worker --rule lock,read%20prefix%20r").await?;
        self.accept_certificate_of("worker").await?;
        self.rotate_token().await
    }

    /// Writes a new access token to the clients' file, and then revokes the previous one.
    pub(crate) async fn rotate_token(&mut self) -> anyhow::Result<()> {
        let made = self.insist(&format!("access token new worker --file {TOKEN_FILE}")).await?;
        let id = made["id"].as_str().context("the new access token has no id")?;
        if let Some(old) = self.token_id.replace(id.to_owned()) {
            self.run(&format!("access token remove {old}")).await?;
        }
        Ok(())
    }

    /// Writes a new certificate to the clients' files, and then makes the cluster accept it in place of the previous one.
    pub(crate) async fn rotate_certificate(&self) -> anyhow::Result<()> {
        self.run("cert client next").await?;
        fs::rename(self.directory.join("client-next.pem"), self.directory.join(CERT_FILE))?;
        fs::rename(self.directory.join("client-next.key"), self.directory.join(KEY_FILE))?;
        self.accept_certificate_of("next").await
    }

    async fn accept_certificate_of(&self, name: &str) -> anyhow::Result<()> {
        let put = format!("access caller put worker --role worker --identity uri:urn:kunci:caller:{name}");
        self.insist(&put).await.map(drop)
    }
}
