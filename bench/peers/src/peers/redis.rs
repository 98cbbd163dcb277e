//! Redis: one server that syncs every write, `SET NX PX` and a script, the crate `redis`.

use crate::driver::{CONNECTIONS, Caller, System, TTL};
use crate::servers::{Servers, until};
use anyhow::{Context, ensure};
use async_trait::async_trait;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, ExistenceCheck, Script, SetExpiry, SetOptions};
use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// Deletes, or renews, only what still has the caller's own value.
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
const RENEW: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('pexpire', KEYS[1], ARGV[2]) else return 0 end";

/// How long a caller waits before it asks again for what is held.
const AGAIN_AFTER: Duration = Duration::from_millis(10);

/// One server.
pub(crate) struct Redis {
    servers: Servers,
    address: SocketAddr,
}

struct Scripts {
    release: Script,
    renew: Script,
}

impl Redis {
    pub(crate) async fn start(program: &Path, directory: &Path) -> anyhow::Result<Self> {
        let port = kunci_harness::free_port();
        let address = (Ipv4Addr::LOCALHOST, port).into();
        let mut servers = Servers::default();
        let mut command = Command::new(program);
        command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", ""]);
        command.args(["--appendonly", "yes", "--appendfsync", "always"]).arg("--dir").arg(directory);
        servers.start(&mut command, address, &directory.join("redis.log"));
        until("wait for Redis", || async {
            redis::cmd("PING").query_async::<String>(&mut connect(address).await?).await.context("ping")
        })
        .await?;
        Ok(Self { servers, address })
    }
}

#[async_trait]
impl System for Redis {
    fn servers(&mut self) -> &mut Servers {
        &mut self.servers
    }

    async fn callers(&self, count: usize) -> anyhow::Result<Vec<Box<dyn Caller>>> {
        callers(&[self.address], count).await
    }
}

async fn connect(address: SocketAddr) -> anyhow::Result<MultiplexedConnection> {
    let client = redis::Client::open(format!("redis://{address}"))?;
    // By default the client gives up after half a second; a slow answer is to be measured.
    let patient = AsyncConnectionConfig::new().set_response_timeout(Some(TTL));
    Ok(client.get_multiplexed_async_connection_with_config(&patient).await?)
}

/// Callers whose connections go to these addresses in turn.
pub(crate) async fn callers(addresses: &[SocketAddr], count: usize) -> anyhow::Result<Vec<Box<dyn Caller>>> {
    let scripts = Arc::new(Scripts { release: Script::new(RELEASE), renew: Script::new(RENEW) });
    let mut connections = Vec::new();
    for address in addresses.iter().cycle().take(count.min(CONNECTIONS)) {
        connections.push(connect(*address).await?);
    }
    Ok((0..count)
        .map(|caller| {
            Box::new(OneCaller {
                connection: connections[caller % connections.len()].clone(),
                scripts: Arc::clone(&scripts),
                id: caller,
                acquired: 0,
                held: HashMap::new(),
            }) as Box<dyn Caller>
        })
        .collect())
}

struct OneCaller {
    connection: MultiplexedConnection,
    scripts: Arc<Scripts>,
    id: usize,
    acquired: u64,
    /// The value that proves each lock.
    held: HashMap<String, String>,
}

#[async_trait]
impl Caller for OneCaller {
    async fn acquire(&mut self, resource: &str) -> anyhow::Result<()> {
        self.acquired += 1;
        // The value has the length of a usual random one, but only needs to be unique here.
        let value = format!("{:011}{:011}", self.id, self.acquired);
        let options = SetOptions::default()
            .conditional_set(ExistenceCheck::NX)
            .with_expiration(SetExpiry::PX(u64::try_from(TTL.as_millis())?));
        loop {
            let set: Option<String> = redis::cmd("SET")
                .arg(resource)
                .arg(&value)
                .arg(&options)
                .query_async(&mut self.connection)
                .await?;
            if set.is_some() {
                self.held.insert(resource.to_owned(), value);
                return Ok(());
            }
            tokio::time::sleep(AGAIN_AFTER).await;
        }
    }

    async fn renew(&mut self, resource: &str) -> anyhow::Result<()> {
        let value = self.held.get(resource).context("it isn't held")?;
        let mut call = self.scripts.renew.key(resource);
        call.arg(value).arg(u64::try_from(TTL.as_millis())?);
        ensure!(call.invoke_async::<i64>(&mut self.connection).await? == 1, "the lease has ended");
        Ok(())
    }

    async fn release(&mut self, resource: &str) -> anyhow::Result<()> {
        let value = self.held.remove(resource).context("it isn't held")?;
        let mut call = self.scripts.release.key(resource);
        call.arg(value);
        ensure!(call.invoke_async::<i64>(&mut self.connection).await? == 1, "the lease has ended");
        Ok(())
    }
}
