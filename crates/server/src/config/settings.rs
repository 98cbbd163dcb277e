//! Parses the values of the settings, and checks their bounds and their combinations.
//!
//! By default a node listens only on loopback. A TLS configuration must be complete or absent.

mod replication;

use super::{ConfigError, GivenValue, Layers, Origin, Setting, ValueKind, address};
use crate::audit::{AuditSettings, Leaders, Renewals};
use crate::clients::ClientTlsFiles;
use crate::credentials::ProofSettings;
use crate::http::HttpLimits;
use crate::native::NativeLimits;
use crate::protocols::{EnabledProtocols, ProtocolSettings};
use kunci_compat::redis::KeyPatterns;
use kunci_replica::{PeerTls, ReplicationSettings, TlsError};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tracing_subscriber::filter::{EnvFilter, LevelFilter};

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON document a line.
    Json,
}

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The data directory.
    pub data: PathBuf,
    /// Where clients connect to.
    pub listen: SocketAddr,
    /// Where the other members connect to.
    pub peer: SocketAddr,
    /// `host:port` by which clients reach this node, when that isn't where it listens.
    pub advertise: Option<String>,
    /// `host:port` by which the other members reach this node, when that isn't where it listens for them.
    pub advertise_peer: Option<String>,
    /// The replication mode.
    pub replication: ReplicationSettings,
    /// The failure zone, if one is set: 1 to 128 bytes.
    pub zone: Option<String>,
    /// How much this node is preferred as leader; larger is more.
    pub priority: u8,
    /// The election timeout of a quorum.
    pub election_timeout: Duration,
    /// The certificates by which the members identify each other; without these their connections aren't encrypted.
    pub peer_tls: Option<PeerFiles>,
    /// The node's certificate for clients, and the authorities of theirs. Without these, client connections aren't encrypted.
    pub client_tls: Option<ClientTlsFiles>,
    /// Whether a node with an empty data directory waits for a cluster even if it listens only on loopback.
    pub wait_for_cluster: bool,
    /// Whether an empty data directory is refused.
    pub expect_data: bool,
    /// Whether fencing tokens begin at 1, and not at the clock.
    pub small_tokens: bool,
    /// How log lines look.
    pub log_format: LogFormat,
    /// Which log lines are written, as directives.
    pub log_levels: String,
    /// The OTLP collector that spans are sent to.
    pub otlp: Option<String>,
    /// How the audit log is kept, if it is.
    pub audit: Option<AuditSettings>,
    /// Which protocols clients may speak.
    pub protocols: ProtocolSettings,
    /// The limits of the HTTP server.
    pub http_limits: HttpLimits,
    /// The limits of the native protocol's server.
    pub native_limits: NativeLimits,
    /// The most commands that wait for a log entry, without renewals.
    pub queued_commands_max: usize,
    /// A request that takes this long to be decided is logged.
    pub slow_request: Duration,
}

/// The PEM files of TLS between members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerFiles {
    /// The authority that signs the members' certificates.
    pub ca: PathBuf,
    /// This member's certificate.
    pub cert: PathBuf,
    /// The key of that certificate.
    pub key: PathBuf,
    /// Whether members need a certificate from the issuer of `cert`.
    pub is_same_issuer_required: bool,
}

impl PeerFiles {
    /// Reads and checks the files.
    ///
    /// # Errors
    /// Says which file can't be used, and why.
    pub fn load(&self) -> Result<PeerTls, TlsError> {
        let load = if self.is_same_issuer_required { PeerTls::load_for_own_issuer } else { PeerTls::load };
        load(&self.ca, &self.cert, &self.key)
    }
}

