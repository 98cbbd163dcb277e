//! The time of a lease at its holder: its clock, its deadlines, its state, and when to renew it. Nothing here sends a request.

pub(crate) mod clock;
pub(crate) mod renewer;
pub(crate) mod state;
pub(crate) mod timing;
