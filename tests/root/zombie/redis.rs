//! The zombie test on a value in Redis, guarded by the function library of `kunci_fence::redis`.

use crate::target::{Fence, Handle, Rejected, Target};
use kunci_harness::redis_server::RedisServer;
use redis::{Connection, RedisError};
use std::path::Path;

/// Guarantee S9: the fence rejects a late write with an older token. `run` has the steps.
#[test]
fn a_late_write_to_redis_is_refused_in_every_round() {
    crate::run::run::<Redis>();
}

pub(crate) struct Redis(RedisServer);

impl Target for Redis {
    const NAME: &'static str = "redis";
    type Handle = RedisHandle;

    fn start(directory: &Path) -> Self {
        let server = RedisServer::start(directory, &["--appendonly", "yes"]);
        let load = ["LOAD", "REPLACE", kunci_fence::redis::LIBRARY];
        redis::cmd("FUNCTION").arg(&load).exec(&mut server.connect()).unwrap();
        Self(server)
    }

    fn address(&self) -> String {
        self.0.url()
    }

    async fn value(&self, item: &str) -> Option<String> {
        redis::cmd("GET").arg(item).query(&mut self.0.connect()).unwrap()
    }
}

pub(crate) struct RedisHandle {
    connection: Connection,
    item: String,
}

impl Handle for RedisHandle {
    async fn open(address: &str, item: &str) -> Self {
        let connection = redis::Client::open(address).unwrap().get_connection().unwrap();
        Self { connection, item: item.to_owned() }
    }

    async fn write(&mut self, fence: Fence, token: u64, value: &str) -> Result<(), Rejected> {
        let item = self.item.as_str();
        let written = match fence {
            Fence::Off => redis::cmd("SET").arg(&[item, value]).exec(&mut self.connection),
            Fence::On => {
                let fence_key = kunci_fence::redis::fence_key(item).unwrap();
                redis::cmd("FCALL")
                    .arg(&["kunci_set", "2", &fence_key, item, &token.to_string(), value])
                    .exec(&mut self.connection)
            }
        };
        written.map_err(|error| rejection(&error))
    }

    async fn read(&mut self, fence: Fence, token: u64) -> Result<String, Rejected> {
        let item = self.item.as_str();
        let value = match fence {
            Fence::Off => redis::cmd("GET").arg(item).query(&mut self.connection),
            Fence::On => {
                let fence_key = kunci_fence::redis::fence_key(item).unwrap();
                redis::cmd("FCALL")
                    .arg(&["kunci_do", "2", &fence_key, item, &token.to_string(), "GET"])
                    .query(&mut self.connection)
            }
        };
        value.map_err(|error| rejection(&error))
    }
}

fn rejection(error: &RedisError) -> Rejected {
    let text = format!("{} {}", error.code().unwrap_or_default(), error.detail().unwrap_or_default());
    let rejected = kunci_fence::redis::rejected(&text).expect(&text);
    Rejected { found: rejected.found.get(), kept: rejected.kept.get() }
}
