//! Tests that need root, servers and programs of others, or much time. `cargo xtask system` runs them.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by a panic, in its helpers too"
)]

mod alerts;
mod audit;
mod backup_timer;
mod bench;
mod callers;
mod crash;
mod deploy;
mod etcd_door;
mod exec_as_root;
mod fence_redis;
mod fencing;
mod log_store_disk;
mod metrics;
mod nc;
mod object_fence;
mod operations;
mod orphans;
mod postgres_fence;
mod proxies;
mod readme;
mod redis_door;
mod redis_fence;
mod test_server_page;
mod tls_clients;
