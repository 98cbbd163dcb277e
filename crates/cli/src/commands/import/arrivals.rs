//! Finds out whether programs reach kunci through the switched address, and are accepted there.
//!
//! While the names are closed, each node remembers the requests that passed the access check, and the clients that it turned away.

use super::ImportRun;
use super::old_server::{LOOK_EVERY, shown};
use super::risk::{ImportRisk, RiskFinding};
use super::shell::RunningProbe;
use crate::exit::Failure;
use crate::output::quoted;
use crate::text::duration::as_ms;
use kunci_api::wire::import::{AcceptedClient, ArrivalsBody, RefusedClient};
use kunci_process::{now, since};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitStatus;
use std::time::Duration;
use tokio::time::Instant;

/// The shortest wait for programs, and the longest for a probe.
pub(super) const ARRIVE_WITHIN: Duration = Duration::from_secs(10);
/// How long after the first arrival other programs get to show that they are refused.
const REFUSED_WITHIN: Duration = Duration::from_millis(500);
/// How long after the first arrival the other prefixes are awaited. Their programs may be waiting for a closed lock.
const OTHER_PREFIXES_WITHIN: Duration = Duration::from_secs(1);
/// How long a client has to log in after it was asked to.
const LOGIN_WITHIN: Duration = Duration::from_secs(1);
/// How old the last health check of a proxy may be.
const CHECKED_WITHIN_MS: u64 = 30_000;
pub(super) const ASK_EVERY: Duration = Duration::from_millis(100);

pub(super) fn accepted_since(
    body: &ArrivalsBody,
    at: Instant,
) -> impl Iterator<Item = (u64, &AcceptedClient)> {
    let all = body.nodes.iter().flat_map(|node| node.accepted.iter().map(|one| (node.node_id, one)));
    all.filter(move |(_, one)| one.ms_ago <= as_ms(since(at)))
}

fn refused_since(body: &ArrivalsBody, at: Instant) -> impl Iterator<Item = (u64, &RefusedClient)> {
    let all = body.nodes.iter().flat_map(|node| node.refused.iter().map(|one| (node.node_id, one)));
    all.filter(move |(_, one)| one.ms_ago <= as_ms(since(at)))
}

/// One finding for each reason.
fn findings_of<'a>(refusals: impl Iterator<Item = (u64, &'a RefusedClient)>) -> Vec<RiskFinding> {
    let by_reason: BTreeMap<_, _> = refusals.map(|(node, one)| (&one.why, (node, &one.client))).collect();
    let finding = |(why, (node, client))| {
        ImportRisk::RefusedClients.seen(format!("node {node} refused the client {client}: {why}"))
    };
    by_reason.into_iter().map(finding).collect()
}

/// How a single run of the probe has ended.
pub(super) enum ProbeEnd {
    /// kunci has accepted a request for the closed names.
    Arrived,
    Succeeded,
    Failed(String),
}

/// Runs the probe once, if there is one.
pub(super) fn probe_once(run: &ImportRun<'_>) -> Result<Option<ProbeEnd>, Failure> {
    let Some(command) = &run.args.probe else { return Ok(None) };
    let (began, mut probe) = (now(), RunningProbe::start(command, &run.progress)?);
    loop {
        std::thread::sleep(LOOK_EVERY);
        let (status, body) = (probe.status(), run.steps.arrivals()?);
        return Ok(Some(match status {
            _ if accepted_since(&body, began).next().is_some() => ProbeEnd::Arrived,
            Some(status) if status.success() => ProbeEnd::Succeeded,
            Some(status) => ProbeEnd::Failed(format!("the command of --probe has failed ({status})")),
            None if since(began) < ARRIVE_WITHIN => continue,
            None => {
                ProbeEnd::Failed(format!("the command of --probe hasn't ended in {}", shown(ARRIVE_WITHIN)))
            }
        }));
    }
}

