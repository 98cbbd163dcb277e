//! The rules for the znodes and sessions of ZooKeeper clients.

mod change;
mod check;
mod decide;
mod gate;
pub(crate) mod read;
