//! The zombie test on a row in MariaDB or MySQL, guarded by the SQL of `kunci_fence::mysql`.

use crate::target::{Fence, Handle, Rejected, Target};
use kunci_fence::ResourceName;
use kunci_harness::mysql::{Connection, Mysqld};
use std::path::Path;

/// Guarantee S9: the fence rejects a late write with an older token. `run` has the steps.
#[test]
fn a_late_write_to_mysql_is_refused_in_every_round() {
    crate::run::run::<Mysql>();
}

pub(crate) struct Mysql(Mysqld);

impl Target for Mysql {
    const NAME: &'static str = "mysql";
    type Handle = MysqlHandle;

    fn start(_directory: &Path) -> Self {
        let server = Mysqld::fenced();
        server.root().run(
            "CREATE DATABASE zombie; CREATE TABLE zombie.item (name varchar(99) PRIMARY KEY, value text)",
        );
        Self(server)
    }

    fn address(&self) -> String {
        self.0.socket().to_str().unwrap().to_owned()
    }

    async fn value(&self, item: &str) -> Option<String> {
        self.0.root().query(&select(item)).unwrap().concat().pop()
    }
}

fn select(item: &str) -> String {
    format!("SELECT value FROM zombie.item WHERE name = '{item}'")
}

pub(crate) struct MysqlHandle {
    connection: Connection,
    item: String,
}

impl MysqlHandle {
    /// Runs a statement in a transaction. Like a careless program, it goes on and commits after a rejection.
    fn transaction(&mut self, fence: Fence, token: u64, sql: &str) -> Result<String, Rejected> {
        let admitted = match fence {
            Fence::On => self.connection.query(&format!("BEGIN; CALL kunci.admit('{}', {token})", self.item)),
            Fence::Off => self.connection.query("BEGIN"),
        };
        let rows = self.connection.statement(sql.as_bytes());
        self.connection.run("COMMIT");
        let Err(refused) = admitted else { return Ok(rows.unwrap().concat().concat()) };
        let resource = ResourceName::parse(&self.item).unwrap();
        let rejected = kunci_fence::mysql::rejected(&resource, &refused.code, &refused.message)
            .unwrap_or_else(|| panic!("{refused}"));
        Err(Rejected { found: rejected.found.get(), kept: rejected.kept.get() })
    }
}

impl Handle for MysqlHandle {
    async fn open(address: &str, item: &str) -> Self {
        Self { connection: Connection::open(Path::new(address), "root").unwrap(), item: item.to_owned() }
    }

    async fn write(&mut self, fence: Fence, token: u64, value: &str) -> Result<(), Rejected> {
        let (item, value) = (&self.item, value.replace('\'', "''"));
        let sql = format!(
            "INSERT INTO zombie.item VALUES ('{item}', '{value}') ON DUPLICATE KEY UPDATE value = '{value}'"
        );
        self.transaction(fence, token, &sql).map(drop)
    }

    async fn read(&mut self, fence: Fence, token: u64) -> Result<String, Rejected> {
        self.transaction(fence, token, &select(&self.item))
    }
}
