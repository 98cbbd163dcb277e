//! Starts a client's driver, and gives it its addresses and files.

use super::ScenarioChecker;
use crate::driver::Driver;
use crate::operator::{CERT_FILE, KEY_FILE, TOKEN_FILE};
use crate::proxy;
use crate::script::{ScriptStep, seconds};
use anyhow::{Context, bail};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::net::SocketAddr;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// An option of a client: as a field of `connect`, and as an environment variable.
type FileOption = (&'static str, &'static str);

const CA: FileOption = ("ca", "KUNCI_CA_FILE");
const CERT: FileOption = ("cert", "KUNCI_CERT_FILE");
const KEY: FileOption = ("cert_key", "KUNCI_KEY_FILE");
const TOKEN: FileOption = ("token_file", "KUNCI_ACCESS_TOKEN_FILE");

impl<'a> ScenarioChecker<'a> {
    /// Starts a new driver process for the client with this letter, and returns its answer to `connect`. The options are the
    /// fields of `step`, if the scenario has the step `connects`.
    pub(super) async fn connect(
        &mut self,
        letter: &'a str,
        step: Option<&ScriptStep<'_>>,
    ) -> anyhow::Result<String> {
        let option = |name| step?.field(name);
        let is_secure = self.nodes.options.is_secure;
        // The fault proxy can't read encrypted lines, so a TLS client connects to the nodes directly.
        let of_nodes = if is_secure { &self.nodes.addresses } else { self.proxy(letter)?.addresses() };
        let members = self.nodes.members.map(|index| of_nodes[index]);
        let all = &members[..self.nodes.options.size()];
        let dead = SocketAddr::new(all[0].ip(), 1);
        let mut forwarding = JoinSet::new();
        let addresses = match option("to") {
            None => all.to_vec(),
            Some("follower") => vec![of_nodes[self.nodes.others(self.nodes.operator.leader().await?)?[0]]],
            Some("dead") => vec![dead],
            Some("dead,all") => [&[dead], all].concat(),
            Some("other_name") => {
                let listener = TcpListener::bind("127.0.0.1:0").await?;
                let address = listener.local_addr()?;
                forwarding.spawn(proxy::forward(listener, all[0]));
                vec![address]
            }
            Some(names) => names
                .split(',')
                .map(|name| Ok(of_nodes[self.index_of(name)?]))
                .collect::<anyhow::Result<_>>()?,
        };
        let (mut command, mut variables) = (format!("connect owner={letter}"), Vec::new());
        let scheme = if option("http") == Some("true") { "http://" } else { "" };
        let endpoints: Vec<_> = addresses.iter().map(|address| format!("{scheme}{address}")).collect();
        match option("environment") {
            Some("all") => variables.push(("KUNCI_ENDPOINTS", endpoints.join(","))),
            _ => command += &format!(" endpoints={}", endpoints.join(",")),
        }
        for ((field, variable), name) in
            files(option("with").unwrap_or(if is_secure { "token" } else { "no_tls" }))?
        {
            let path = self.nodes.file(name).to_string_lossy().into_owned();
            match option("environment") {
                Some(_) => variables.push((variable, path)),
                None => command += &format!(" {field}={}", utf8_percent_encode(&path, NON_ALPHANUMERIC)),
            }
        }
        variables.extend(option("tz").map(|zone| ("TZ", zone.to_owned())));
        let sessions = (self.settings.has_sessions && self.scripted.is_empty()).then_some("true");
        for (name, usual) in [("best_effort", None), ("discover", None), ("sessions", sessions)] {
            command.extend(option(name).or(usual).map(|value| format!(" {name}={value}")));
        }
        if let Some(time) = option("retry_timeout") {
            command += &format!(" retry_timeout={}", seconds(time)?.as_millis());
        }
        let (shell, log) = (self.settings.command, self.log.of(letter));
        let driver = match option("guard") {
            None => Driver::start(variables, shell, log)?,
            Some("true") => Driver::start_under(self.nodes.operator.guardian(), shell, log).await?,
            Some(other) => {
                let guarded = self.drivers.get(other);
                guarded
                    .with_context(|| format!("found `guard={other}`, expected true or a client that runs"))?
                    .start_beside(shell, log)?
            }
        };
        self.drivers.insert(letter, driver);
        self.ask(letter, &command).await
    }

    /// The index of a scripted node, or of the node of a real cell.
    pub(super) fn index_of(&self, name: &str) -> anyhow::Result<usize> {
        let cell = ["root", "cell-1", "cell-2"].iter().position(|cell| *cell == name);
        let index = self.scripted.get(name).map(|node| node.index).or(cell);
        index.with_context(|| format!("found `{name}`, expected root, cell-1, cell-2 or a scripted node"))
    }
}

/// The files that the field `with` of a step stands for.
fn files(with: &str) -> anyhow::Result<&'static [(FileOption, &'static str)]> {
    Ok(match with {
        "token" => &[(CA, "ca.pem"), (TOKEN, TOKEN_FILE)],
        "certificate" => &[(CA, "ca.pem"), (CERT, CERT_FILE), (KEY, KEY_FILE)],
        "no_proof" => &[(CA, "ca.pem")],
        "no_tls" => &[],
        "other_ca" => &[(CA, "other/ca.pem"), (TOKEN, TOKEN_FILE)],
        _ => bail!("found `with={with}`, expected one that the top of tests/vectors/conformance.txt lists"),
    })
}
