//! The rules for native sessions.

mod claim;
mod end;
pub(crate) mod read;