impl Settings {
    /// Checks every value, and that other machines are talked to over TLS, unless `without_tls` says otherwise.
    ///
    /// # Errors
    /// For the first value that can't be used.
    pub fn check(layers: &Layers) -> Result<Self, ConfigError> {
        refuse_tildes(layers)?;
        let without_tls = switch(layers, Setting::WithoutTls)?;
        let peer_tls = peer_files(layers)?;
        let client_tls = client_tls(layers)?;
        let address = |setting, may_be_reached| listening_address(layers, setting, may_be_reached);
        let advertised = |setting| optional(layers, setting, address::advertised);
        let listen = address(Setting::Listen, without_tls || client_tls.is_some())?;
        let proof = ProofSettings {
            must_prove: !listen.ip().is_loopback() && !switch(layers, Setting::WithoutAccess)?,
            node_token_file: layers.of(Setting::NodeTokenFile).map(|given| PathBuf::from(&given.text)),
        };
        let peer = address(Setting::Peer, without_tls || peer_tls.is_some())?;
        let advertise_peer = advertised(Setting::AdvertisePeer)?;
        Ok(Self {
            data: PathBuf::from(&given(layers, Setting::Data)?.text),
            listen,
            peer,
            advertise: advertised(Setting::Advertise)?,
            replication: replication::read(layers, reached(advertise_peer.as_deref(), peer))?,
            advertise_peer,
            zone: optional(layers, Setting::Zone, |text| name(Setting::Zone, text))?,
            priority: number(layers, Setting::Priority)
                .map(|number| u8::try_from(number).unwrap_or(u8::MAX))?,
            election_timeout: Duration::from_millis(number(layers, Setting::ElectionTimeoutMs)?),
            peer_tls,
            client_tls,
            wait_for_cluster: switch(layers, Setting::WaitForCluster)?,
            expect_data: switch(layers, Setting::ExpectData)?,
            small_tokens: switch(layers, Setting::SmallTokens)?,
            log_format: parse(layers, Setting::LogFormat, |text| match text {
                "text" => Some(LogFormat::Text),
                "json" => Some(LogFormat::Json),
                _ => None,
            })?,
            log_levels: parse(layers, Setting::LogLevel, log_levels)?,
            otlp: optional(layers, Setting::Otlp, address::advertised)?,
            audit: audit(layers)?,
            protocols: protocols(layers)?,
            http_limits: HttpLimits { proof: proof.clone(), ..http_limits(layers)? },
            native_limits: NativeLimits { proof, ..native_limits(layers)? },
            slow_request: Duration::from_millis(number(layers, Setting::SlowRequestMs)?),
            queued_commands_max: usize::try_from(number(layers, Setting::QueuedCommandsMax)?)
                .unwrap_or(usize::MAX),
        })
    }

    /// Whether only this machine can reach the node.
    pub fn is_on_loopback(&self) -> bool {
        [self.listen, self.peer].iter().all(|address| address.ip().is_loopback())
    }

    /// `host:port` by which clients reach this node, which listens on `listen`.
    pub fn address(&self, listen: SocketAddr) -> String {
        reached(self.advertise.as_deref(), listen)
    }

    /// `host:port` by which the other members reach this node, which listens for them on `peer`.
    pub fn peer_address(&self, peer: SocketAddr) -> String {
        reached(self.advertise_peer.as_deref(), peer)
    }
}

/// Refuses a path that begins with `~`, which only a shell expands. If such a path exists it is accepted, since a node may have
/// its data there.
fn refuse_tildes(layers: &Layers) -> Result<(), ConfigError> {
    for (setting, given) in layers.iter() {
        if let (ValueKind::Directory | ValueKind::File, Some(given)) = (setting.kind(), given)
            && given.text.as_encoded_bytes().starts_with(b"~")
            && !Path::new(&given.text).exists()
        {
            return Err(ConfigError::BadValue {
                setting,
                origin: given.origin.clone(),
                found: format!("{:?}", given.text),
                expected: "the whole path: only a shell expands ~".to_owned(),
            });
        }
    }
    Ok(())
}

/// Checks log directives more strictly than `EnvFilter`, which takes a misspelt level for the name of a crate, and then shows
/// only the lines of that crate.
fn log_levels(text: &str) -> Option<String> {
    const CRATES: [&str; 9] =
        ["axum", "h2", "hyper", "kunci", "openraft", "rustls", "tokio", "tonic", "tower"];
    let is_meant = |directive: &str| {
        // An empty text would be read as `error`.
        (!text.is_empty() && directive.parse::<LevelFilter>().is_ok())
            || directive.contains(['=', '[', ':', '_'])
            || CRATES.contains(&directive)
    };
    (text.split(',').all(is_meant) && EnvFilter::try_new(text).is_ok()).then(|| text.to_owned())
}

