//! Records the calls to a cluster that requires access, and the rules in force. `invariants/s10_access.rs` checks them.

use std::collections::BTreeMap;

/// The rights of each access token, by the token's name in the history. A token that isn't listed is unknown to the cluster.
pub type TokenRights = BTreeMap<String, Vec<PrefixRight>>;

/// A right for all resources whose names begin with a prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrefixRight {
    /// The name of the right: `lock`, `read` and so on.
    pub right: &'static str,
    pub prefix: String,
}

/// A change of the rules that was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RulesChange {
    /// When the change was asked for, in µs on the clock that all clients of the test share.
    pub began_us: u64,
    /// When it was answered, on the same clock.
    pub ended_us: u64,
    /// The revision at which it took effect.
    pub revision: u64,
    /// The rules from then on.
    pub rules: TokenRights,
}

/// A call, or an event that a stream delivered, with what the rules did with it. Calls that no rule decided aren't recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessCall {
    /// When the call or the stream began, in µs on the clock that all clients of the test share.
    pub began_us: u64,
    /// When its answer came, on the same clock.
    pub ended_us: u64,
    /// The access token that its client showed.
    pub shown: Option<String>,
    /// The right that it needs.
    pub right: &'static str,
    /// The resource that it is about, or the prefix of several.
    pub scope: String,
    /// What the rules did with it.
    pub verdict: RulesVerdict,
}

/// What the rules did with a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RulesVerdict {
    /// It was carried out, or its data was delivered.
    Allowed {
        /// The revision of the delivered event. For a grant, this is its token.
        revision: Option<u64>,
        /// The lease in the response.
        lease: Option<String>,
    },
    /// The call had no valid access token.
    Unauthenticated,
    /// Its caller may not do that.
    Forbidden,
}