/// What can be known before the switch.
pub(super) struct NewWay<'a> {
    /// The prefixes whose programs will come.
    pub(super) awaited: &'a BTreeSet<String>,
    pub(super) has_old_tls: bool,
    /// When the command began. After an earlier attempt, programs may have arrived since.
    pub(super) began: Instant,
}

impl NewWay<'_> {
    pub(super) fn findings(&self, run: &ImportRun<'_>) -> Result<Vec<RiskFinding>, Failure> {
        let (probed_at, probed) = (now(), probe_once(run)?);
        let has_clients = probed.is_some() || !self.awaited.is_empty();
        let body = run.steps.arrivals()?;
        let off = body.nodes.iter().filter(|node| !node.serves_protocol).map(|node| {
            let seen =
                format!("the protocol is off on node {}: add it to that node's --protocols", node.node_id);
            ImportRisk::RefusedClients.seen(seen)
        });
        let mut findings: Vec<_> = off.collect();
        if probed.is_some() {
            findings.extend(findings_of(refused_since(&body, probed_at)));
        }
        if let Some(ProbeEnd::Failed(how)) = probed {
            findings.push(ImportRisk::UnseenClients.seen(format!("{how} before the switch")));
        }
        if accepted_since(&body, self.began).next().is_none() {
            findings
                .extend(self.doubt(run, &body, has_clients).map(|seen| ImportRisk::UnseenClients.seen(seen)));
        }
        Ok(findings)
    }

    /// Why the switch shouldn't be tried, though no client has failed yet.
    fn doubt(&self, run: &ImportRun<'_>, body: &ArrivalsBody, has_clients: bool) -> Option<String> {
        let has_other_tls = body.nodes.iter().any(|node| node.tls != self.has_old_tls);
        let difference = match (has_other_tls, self.has_old_tls) {
            (true, false) => "kunci speaks TLS and the old server doesn't",
            (true, true) => "the old server speaks TLS and kunci doesn't",
            (false, _) if body.requires_access => "kunci requires credentials",
            (false, _) => return None,
        };
        if !has_clients {
            return Some(format!(
                "{difference}, and no program has used the names during the watch, so none would try the new way"
            ));
        }
        let is_checked =
            body.nodes.iter().any(|node| node.tls_check_ms_ago.is_some_and(|ms| ms < CHECKED_WITHIN_MS));
        (has_other_tls && !self.has_old_tls && !is_checked && run.args.switch_back.is_none()).then(|| {
            format!(
                "{difference}, and no proxy has checked a node over TLS lately: let the proxy add TLS (in HAProxy: `ssl` and `check` \
                 for each node), or give --switch-back so that a switch that fails is undone"
            )
        })
    }
}

/// Waits for the programs after the switch.
pub(super) struct ArrivalCheck<'a> {
    run: &'a ImportRun<'a>,
    /// The prefixes for which no program has come yet.
    awaited: BTreeSet<String>,
    /// Earlier arrivals and refusals don't count.
    counts_from: Instant,
    switched_at: Instant,
    wait_max: Duration,
    first_arrival: Option<Instant>,
    /// Since when each look has found refusals.
    refused_since: Option<Instant>,
    needs_probe: bool,
    probing_since: Option<Instant>,
    probe: Option<RunningProbe>,
    probe_end: Option<ExitStatus>,
}

impl<'a> ArrivalCheck<'a> {
    /// Programs are expected within `watched`, the time in which they were seen at the old server.
    pub(super) fn new(
        run: &'a ImportRun<'a>,
        awaited: &BTreeSet<String>,
        counts_from: Instant,
        watched: Duration,
    ) -> Self {
        let is_needed = !run.args.risks.has(ImportRisk::UnseenClients);
        Self {
            run,
            awaited: if is_needed { awaited.clone() } else { BTreeSet::new() },
            counts_from,
            switched_at: now(),
            wait_max: watched.max(ARRIVE_WITHIN),
            first_arrival: None,
            refused_since: None,
            needs_probe: is_needed && run.args.probe.is_some() && awaited.is_empty(),
            probing_since: None,
            probe: None,
            probe_end: None,
        }
    }

