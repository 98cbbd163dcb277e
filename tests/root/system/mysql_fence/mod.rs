//! The fence in a real MariaDB or MySQL: each test has a database and a resource of its own in one server.

mod admit;
mod copies;
mod guard;
mod install;
mod interrupted;
mod order;

use kunci_harness::mysql::{Connection, Mysqld};
use kunci_harness::until;
use std::sync::LazyLock;
use std::thread::JoinHandle;

/// It ends with this process.
static SERVER: LazyLock<Mysqld> = LazyLock::new(Mysqld::fenced);

const LEVELS: [&str; 4] = ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

/// Uses a connection in another thread, and returns once it waits for a row lock.
fn blocked_in<T: Send + 'static>(
    mut connection: Connection,
    work: impl FnOnce(&mut Connection) -> T + Send + 'static,
) -> JoinHandle<T> {
    let id = format!(" thread id {},", connection.run("SELECT CONNECTION_ID()"));
    let pending = std::thread::spawn(move || work(&mut connection));
    let mut observer = SERVER.root();
    until("it waits for a lock", || {
        assert!(!pending.is_finished(), "expected to wait");
        // The table `innodb_trx` is a cache, which isn't renewed while somebody polls it.
        let status = observer.run("SHOW ENGINE INNODB STATUS");
        status.split("---TRANSACTION").skip(1).any(|part| part.contains(&id) && part.contains("LOCK WAIT"))
    });
    pending
}

/// A database with the tables `bare` and `guarded`. The resource that guards the second has the database's name.
#[derive(Clone, Copy)]
struct Shop(&'static str);

impl Shop {
    fn create(name: &'static str) -> Self {
        let mut root = SERVER.root();
        root.run(&format!("CREATE DATABASE {name}; USE {name}"));
        root.run(
            "CREATE TABLE bare (id int PRIMARY KEY AUTO_INCREMENT, n int); CREATE TABLE guarded LIKE bare",
        );
        for event in ["INSERT", "UPDATE", "DELETE"] {
            root.run(&format!(
                "CREATE TRIGGER on_{event} BEFORE {event} ON guarded FOR EACH ROW CALL kunci.guard('{name}')"
            ));
        }
        Self(name)
    }

    fn connect(self) -> Connection {
        self.at("REPEATABLE READ")
    }

    fn at(self, level: &str) -> Connection {
        let mut connection = SERVER.root();
        // The fence shortens the default timeout, which would let a slow machine fail a test.
        connection.run("SET innodb_lock_wait_timeout = 3600");
        connection.run(&format!("USE {}; SET SESSION TRANSACTION ISOLATION LEVEL {level}", self.0));
        connection
    }

    fn admit(self, token: usize) -> String {
        format!("CALL kunci.admit('{}', {token})", self.0)
    }

    /// Begins a transaction with this token, and goes on with `sql`.
    fn begin(self, token: usize, sql: &str) -> String {
        format!("BEGIN; {}; {sql}", self.admit(token))
    }
}
