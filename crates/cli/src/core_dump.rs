//! Switches off core dumps of this process, which would contain access tokens, keys and lease ids.
//!
//! The original limit is saved, so that the command of `exec` can get it back.

use rustix::process::{Resource, Rlimit, getrlimit};
use std::sync::LazyLock;

static INHERITED: LazyLock<Rlimit> = LazyLock::new(|| getrlimit(Resource::Core));

/// From now on this process leaves no core dump.
pub(crate) fn switch_off() {
    LazyLock::force(&INHERITED);
    kunci_server::node::leave_no_core();
}

/// The limit on core dumps that this process began with.
pub(crate) fn inherited_limit() -> Rlimit {
    *INHERITED
}
