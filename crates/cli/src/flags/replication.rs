//! The value of the flag that chooses a replication mode.

use kunci_server::config::Setting;
use kunci_types::AgreementName;

/// Reads the value of `--replication`.
pub(crate) fn agreement(text: &str) -> Result<AgreementName, String> {
    AgreementName::parse(text).ok_or_else(|| format!("expected {}", Setting::Agreement.kind().expected()))
}
