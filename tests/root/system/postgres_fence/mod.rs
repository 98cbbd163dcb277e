//! The fence in a real PostgreSQL: each test has a database of its own in one server.

mod admit;
mod forget;
mod load;
mod order;
mod rights;
mod serializable;
mod snapshots;
mod stopped;
mod tables;
mod upkeep;
mod ways;

use kunci_harness::postgres::{Database, Refused, Rows, Server, Session};
use kunci_harness::until;
use std::sync::OnceLock;
use std::thread::JoinHandle;

/// The database server ends with this process: it stops when its standard input is closed.
static SERVER: OnceLock<Server> = OnceLock::new();

/// The three isolation levels that PostgreSQL has.
const LEVELS: [&str; 3] = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

/// A new database without the fence.
fn empty(name: &str) -> Database {
    // The fence's own limit for a wait would let a slow machine fail a test.
    let settings =
        ["max_prepared_transactions=8", "deadlock_timeout=200ms", "wal_level=logical", "lock_timeout=1h"];
    let server = SERVER.get_or_init(|| Server::start(&settings));
    server.database(name)
}

/// A new database with the fence.
fn fenced(name: &str) -> Database {
    let database = empty(name);
    database.session().run(kunci_fence::postgres::SQL);
    database
}

/// A statement that is blocked on a database lock, in a thread of its own.
struct Pending(JoinHandle<(Session, Result<Rows, Refused>)>);

impl Pending {
    /// Sends the statement, and returns once it waits for a lock.
    fn blocked(observer: &mut Session, mut session: Session, sql: &str) -> Self {
        let process = session.process;
        let sql = sql.to_owned();
        let pending = Self(std::thread::spawn(move || {
            let result = session.query(&sql);
            (session, result)
        }));
        let waits = format!(
            "SELECT count(*) FROM pg_stat_activity WHERE pid = {process} AND wait_event_type = 'Lock'"
        );
        until("it waits for a lock", || pending.0.is_finished() || observer.value(&waits) == "1");
        assert!(!pending.0.is_finished(), "expected to wait, ended with {:?}", pending.end().1);
        pending
    }

    fn end(self) -> (Session, Result<Rows, Refused>) {
        self.0.join().unwrap()
    }
}