    /// Asks the nodes once. `None` while more time is needed; no findings if the new way works.
    pub(super) fn look(&mut self) -> Result<Option<Vec<RiskFinding>>, Failure> {
        let body = self.run.steps.arrivals()?;
        let counts = !self.run.args.risks.has(ImportRisk::RefusedClients);
        let refusals: Vec<_> = refused_since(&body, self.counts_from).filter(|_| counts).collect();
        self.refused_since = self.refused_since.or(Some(now())).filter(|_| !refusals.is_empty());
        if self.refused_since.is_some_and(|at| since(at) >= LOGIN_WITHIN) {
            return Ok(Some(findings_of(refusals.into_iter())));
        }
        for (node, one) in accepted_since(&body, self.counts_from) {
            if self.awaited.remove(&one.prefix) | self.first_arrival.is_none() {
                let (client, prefix) = (&one.client, quoted(&one.prefix));
                self.run
                    .output
                    .message(&format!("    node {node} has accepted the client {client} for {prefix}"));
            }
            self.first_arrival.get_or_insert_with(now);
        }
        if self.probing_since.is_some_and(|at| accepted_since(&body, at).next().is_some()) {
            (self.needs_probe, self.probe, self.awaited) = (false, None, BTreeSet::new());
        }
        if self.awaited.is_empty() && !self.needs_probe {
            let has_waited = self.first_arrival.is_none_or(|at| since(at) >= REFUSED_WITHIN);
            return Ok((has_waited && refusals.is_empty()).then(Vec::new));
        }
        if !self.needs_probe
            && let Some(at) = self.first_arrival
        {
            return Ok((since(at) >= OTHER_PREFIXES_WITHIN && refusals.is_empty()).then(Vec::new));
        }
        // The programs come first, because the probe may have other credentials.
        if !self.needs_probe && since(self.switched_at) < self.wait_max {
            return Ok(None);
        }
        match &self.run.args.probe {
            Some(command) if since(*self.probing_since.get_or_insert_with(now)) < ARRIVE_WITHIN => {
                self.keep_probing(command).map(|()| None)
            }
            _ => Ok(Some(vec![ImportRisk::UnseenClients.seen(self.absence(&body))])),
        }
    }

    pub(super) fn has_seen_client(&self) -> bool {
        self.first_arrival.is_some()
    }

    /// Names the prefixes that were in use at the old server, and that no client has asked kunci for.
    pub(super) fn untried_note(&self) -> Option<String> {
        let prefixes: Vec<_> = self.awaited.iter().map(|prefix| quoted(prefix)).collect();
        (!prefixes.is_empty()).then(|| {
            format!(
                "no client has tried {} at kunci yet: check that those programs arrive, and have the right to these names",
                prefixes.join(", ")
            )
        })
    }

    /// A switch may take a moment, so a probe that ends is started again.
    fn keep_probing(&mut self, command: &str) -> Result<(), Failure> {
        match self.probe.as_mut().map(RunningProbe::status) {
            None => self.probe = Some(RunningProbe::start(command, &self.run.progress)?),
            Some(None) => {}
            Some(ended) => (self.probe, self.probe_end) = (None, ended),
        }
        Ok(())
    }

    fn absence(&self, body: &ArrivalsBody) -> String {
        let prefixes: Vec<_> = self.awaited.iter().map(|prefix| quoted(prefix)).collect();
        let names = if prefixes.is_empty() { "the names".to_owned() } else { prefixes.join(", ") };
        let mut seen = format!(
            "no client has asked kunci for {names} in the {} since the switch",
            shown(since(self.switched_at))
        );
        match self.probe_end {
            Some(status) if status.success() => {
                seen += "; the probe gets its answer elsewhere, or reads another name";
            }
            Some(status) => seen += &format!("; the probe fails ({status})"),
            None => {}
        }
        for node in &body.silent_nodes {
            seen += &format!("; node {node} doesn't answer");
        }
        seen
    }
}
