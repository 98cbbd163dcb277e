//! Starts a client's driver, and gives it its addresses and files.

use super::ScenarioChecker;
use crate::driver::Driver;
use crate::nodes::{NODES, endpoints};
use crate::operator::{CERT_FILE, KEY_FILE, TOKEN_FILE};
use crate::proxy;
use crate::wait::SETUP_WITHIN;
use anyhow::bail;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::net::SocketAddr;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// The fields of the step `connects`.
#[derive(Clone, Copy, Default)]
pub(super) struct ConnectOptions<'a> {
    pub(super) to: Option<&'a str>,
    pub(super) with: Option<&'a str>,
    pub(super) best_effort: Option<&'a str>,
}

impl<'a> ScenarioChecker<'a> {
    /// Starts a new driver process for the client with this letter, and returns its answer to `connect`.
    pub(super) async fn connect(
        &mut self,
        letter: &'a str,
        options: ConnectOptions<'_>,
    ) -> anyhow::Result<String> {
        let is_secure = self.nodes.options.is_secure;
        // The fault proxy can't read encrypted lines, so a TLS client connects to the nodes directly.
        let all = if is_secure { &self.nodes.addresses } else { self.proxy(letter)?.addresses() };
        let dead = SocketAddr::new(all[0].ip(), 1);
        let mut forwarding = JoinSet::new();
        let addresses = match options.to {
            None => all.to_vec(),
            Some("follower") => vec![all[(self.nodes.operator.leader().await? + 1) % NODES]],
            Some("dead") => vec![dead],
            Some("dead,all") => [&[dead], all].concat(),
            Some("other_name") => {
                let listener = TcpListener::bind("127.0.0.1:0").await?;
                let address = listener.local_addr()?;
                forwarding.spawn(proxy::forward(listener, all[0]));
                vec![address]
            }
            Some(other) => {
                bail!("found `to={other}`, expected one that the top of docs/conformance.txt lists")
            }
        };
        let files: &[(&str, &str)] = match options.with {
            None if !is_secure => &[],
            None => &[("ca", "ca.pem"), ("token_file", TOKEN_FILE)],
            Some("certificate") => &[("ca", "ca.pem"), ("cert", CERT_FILE), ("cert_key", KEY_FILE)],
            Some("no_proof") => &[("ca", "ca.pem")],
            Some("no_tls") => &[],
            Some("other_ca") => &[("ca", "other/ca.pem"), ("token_file", TOKEN_FILE)],
            Some(other) => {
                bail!("found `with={other}`, expected one that the top of docs/conformance.txt lists")
            }
        };
        let mut command = format!("connect endpoints={} owner={letter}", endpoints(&addresses));
        for (field, name) in files {
            let path = self.nodes.file(name);
            command +=
                &format!(" {field}={}", utf8_percent_encode(&path.to_string_lossy(), NON_ALPHANUMERIC));
        }
        command.extend(options.best_effort.map(|value| format!(" best_effort={value}")));
        self.drivers.insert(letter, Driver::start(self.command, self.log.of(letter))?);
        self.ask(letter, &command, SETUP_WITHIN).await
    }
}
