//! The zombie test on a row in PostgreSQL, guarded by the SQL of `kunci_fence::postgres`.

use crate::target::{Fence, Handle, Rejected, Target};
use kunci_harness::postgres::{Refused, Server, Session};
use std::path::Path;

/// Guarantee S9: the fence rejects a late write with an older token. `run` has the steps.
#[test]
fn a_late_write_to_postgres_is_refused_in_every_round() {
    crate::run::run::<Postgres>();
}

/// Two tables of items: `guarded`, and `bare` for the control, whose writers know of no fence.
const TABLES: &str = "
    CREATE TABLE bare (name text PRIMARY KEY, value text NOT NULL);
    CREATE TABLE guarded (name text PRIMARY KEY, value text NOT NULL);
    SELECT kunci.protect_prefix('guarded', 'postgres/')";
const DATABASE: &str = "zombie";

pub(crate) struct Postgres(Server);

impl Postgres {
    fn session(&self) -> Session {
        Session::open(self.0.socket(), DATABASE, "postgres", "").unwrap()
    }
}

impl Target for Postgres {
    const NAME: &'static str = "postgres";
    type Handle = PostgresHandle;

    // The server has a directory that another user may enter: it doesn't run as root.
    fn start(_directory: &Path) -> Self {
        let target = Self(Server::start(&["max_connections=200"]));
        target.0.database(DATABASE);
        target.session().run(kunci_fence::postgres::SQL);
        target.session().run(TABLES);
        target
    }

    fn address(&self) -> String {
        self.0.socket().to_str().unwrap().to_owned()
    }

    async fn value(&self, item: &str) -> Option<String> {
        let sql = format!(
            "SELECT value FROM bare WHERE name = '{item}' UNION ALL SELECT value FROM guarded WHERE name = '{item}'"
        );
        self.session().run(&sql).concat().pop()
    }
}

pub(crate) struct PostgresHandle {
    session: Session,
    item: String,
}

impl PostgresHandle {
    /// Whether this worker calls `kunci.admit`, as it does for half of the items. Otherwise it only sets `kunci.token` and
    /// `kunci.resource`, like a program that knows nothing of kunci.
    fn is_aware(&self) -> bool {
        self.item.bytes().last().is_some_and(|byte| byte % 2 == 0)
    }

    /// Runs statements, and rolls their transaction back if the fence rejects one.
    fn attempt(&mut self, sql: &str) -> Result<(), Rejected> {
        let Err(refused) = self.session.query(sql) else { return Ok(()) };
        self.session.run("ROLLBACK");
        let Refused { code, detail, .. } = &refused;
        let rejected = kunci_fence::postgres::rejected(code, detail).unwrap_or_else(|| panic!("{refused}"));
        Err(Rejected { found: rejected.found.get(), kept: rejected.kept.get() })
    }

    fn transaction(&self, fence: Fence, token: u64, value: &str) -> String {
        let (item, value) = (&self.item, value.replace('\'', "''"));
        let (table, begin) = match fence {
            Fence::Off => ("bare", String::new()),
            Fence::On if self.is_aware() => ("guarded", format!("SELECT kunci.admit('{item}', {token});")),
            Fence::On => {
                ("guarded", format!("SET LOCAL kunci.resource = '{item}'; SET LOCAL kunci.token = {token};"))
            }
        };
        format!(
            "BEGIN; {begin} INSERT INTO {table} VALUES ('{item}', '{value}')
            ON CONFLICT (name) DO UPDATE SET value = excluded.value; COMMIT"
        )
    }
}

impl Handle for PostgresHandle {
    async fn open(address: &str, item: &str) -> Self {
        let session = Session::open(Path::new(address), DATABASE, "postgres", "").unwrap();
        Self { session, item: item.to_owned() }
    }

    async fn write(&mut self, fence: Fence, token: u64, value: &str) -> Result<(), Rejected> {
        self.attempt(&self.transaction(fence, token, value))
    }

    // The table's guard doesn't see a `SELECT`, so every reader calls `kunci.admit`.
    async fn read(&mut self, fence: Fence, token: u64) -> Result<String, Rejected> {
        let item = self.item.clone();
        let (table, admit) = match fence {
            Fence::Off => ("bare", String::new()),
            Fence::On => ("guarded", format!("SELECT kunci.admit('{item}', {token})")),
        };
        self.attempt(&format!("BEGIN; {admit}"))?;
        let value = self.session.value(&format!("SELECT value FROM {table} WHERE name = '{item}'"));
        self.session.run("COMMIT");
        Ok(value)
    }
}
