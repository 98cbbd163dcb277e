//! The version of kunci that a node runs. A node refuses a state whose feature level it doesn't know.

use kunci_core::FEATURE_LEVEL;
use serde::{Deserialize, Serialize};
use std::io;

/// The version of kunci that a node runs. The default is this one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVersion {
    /// Such as `0.1.0`. It is for people, and decides nothing.
    pub number: String,
    /// The largest feature level that it knows.
    pub feature_level: u32,
}

impl Default for NodeVersion {
    fn default() -> Self {
        Self { number: env!("CARGO_PKG_VERSION").to_owned(), feature_level: FEATURE_LEVEL }
    }
}

impl NodeVersion {
    /// Fails for a feature level that this version doesn't know: it would apply log entries differently from the other members.
    pub fn check_knows(&self, level: u32) -> io::Result<()> {
        let Self { number, feature_level } = self;
        if level <= *feature_level {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "the cluster is at feature level {level}, and kunci {number} knows only level {feature_level}; a level never \
             falls again: run the newer release on this node, with the same data directory"
        )))
    }
}
