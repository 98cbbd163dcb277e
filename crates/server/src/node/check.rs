//! Checks the files that a node's settings name, without starting the node.
//!
//! It binds no address and doesn't open the data directory, because a node may be running there.

use super::{beginning, listening};
use crate::config::Settings;

/// Checks what [`Settings::check`] can't: the files. Returns the error that a node would log about them and still start.
///
/// # Errors
/// The error with which a node would refuse to start. Also an unreadable node token, which a running node would notice only when
/// the token is needed.
pub fn check_files(settings: &Settings) -> Result<Option<String>, String> {
    let clients = listening::client_tls(settings).map_err(|error| error.to_string())?;
    listening::security(settings).map_err(|error| error.to_string())?;
    if let Some(file) = &settings.http_limits.proof.node_token_file {
        crate::credentials::read_node_token(file)
            .map_err(|error| format!("read --node-token-file {}: {error}", file.display()))?;
    }
    beginning::check_has_data(settings)?;
    Ok(clients.and_then(|tls| tls.check_host().err()).map(|error| error.to_string()))
}
