//! The integration tests of this crate, as one program.

mod cluster;
mod cluster_support;
mod data_folder;
mod kill;
mod log_store;
mod log_store_inline;
mod log_store_padding;
mod log_store_recovery;
mod priority;
mod rejoin;
mod replica;
mod replica_support;
mod snapshot_store;
