//! The rules for the znodes and sessions of ZooKeeper clients.

mod change;
mod check;
mod decide;
mod gate;
mod kept_place;
pub(crate) mod read;
