//! The fence in a real MariaDB or MySQL: each test has a database and a resource of its own in one server.

mod admit;
mod guard;
mod install;
mod order;

use kunci_harness::mysql::{Connection, Mysqld};
use std::sync::LazyLock;

/// It ends with this process.
static SERVER: LazyLock<Mysqld> = LazyLock::new(Mysqld::fenced);

const LEVELS: [&str; 4] = ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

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
