//! The channels of a sentinel, and the messages that a change of the master sends on them.

use super::host_and_port;
use crate::redis::glob::Glob;

/// The channels on which Redis' sentinels publish their events. Clients also subscribe to the last two, which Redis doesn't have.
const CHANNELS: &str = "+switch-master +sdown -sdown +odown -odown +slave +sentinel +reboot +monitor -monitor +set +tilt -tilt \
    +reset-master +new-epoch +config-update-from +role-change -role-change +convert-to-slave +fix-slave-config \
    +sentinel-address-switch +sentinel-address-update +sentinel-invalid-addr +try-failover +vote-for-leader +elected-leader \
    +selected-slave +promoted-slave +failover-state-select-slave +failover-state-send-slaveof-noone \
    +failover-state-wait-promotion +failover-state-reconf-slaves +failover-end +failover-end-for-timeout \
    -failover-abort-not-elected -failover-abort-no-good-slave -failover-abort-slave-timeout +slave-reconf-sent \
    +slave-reconf-sent-be -slave-reconf-sent-timeout +slave-reconf-inprog +slave-reconf-done +script-child -script-child \
    -script-error -script-timeout -cmd-link-reconnection -pubsub-link-reconnection +replica-reconf-done switch-master";
/// Lettuce subscribes to these without their sign. Redis' sentinels accept that, and send nothing.
const WITHOUT_SIGN: [&[u8]; 3] = [b"failover-end", b"failover-end-for-timeout", b"fix-slave-config"];

pub(crate) fn is_sentinel_channel(channel: &[u8]) -> bool {
    match channel {
        [b'+' | b'-', ..] => CHANNELS.split(' ').any(|known| known.as_bytes() == channel),
        _ => WITHOUT_SIGN.contains(&channel),
    }
}

pub(crate) fn matches_sentinel_channel(pattern: &Glob) -> bool {
    CHANNELS.split(' ').any(|known| pattern.matches(known.as_bytes()))
}

/// The channels and texts that announce a new address of the master `name`. node-redis hears only the first.
pub(crate) fn switch_messages(name: &[u8], old: &str, new: &str) -> [(&'static str, Vec<u8>); 2] {
    let [old, new] = [old, new].map(|address| host_and_port(address).join(" "));
    [
        ("+sdown", [b"master", name, old.as_bytes()].join(&b' ')),
        ("+switch-master", [name, old.as_bytes(), new.as_bytes()].join(&b' ')),
    ]
}
