//! The value of the flag that chooses a replication mode.

use kunci_server::config::Setting;
use kunci_types::ReplicationMode;

/// Reads the value of `--replication`.
pub(crate) fn replication(text: &str) -> Result<ReplicationMode, String> {
    ReplicationMode::parse(text).ok_or_else(|| format!("expected {}", Setting::Replication.kind().expected()))
}