fn reached(advertised: Option<&str>, listening: SocketAddr) -> String {
    advertised.map_or_else(|| address::by_default(listening), str::to_owned)
}

fn bad(setting: Setting, given: &GivenValue) -> ConfigError {
    ConfigError::BadValue {
        setting,
        origin: given.origin.clone(),
        found: format!("{:?}", given.text.to_string_lossy()),
        expected: setting.kind().expected(),
    }
}

/// The unparsed value of a setting that has a default, and so always has a value.
fn given(layers: &Layers, setting: Setting) -> Result<&GivenValue, ConfigError> {
    layers.of(setting).ok_or_else(|| ConfigError::BadValue {
        setting,
        origin: Origin::Default,
        found: "nothing".to_owned(),
        expected: setting.kind().expected(),
    })
}

fn parse<T>(
    layers: &Layers,
    setting: Setting,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T, ConfigError> {
    let given = given(layers, setting)?;
    given.text.to_str().and_then(parse).ok_or_else(|| bad(setting, given))
}

/// Parses a setting that may be left out.
fn optional<T>(
    layers: &Layers,
    setting: Setting,
    parse_text: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, ConfigError> {
    layers.of(setting).map(|_| parse(layers, setting, parse_text)).transpose()
}

fn switch(layers: &Layers, setting: Setting) -> Result<bool, ConfigError> {
    parse(layers, setting, |text| text.parse().ok())
}

fn name(setting: Setting, text: &str) -> Option<String> {
    let ValueKind::Name { bytes_max } = setting.kind() else { return None };
    let is_name = (1..=bytes_max).contains(&text.len())
        && !text.chars().any(char::is_control)
        && !text.starts_with(char::is_whitespace)
        && !text.ends_with(char::is_whitespace);
    is_name.then(|| text.to_owned())
}

fn number(layers: &Layers, setting: Setting) -> Result<u64, ConfigError> {
    let in_bounds = |number: &u64| match setting.kind() {
        ValueKind::Number { least, most } | ValueKind::NumberOrOff { least, most } => {
            (least..=most).contains(number)
        }
        _ => false,
    };
    parse(layers, setting, |text| text.parse().ok().filter(in_bounds))
}

/// The three files of TLS between members: all of them or none.
fn peer_files(layers: &Layers) -> Result<Option<PeerFiles>, ConfigError> {
    const ALL: [Setting; 3] = [Setting::PeerCa, Setting::PeerCert, Setting::PeerKey];
    let [ca, cert, key] = ALL.map(|setting| layers.of(setting));
    let is_same_issuer_required = switch(layers, Setting::PeerSameIssuer)?;
    match (ca, cert, key) {
        (None, None, None) if is_same_issuer_required => {
            Err(ConfigError::Missing { given: Setting::PeerSameIssuer, missing: Setting::PeerCert })
        }
        (None, None, None) => Ok(None),
        (Some(ca), Some(cert), Some(key)) => {
            let path = |given: &GivenValue| PathBuf::from(&given.text);
            Ok(Some(PeerFiles { ca: path(ca), cert: path(cert), key: path(key), is_same_issuer_required }))
        }
        _ => {
            let (given, missing): (Vec<_>, Vec<_>) =
                ALL.into_iter().partition(|setting| layers.of(*setting).is_some());
            Err(ConfigError::HalfOfTls { given, missing })
        }
    }
}

/// The files of TLS with clients: certificate and key, or nothing.
fn client_tls(layers: &Layers) -> Result<Option<ClientTlsFiles>, ConfigError> {
    let path = |setting| layers.of(setting).map(|given| PathBuf::from(&given.text));
    let needs = |given, missing| Err(ConfigError::Missing { given, missing });
    let is_client_cert_required = switch(layers, Setting::ClientCertRequired)?;
    let is_tls13_required = switch(layers, Setting::Tls13Required)?;
    match (path(Setting::TlsCert), path(Setting::TlsKey), path(Setting::ClientCa)) {
        (Some(_), None, _) => needs(Setting::TlsCert, Setting::TlsKey),
        (None, Some(_), _) => needs(Setting::TlsKey, Setting::TlsCert),
        (None, None, Some(_)) => needs(Setting::ClientCa, Setting::TlsCert),
        (_, _, None) if is_client_cert_required => needs(Setting::ClientCertRequired, Setting::ClientCa),
        (None, None, None) if is_tls13_required => needs(Setting::Tls13Required, Setting::TlsCert),
        (None, None, None) => Ok(None),
        (Some(cert), Some(key), client_ca) => {
            Ok(Some(ClientTlsFiles { cert, key, client_ca, is_client_cert_required, is_tls13_required }))
        }
    }
}

fn audit(layers: &Layers) -> Result<Option<AuditSettings>, ConfigError> {
    let is_kept = switch(layers, Setting::Audit)?;
    let data = PathBuf::from(&given(layers, Setting::Data)?.text);
    let directory = layers.of(Setting::AuditDirectory).map(|given| PathBuf::from(&given.text));
    let hours = number(layers, Setting::AuditFileHoursMax)?;
    let settings = AuditSettings {
        directory: directory.unwrap_or_else(|| data.clone()),
        data,
        renewals: if switch(layers, Setting::AuditRenewals)? {
            Renewals::Recorded
        } else {
            Renewals::LeftOut
        },
        leaders: if switch(layers, Setting::AuditAsFollower)? { Leaders::All } else { Leaders::ThisNode },
        file_bytes_max: number(layers, Setting::AuditFileBytesMax)?,
        file_age_max: Duration::from_secs(hours * 3_600),
        total_bytes_max: number(layers, Setting::AuditTotalBytesMax)?,
    };
    Ok(is_kept.then_some(settings))
}

fn protocols(layers: &Layers) -> Result<ProtocolSettings, ConfigError> {
    let count = |setting| number(layers, setting).map(|count| usize::try_from(count).unwrap_or(usize::MAX));
    let names = |text: &str| -> Option<Vec<String>> {
        let names = text.split(',').map(str::trim);
        names.map(|name| (name.split_whitespace().count() == 1).then(|| name.to_owned())).collect()
    };
    Ok(ProtocolSettings {
        redis_master_names: parse(layers, Setting::RedisMasterNames, names)?,
        redis_flush: switch(layers, Setting::RedisFlush)?,
        redis_redlock: optional(layers, Setting::RedisRedlock, KeyPatterns::parse)?.unwrap_or_default(),
        redis_connections_max: count(Setting::RedisConnectionsMax)?,
        etcd_connections_max: count(Setting::EtcdConnectionsMax)?,
        zookeeper_connections_max: count(Setting::ZooKeeperConnectionsMax)?,
        zookeeper_local_reads: switch(layers, Setting::ZooKeeperLocalReads)?,
        ..ProtocolSettings::of(parse(layers, Setting::Protocols, EnabledProtocols::parse)?)
    })
}

fn http_limits(layers: &Layers) -> Result<HttpLimits, ConfigError> {
    let size = |setting| number(layers, setting).map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    let time = |setting| number(layers, setting).map(Duration::from_millis);
    Ok(HttpLimits {
        hosts: optional(layers, Setting::HttpHosts, address::hosts)?.unwrap_or_default(),
        connections_max: size(Setting::HttpConnectionsMax)?,
        client_bytes_max: size(Setting::ClientBytesMax)?,
        head_bytes_max: size(Setting::HttpHeadBytesMax)?,
        body_bytes_max: size(Setting::HttpBodyBytesMax)?,
        head_within: time(Setting::HttpHeadMsMax)?,
        body_within: time(Setting::HttpBodyMsMax)?,
        idle_within: time(Setting::HttpIdleMsMax)?,
        write_within: time(Setting::HttpWriteMsMax)?,
        trace_one_in: number(layers, Setting::TraceOneIn)?,
        ..HttpLimits::default()
    })
}

fn native_limits(layers: &Layers) -> Result<NativeLimits, ConfigError> {
    let time = |setting| number(layers, setting).map(Duration::from_millis);
    let connections = number(layers, Setting::NativeConnectionsMax)?;
    Ok(NativeLimits {
        connections_max: usize::try_from(connections).unwrap_or(usize::MAX),
        idle_within: time(Setting::NativeIdleMsMax)?,
        write_within: time(Setting::NativeWriteMsMax)?,
        trace_one_in: number(layers, Setting::TraceOneIn)?,
        ..NativeLimits::default()
    })
}

fn listening_address(
    layers: &Layers,
    setting: Setting,
    may_be_reached: bool,
) -> Result<SocketAddr, ConfigError> {
    let address: SocketAddr = parse(layers, setting, address::listened)?;
    if address.ip().is_loopback() || may_be_reached {
        return Ok(address);
    }
    let origin = given(layers, setting)?.origin.clone();
    Err(ConfigError::NotLoopback { setting, origin, address: address.to_string() })
}

#[cfg(test)]
mod tests {
    use super::super::tests::flags;
    use super::*;

    fn words(given: &[(Setting, &str)]) -> String {
        Settings::check(&flags(given)).unwrap_err().to_string()
    }

    #[test]
    fn the_defaults_are_a_node_on_loopback() {
        let settings = Settings::check(&flags(&[])).unwrap();

        assert!(settings.is_on_loopback());
        assert_eq!((settings.listen.port(), settings.peer.port()), (7400, 7401));
    }

    #[test]
    fn the_default_limits_are_those_of_the_servers() {
        let settings = Settings::check(&flags(&[])).unwrap();
        assert_eq!(format!("{:?}", settings.http_limits), format!("{:?}", HttpLimits::default()));
        assert_eq!(format!("{:?}", settings.native_limits), format!("{:?}", NativeLimits::default()));
        assert_eq!(settings.protocols, ProtocolSettings::default());
    }

    #[test]
    fn the_default_election_timeout_gives_the_timing_of_the_replica() {
        let usual = kunci_replica::ReplicaConfig::new("", kunci_replica::Member::default());
        let set = usual.clone().with_election_timeout(Settings::check(&flags(&[])).unwrap().election_timeout);
        assert_eq!((set.election, set.heartbeat), (usual.election, usual.heartbeat));
    }

    #[test]
    fn hosts_are_names_without_ports() {
        let hosts =
            |text| Settings::check(&flags(&[(Setting::HttpHosts, text)])).map(|all| all.http_limits.hosts);
        assert_eq!(hosts("a.example, [fd00::7],10.0.0.5").unwrap(), ["a.example", "[fd00::7]", "10.0.0.5"]);
        for bad in ["", "a:80", "http://a", "a,,b", "*", "fd00::7"] {
            assert!(hosts(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_address_beyond_loopback_needs_tls_or_the_without_tls_flag() {
        for (setting, name) in [(Setting::Listen, "--listen"), (Setting::Peer, "--peer")] {
            let refused = words(&[(setting, "0.0.0.0:7400")]);
            assert!(refused.starts_with(&format!("{name}: 0.0.0.0:7400 can be reached from other machines")));
            assert!(refused.contains("--without-tls"), "{refused}");

            let said = flags(&[(setting, "0.0.0.0:7400"), (Setting::WithoutTls, "true")]);
            assert!(!Settings::check(&said).unwrap().is_on_loopback());
        }
    }

    #[test]
    fn a_bad_value_is_refused_with_what_was_expected() {
        assert_eq!(
            words(&[(Setting::Listen, "7400")]),
            "--listen: found \"7400\", expected an IP address and a port, such as 127.0.0.1:7400 or [::1]:7400"
        );
        assert_eq!(
            words(&[(Setting::HttpBodyBytesMax, "1")]),
            "--http-body-bytes-max: found \"1\", expected a whole number from 4096 to 1048576"
        );
        assert_eq!(
            words(&[(Setting::LogFormat, "xml")]),
            "--log-format: found \"xml\", expected text or json"
        );
        assert!(words(&[(Setting::LogLevel, "loud=very")]).starts_with("--log-level: found \"loud=very\""));
    }

    #[test]
    fn tls_between_members_is_three_files_or_none() {
        let said = words(&[(Setting::PeerCa, "ca.pem"), (Setting::PeerKey, "key.pem")]);
        assert_eq!(
            said,
            "--peer-ca and --peer-key are given without --peer-cert: TLS between members needs all three of \
             --peer-ca, --peer-cert and --peer-key; give what is missing, or none of them"
        );

        let all =
            [(Setting::PeerCa, "ca.pem"), (Setting::PeerCert, "cert.pem"), (Setting::PeerKey, "key.pem")];
        let settings = Settings::check(&flags(&all)).unwrap();
        assert_eq!(settings.peer_tls.unwrap().cert, PathBuf::from("cert.pem"));
        assert_eq!(Settings::check(&flags(&[])).unwrap().peer_tls, None);
    }

    #[test]
    fn with_tls_the_members_may_meet_across_machines() {
        let plain = words(&[(Setting::Peer, "0.0.0.0:7401")]);
        assert!(plain.contains("--peer-ca, --peer-cert and --peer-key"), "{plain}");

        let tls = [
            (Setting::Peer, "0.0.0.0:7401"),
            (Setting::PeerCa, "ca.pem"),
            (Setting::PeerCert, "cert.pem"),
            (Setting::PeerKey, "key.pem"),
        ];
        assert!(Settings::check(&flags(&tls)).is_ok());
        let and_clients = [&tls[..], &[(Setting::Listen, "0.0.0.0:7400")]].concat();
        assert!(words(&and_clients).starts_with("--listen: "), "TLS between members guards no clients");
    }

    #[test]
    fn clients_on_other_machines_prove_themselves_unless_that_is_waived() {
        let tls =
            [(Setting::TlsCert, "c.pem"), (Setting::TlsKey, "k.pem"), (Setting::Listen, "0.0.0.0:7400")];
        let must_prove = |given: &[(Setting, &str)]| {
            let settings = Settings::check(&flags(given)).unwrap();
            assert_eq!(settings.http_limits.proof, settings.native_limits.proof);
            settings.http_limits.proof.must_prove
        };
        assert!(must_prove(&tls) && !must_prove(&tls[..2]) && !must_prove(&[]));
        assert!(!must_prove(&[&tls[..], &[(Setting::WithoutAccess, "true")]].concat()));

        assert_eq!(words(&tls[..1]), "--tls-cert is given without --tls-key: give both, or neither");
        let authority = [(Setting::ClientCa, "ca.pem")];
        assert_eq!(words(&authority), "--client-ca is given without --tls-cert: give both, or neither");
    }

    #[test]
    fn a_zone_is_a_short_name() {
        let zone =
            |text: &str| Settings::check(&flags(&[(Setting::Zone, text)])).map(|settings| settings.zone);
        assert_eq!(zone("eu-1 rack b").unwrap().as_deref(), Some("eu-1 rack b"));
        assert_eq!(zone(&"z".repeat(128)).unwrap().unwrap().len(), 128);
        for text in ["", " a", "a ", "a\nb", &"z".repeat(129)] {
            assert!(zone(text).unwrap_err().to_string().contains("1 to 128 bytes"), "{text:?}");
        }
    }

    #[test]
    fn the_advertised_address_defaults_to_the_listening_address() {
        let settings = Settings::check(&flags(&[(Setting::Advertise, "db1:80")])).unwrap();
        let listening = SocketAddr::from(([127, 0, 0, 1], 9));

        assert_eq!(settings.address(listening), "db1:80");
        assert_eq!(settings.peer_address(listening), "127.0.0.1:9");
        assert!(words(&[(Setting::AdvertisePeer, "0.0.0.0:7401")]).contains("never 0.0.0.0"));
    }
}
