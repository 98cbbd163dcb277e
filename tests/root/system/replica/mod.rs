//! Replicas in this process, and their log: kills, returns to a cluster, and damage at every byte.

mod kill;
mod log_store_disk;
mod log_store_padding;
mod log_store_recovery;
mod overload;
mod priority;
mod rejoin;
