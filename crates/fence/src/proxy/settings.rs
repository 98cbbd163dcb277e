//! Reads the proxy's settings from a TOML file, with their defaults and bounds.

use super::rules::{Rule, RuleAction, Rules};
use super::table::{table, tables};
use http::Uri;
use http::uri::Authority;
use kunci_client::{Client, ClientBuilder};
use kunci_types::FencingToken;
use serde::Deserialize;
use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Why settings can't be used.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The file can't be read.
    #[error("read settings from {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// It isn't TOML, or has a key or a kind of value that isn't known.
    #[error("{}:{line}: {what}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// What was found and expected.
        what: String,
    },
    /// A value is out of its bounds.
    #[error("{}: {what}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// What was found and expected.
        what: String,
    },
}

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON document a line.
    Json,
}

/// Where a proxy listens, what it protects, and its limits.
#[derive(Clone, Debug)]
pub struct ProxySettings {
    pub(super) listen: SocketAddr,
    pub(super) admin: Option<SocketAddr>,
    pub(super) upstream: Authority,
    pub(super) gate: PathBuf,
    pub(super) gate_floor: Option<FencingToken>,
    pub(super) report_to: Option<ReportedTo>,
    pub(super) rules: Rules,
    pub(super) limits: Limits,
    pub(super) times: ProxyTimes,
    log_format: LogFormat,
}

/// The kunci cluster that rejected tokens are reported to. The fields are named like the options of the `kunci` command.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReportedTo {
    pub(super) endpoints: Vec<String>,
    ca: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    access_token_file: Option<PathBuf>,
}

impl ReportedTo {
    /// Prepares the client that sends the reports.
    pub(super) fn client(&self) -> ClientBuilder {
        let mut client = Client::builder();
        if let Some(ca) = &self.ca {
            client = client.ca(ca);
        }
        if let Some(file) = &self.access_token_file {
            client = client.access_token_file(file);
        }
        match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => client.certificate(cert, key),
            _ => client,
        }
    }
}

/// Bounds on size and number.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) connections_max: usize,
    /// Requests that the upstream handles at a time, also those whose clients have gone.
    pub(super) requests_max: usize,
    pub(super) head_bytes_max: usize,
    pub(super) headers_max: usize,
    pub(super) body_bytes_max: u64,
    pub(super) resources_max: usize,
}

/// Bounds on time.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProxyTimes {
    /// How long a request's head may take, and how long a connection may stay idle.
    pub(super) head: Duration,
    pub(super) connect: Duration,
    /// How long the response's head may take, once the request is sent.
    pub(super) answer: Duration,
    /// How long the next piece of a body may take, in either direction.
    pub(super) stall: Duration,
    /// How long the rest of a body may take, in either direction, once a request with a newer token waits for this one.
    pub(super) superseded: Duration,
    pub(super) drain: Duration,
    pub(super) settle: Duration,
    pub(super) stop: Duration,
}

