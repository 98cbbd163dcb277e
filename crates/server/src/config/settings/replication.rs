//! Reads the settings of the replication mode.
//!
//! A setting of the other mode is refused, not ignored, because the operator would expect it to have an effect.

use super::{given, number, parse};
use crate::config::{ConfigError, Layers, Origin, Setting, ValueKind, address};
use crate::protocols::{ClientProtocol, EnabledProtocols};
use kunci_replica::{InvalidPeers, Peers, PrioritySettings, ReplicationSettings};
use kunci_types::ReplicationMode;
use std::time::Duration;

/// The settings that only one replication mode has.
const OF_ONE_MODE: [(Setting, ReplicationMode); 5] = [
    (Setting::Peers, ReplicationMode::Priority),
    (Setting::PreemptMs, ReplicationMode::Priority),
    (Setting::FlushMs, ReplicationMode::Priority),
    (Setting::Priority, ReplicationMode::Quorum),
    (Setting::ElectionTimeoutMs, ReplicationMode::Quorum),
];

/// The replication mode of the node that the others reach at `own`.
pub(super) fn read(layers: &Layers, own: String) -> Result<ReplicationSettings, ConfigError> {
    let name = parse(layers, Setting::Replication, ReplicationMode::parse)?;
    for (setting, needs) in OF_ONE_MODE.into_iter().filter(|(_, needs)| *needs != name) {
        if let Some(given) = layers.of(setting).filter(|given| given.origin != Origin::Default) {
            return Err(ConfigError::OfOtherReplicationMode { setting, origin: given.origin.clone(), needs });
        }
    }
    if name == ReplicationMode::Priority
        && parse(layers, Setting::Protocols, EnabledProtocols::parse)?.has(ClientProtocol::ZooKeeper)
    {
        return Err(ConfigError::BadValue {
            setting: Setting::Protocols,
            origin: given(layers, Setting::Protocols)?.origin.clone(),
            found: "zookeeper".to_owned(),
            expected: "only other protocols, because ZooKeeper's clients need --replication quorum"
                .to_owned(),
        });
    }
    let time = |setting| number(layers, setting).map(Duration::from_millis);
    let preempts = given(layers, Setting::PreemptMs)?.text != ValueKind::OFF;
    Ok(match name {
        ReplicationMode::Quorum => ReplicationSettings::Quorum,
        ReplicationMode::Priority => ReplicationSettings::Priority(PrioritySettings {
            peers: peers(layers, own)?,
            preempt_after: preempts.then(|| time(Setting::PreemptMs)).transpose()?,
            flush_every: time(Setting::FlushMs)?,
        }),
    })
}

fn peers(layers: &Layers, own: String) -> Result<Peers, ConfigError> {
    let given = layers.of(Setting::Peers).ok_or(ConfigError::WithoutPeers)?;
    let (text, origin) = (given.text.to_string_lossy(), given.origin.clone());
    let bad = |found: &str, expected| ConfigError::BadValue {
        setting: Setting::Peers,
        origin: origin.clone(),
        found: format!("{found:?}"),
        expected,
    };
    let peers: Peers = text.parse().map_err(|invalid| match invalid {
        InvalidPeers::Count { .. } => bad(&text, ValueKind::Peers.expected()),
        InvalidPeers::Twice(address) => bad(&text, format!("each node once, and {address} stands twice")),
    })?;
    if let Some((_, entry)) = peers.iter().find(|(_, entry)| address::advertised(entry).is_none()) {
        return Err(bad(entry, ValueKind::Advertised.expected()));
    }
    match peers.id_of(&own) {
        Some(_) => Ok(peers),
        None => Err(ConfigError::NotAmongPeers { origin, peers, own }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;
    use crate::config::tests::flags;

    const PEERS: &str = "db1:7401,127.0.0.1:7401";

    fn read(given: &[(Setting, &str)]) -> Result<ReplicationSettings, String> {
        Settings::check(&flags(given)).map(|all| all.replication).map_err(|error| error.to_string())
    }

    /// Reads the settings of a priority cluster. Those in `more` override the two that are given here.
    fn priority(more: &[(Setting, &str)]) -> Result<ReplicationSettings, String> {
        read(&[&[(Setting::Replication, "priority"), (Setting::Peers, PEERS)], more].concat())
    }

    #[test]
    fn a_priority_cluster_has_the_times_of_the_replica_unless_others_are_given() {
        let usual = PrioritySettings::new(PEERS.parse().unwrap());
        assert_eq!(priority(&[]), Ok(ReplicationSettings::Priority(usual.clone())));

        let own = PrioritySettings { preempt_after: None, flush_every: Duration::from_millis(7), ..usual };
        let given = [(Setting::PreemptMs, "off"), (Setting::FlushMs, "7")];
        assert_eq!(priority(&given), Ok(ReplicationSettings::Priority(own)));
    }

    #[test]
    fn a_setting_of_the_other_replication_mode_is_refused() {
        assert_eq!(read(&[]), Ok(ReplicationSettings::Quorum));
        for given in [(Setting::Peers, PEERS), (Setting::PreemptMs, "10000"), (Setting::FlushMs, "50")] {
            let start = format!("{}: only a node with --replication priority takes", given.0.flag());
            assert!(read(&[given]).unwrap_err().starts_with(&start), "{start}");
        }
        let refused = priority(&[(Setting::Priority, "3")]).unwrap_err();
        assert!(refused.starts_with("--priority: only a node with --replication quorum takes"), "{refused}");
        let refused = priority(&[(Setting::Protocols, "http,zookeeper")]).unwrap_err();
        assert!(refused.contains("ZooKeeper's clients need --replication quorum"), "{refused}");
    }

    #[test]
    fn the_peers_are_addresses_and_this_node_is_one_of_them() {
        assert!(read(&[(Setting::Replication, "priority")]).unwrap_err().contains("without --peers"));
        for (peers, said) in [
            ("127.0.0.1:7401", "expected the hosts and ports of 2 to 8 nodes"),
            ("a:1,a:1,127.0.0.1:7401", "a:1 stands twice"),
            ("127.0.0.1:7401,0.0.0.0:1", "found \"0.0.0.0:1\", expected the host and port"),
            ("db1:7401,localhost:7401", "expected this node's peer address 127.0.0.1:7401 among them"),
        ] {
            let refused = priority(&[(Setting::Peers, peers)]).unwrap_err();
            assert!(refused.starts_with("--peers: ") && refused.contains(said), "{refused}");
        }
        assert!(priority(&[(Setting::Peers, "a:1,-,b:1"), (Setting::AdvertisePeer, "b:1")]).is_ok());
    }
}
