//! Part 3, the rules: who is granted what, when it ends, and what clients see of it.

pub(crate) mod cell;
pub(crate) mod clock;
pub(crate) mod due;
pub(crate) mod effects;
pub(crate) mod forced;
pub(crate) mod grace;
pub(crate) mod grant;
pub(crate) mod hand_off;
mod hold_limit;
mod import;
pub(crate) mod invariants;
pub(crate) mod job;
pub(crate) mod key;
pub(crate) mod limits;
pub(crate) mod migration;
pub(crate) mod policy;
pub(crate) mod proof;
pub(crate) mod restore;
pub(crate) mod session;
pub(crate) mod status;
pub(crate) mod tree;
pub(crate) mod turn;
pub(crate) mod wait;
