//! Tests that need root, servers and programs of others, or much time.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test fails by a panic, in its helpers too")]

mod audit;
mod backup_timer;
mod bench;
mod callers;
mod cells;
mod cluster;
mod command_line;
mod commands;
mod crash;
mod death_watch;
mod deploy;
mod etcd_protocol;
mod fence_proxy;
mod fence_redis;
mod fencing;
mod helpers;
mod main_job;
mod mysql_fence;
mod object_fence;
mod operations;
mod postgres_fence;
mod protocols;
mod proxies;
mod readme;
mod redis_fence;
mod redis_protocol;
mod replica;
mod secured;
mod server;
mod server_command;
mod shell;
mod test_server_page;
mod tls_clients;