/// The settings file as it is parsed, before its values are checked.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    listen: SocketAddr,
    upstream: String,
    gate: PathBuf,
    admin: Option<SocketAddr>,
    gate_floor: Option<u64>,
    report_to: Option<ReportedTo>,
    #[serde(default)]
    log_format: LogFormat,
    #[serde(default, deserialize_with = "tables")]
    rule: Vec<FileRule>,
    #[serde(default, deserialize_with = "table")]
    limits: FileLimits,
    #[serde(default, deserialize_with = "table")]
    times: FileTimes,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FileRule {
    path: String,
    #[serde(default)]
    methods: Vec<String>,
    #[serde(default)]
    action: RuleAction,
    resource: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct FileLimits {
    connections_max: u64,
    requests_max: u64,
    head_bytes_max: u64,
    headers_max: u64,
    body_bytes_max: u64,
    resources_max: u64,
}

impl Default for FileLimits {
    fn default() -> Self {
        Self {
            connections_max: 1_024,
            requests_max: 2_048,
            head_bytes_max: 64 << 10,
            headers_max: 100,
            body_bytes_max: 1 << 30,
            resources_max: 1_000_000,
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct FileTimes {
    head_ms_max: u64,
    connect_ms_max: u64,
    answer_ms_max: u64,
    stall_ms_max: u64,
    superseded_ms_max: u64,
    drain_ms_max: u64,
    settle_ms: u64,
    stop_ms_max: u64,
}

impl Default for FileTimes {
    fn default() -> Self {
        Self {
            head_ms_max: 15_000,
            connect_ms_max: 2_000,
            answer_ms_max: 60_000,
            stall_ms_max: 30_000,
            superseded_ms_max: 10_000,
            drain_ms_max: 45_000,
            settle_ms: 60_000,
            stop_ms_max: 30_000,
        }
    }
}

impl ProxySettings {
    /// Reads the settings from a TOML file.
    ///
    /// # Errors
    /// - [`SettingsError::Unreadable`] if the file can't be read.
    /// - [`SettingsError::Malformed`] if it isn't TOML, or has an unknown key or a value of the wrong type.
    /// - [`SettingsError::Unusable`] if a value is out of its bounds, or if `gate` is a relative path, and the file isn't in
    ///   the working directory.
    pub fn read(path: &Path) -> Result<Self, SettingsError> {
        let text = kunci_process::text_file::read(path)
            .map_err(|source| SettingsError::Unreadable { path: path.to_owned(), source })?;
        let file: File = toml::from_str(&text).map_err(|error| {
            let start = error.span().map_or(0, |span| span.start);
            let line = text.bytes().take(start).filter(|byte| *byte == b'\n').count() + 1;
            let what = error.message().trim().replace('\n', "; ");
            SettingsError::Malformed { path: path.to_owned(), line, what }
        })?;
        let unusable = |what| SettingsError::Unusable { path: path.to_owned(), what };
        let settings = file.check().map_err(unusable)?;
        check_gate(&settings.gate, path, Path::new(".")).map_err(unusable)?;
        Ok(settings)
    }

    /// The format of log lines.
    pub fn log_format(&self) -> LogFormat {
        self.log_format
    }
}

impl File {
    fn check(self) -> Result<ProxySettings, String> {
        let rule = |(number, rule): (usize, &FileRule)| {
            Rule::new(&rule.path, &rule.methods, rule.action, rule.resource.as_deref())
                .map_err(|what| format!("rule {}: {what}", number + 1))
        };
        let floor = |number| FencingToken::presented(number).map_err(|fault| format!("gate_floor: {fault}"));
        Ok(ProxySettings {
            upstream: upstream(&self.upstream)?,
            gate_floor: self.gate_floor.map(floor).transpose()?,
            rules: Rules(self.rule.iter().enumerate().map(rule).collect::<Result<_, _>>()?),
            limits: self.limits.check()?,
            times: self.times.check()?,
            listen: self.listen,
            admin: self.admin,
            gate: self.gate,
            report_to: self.report_to,
            log_format: self.log_format,
        })
    }
}

/// A proxy that is started in another directory than before would use another gate, and admit late writers. So a relative path
/// is accepted only in the directory of the settings themselves, and not in that of a link to them.
fn check_gate(gate: &Path, settings: &Path, working_directory: &Path) -> Result<(), String> {
    let real = |path: &Path| working_directory.join(path).canonicalize().ok();
    if gate.is_absolute()
        || real(settings).as_deref().and_then(Path::parent) == real(Path::new(".")).as_deref()
    {
        return Ok(());
    }
    Err(format!(
        "gate: found the relative path \"{}\", and the proxy wasn't started in the directory of this file, so it might use \
         another gate than before: expected the absolute path of the gate that has the tokens",
        gate.display()
    ))
}

fn upstream(url: &str) -> Result<Authority, String> {
    let uri = url.parse::<Uri>().ok();
    let is_address = |uri: &Uri| {
        uri.scheme_str() == Some("http") && matches!(uri.path(), "" | "/") && uri.query().is_none()
    };
    let authority = uri.filter(is_address).and_then(|uri| uri.authority().cloned());
    authority.filter(|authority| !authority.host().is_empty() && !authority.as_str().contains('@')).ok_or_else(|| {
        format!(
            "upstream: found {url:?}, expected \"http://host:port\" without a path; it is meant to be close by, so there is no \
             TLS to it"
        )
    })
}

fn within(name: &str, found: u64, bounds: RangeInclusive<u64>) -> Result<u64, String> {
    if bounds.contains(&found) {
        return Ok(found);
    }
    Err(format!("{name}: found {found}, expected a whole number from {} to {}", bounds.start(), bounds.end()))
}

impl FileLimits {
    fn check(&self) -> Result<Limits, String> {
        let size = |name: &str, found, bounds| {
            let found = within(&format!("limits.{name}"), found, bounds)?;
            usize::try_from(found)
                .map_err(|_| format!("limits.{name}: found {found}, which is too large here"))
        };
        Ok(Limits {
            connections_max: size("connections_max", self.connections_max, 1..=100_000)?,
            requests_max: size("requests_max", self.requests_max, 1..=100_000)?,
            head_bytes_max: size("head_bytes_max", self.head_bytes_max, 8 << 10..=1 << 20)?,
            headers_max: size("headers_max", self.headers_max, 10..=1_000)?,
            body_bytes_max: within("limits.body_bytes_max", self.body_bytes_max, 0..=1 << 50)?,
            resources_max: size("resources_max", self.resources_max, 1..=100_000_000)?,
        })
    }
}

impl FileTimes {
    fn check(&self) -> Result<ProxyTimes, String> {
        let time = |name: &str, found, least| {
            within(&format!("times.{name}"), found, least..=3_600_000).map(Duration::from_millis)
        };
        Ok(ProxyTimes {
            head: time("head_ms_max", self.head_ms_max, 100)?,
            connect: time("connect_ms_max", self.connect_ms_max, 10)?,
            answer: time("answer_ms_max", self.answer_ms_max, 10)?,
            stall: time("stall_ms_max", self.stall_ms_max, 10)?,
            superseded: time("superseded_ms_max", self.superseded_ms_max, 10)?,
            drain: time("drain_ms_max", self.drain_ms_max, 0)?,
            settle: time("settle_ms", self.settle_ms, 0)?,
            stop: time("stop_ms_max", self.stop_ms_max, 0)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: &str = "listen = '127.0.0.1:0'\nupstream = 'http://127.0.0.1:8080'\ngate = '/gate'\n";

    fn read(more: &str) -> Result<ProxySettings, String> {
        let directory = kunci_harness::tempdir();
        let path = directory.path().join("fence.toml");
        std::fs::write(&path, format!("{LEAST}{more}")).unwrap();
        let words =
            |error: SettingsError| error.to_string().replace(&format!("{}/", directory.path().display()), "");
        ProxySettings::read(&path).map_err(words)
    }

    #[test]
    fn a_minimal_file_gets_the_defaults_and_every_optional_key_is_accepted() {
        let least = read("").unwrap();
        assert_eq!(least.limits.resources_max, 1_000_000);
        assert_eq!(least.times.settle, least.times.answer);
        let all = read(
            "admin = '127.0.0.1:0'\ngate_floor = 9\nreport_to = { endpoints = ['127.0.0.1:7400'] }\nlog_format = 'json'\n\
             [[rule]]\npath = '/a/{b}'\nmethods = ['PUT']\naction = 'fence'\nresource = 'a/{b}'\n\
             [limits]\nconnections_max = 7\nrequests_max = 8\nhead_bytes_max = 9000\nheaders_max = 20\nbody_bytes_max = 1\nresources_max = 3\n\
             [times]\nhead_ms_max = 100\nconnect_ms_max = 10\nanswer_ms_max = 11\nstall_ms_max = 12\nsuperseded_ms_max = 12\ndrain_ms_max = 13\n\
             settle_ms = 14\nstop_ms_max = 15\n",
        )
        .unwrap();
        assert_eq!((all.rules.0.len(), all.limits.connections_max), (1, 7));
        assert_eq!((all.log_format(), all.times.stop), (LogFormat::Json, Duration::from_millis(15)));
    }

    #[test]
    fn a_key_that_is_not_known_is_refused_with_its_line_and_those_that_are() {
        let unknown = read("lisen = 1\n").unwrap_err();
        assert!(
            unknown.starts_with("fence.toml:4: unknown field `lisen`, expected one of `listen`, `upstream`"),
            "{unknown}"
        );
        let unknown = read("[times]\nsettle = 1\n").unwrap_err();
        assert!(
            unknown.starts_with("fence.toml:5: unknown field `settle`") && unknown.contains("`settle_ms`"),
            "{unknown}"
        );
        assert!(read("[[rule]]\npath = '/'\nmethod = 'PUT'\n").unwrap_err().contains("`methods`"));
        assert!(read("listen = '[::1]:1'\n").unwrap_err().starts_with("fence.toml:4: duplicate key"));
        assert!(
            read("[[rule]]\npath = '/'\naction = 'allow'\n")
                .unwrap_err()
                .contains("`fence`, `open`, `refuse`")
        );
    }

    #[test]
    fn a_table_is_never_an_array_of_its_values() {
        for (array, line) in [
            ("limits = [7, 8, 9000, 20, 1, 3]\n", "fence.toml:4: "),
            ("times = [100, 10, 11, 12, 13, 14, 15]\n", "fence.toml:4: "),
            ("rule = [['/a', ['PUT'], 'open', 'a']]\n", "fence.toml:4: "),
        ] {
            let refused = read(array).unwrap_err();
            assert!(refused.starts_with(line) && refused.contains("expected a table"), "{refused}");
        }
    }

    #[test]
    fn a_relative_gate_is_accepted_only_in_the_directory_of_its_settings() {
        let (home, elsewhere) = (kunci_harness::tempdir(), kunci_harness::tempdir());
        let (gate, name) = (Path::new("./kunci-gate"), Path::new("fence.toml"));
        let settings = home.path().join(name);
        std::fs::write(&settings, LEAST.replace("/gate", "./kunci-gate")).unwrap();
        assert_eq!(check_gate(gate, &settings, home.path()), Ok(()));
        assert_eq!(check_gate(gate, name, home.path()), Ok(()));

        let refused = ProxySettings::read(&settings).unwrap_err().to_string();
        assert!(refused.contains("gate: found the relative path \"./kunci-gate\""), "{refused}");
        std::fs::create_dir(elsewhere.path().join(gate)).unwrap();
        std::os::unix::fs::symlink(&settings, elsewhere.path().join(name)).unwrap();
        assert!(check_gate(gate, name, elsewhere.path()).is_err());
    }

    #[test]
    fn a_value_out_of_its_bounds_is_refused_with_them() {
        let fault = |more: &str| read(more).unwrap_err();
        assert_eq!(
            fault("[limits]\nheaders_max = 1\n"),
            "fence.toml: limits.headers_max: found 1, expected a whole number from 10 to 1000"
        );
        assert!(fault("[times]\nsettle_ms = 3600001\n").contains("times.settle_ms: found 3600001"));
        assert!(fault("gate_floor = 0\n").contains("gate_floor: fencing token 0 is out of range"));
        assert!(fault("[[rule]]\npath = '/a'\n[[rule]]\npath = 'b'\n").contains("rule 2: path: found \"b\""));
        for url in ["https://a:1", "http://a:1/base", "a:1", "http://u@a:1", "http://a?x"] {
            assert!(upstream(url).unwrap_err().contains("expected \"http://host:port\""), "{url}");
        }
        assert!(upstream("http://orders.internal").is_ok());
    }
}
