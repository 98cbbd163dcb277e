//! The flag that lets the programs under a lock have the user's access token.

use crate::cluster::environment::TokenSharing;
use clap::Args;

/// Whether the access token is passed on.
#[derive(Debug, Args)]
pub(crate) struct AccessTokenArgs {
    /// Pass your access token to what this command runs. By default, the token's variables are removed from its environment.
    #[arg(long)]
    pass_access_token: bool,
}

impl AccessTokenArgs {
    pub(crate) fn sharing(&self) -> TokenSharing {
        if self.pass_access_token { TokenSharing::Passed } else { TokenSharing::Withheld }
    }
}
