//! What a program can still write if the server ends its `kunci.admit`, and it ignores the error.

use super::{SERVER, Shop, blocked_in};
use kunci_harness::mysql::Connection;

/// The error numbers of a write to `bare` and of one to `guarded`.
type Writes = [Option<u16>; 2];

const READ_ONLY: Writes = [Some(1792), Some(1792)];
/// The exceptions that docs/fence-mysql.md lists.
const ONLY_THE_GUARD_REFUSES: Writes = [None, Some(30002)];

/// Runs statements that must fail, and writes all the same. Returns the error numbers.
fn ignore_error(connection: &mut Connection, sql: &str) -> (u16, Writes) {
    let number = connection.query(sql).unwrap_err().number.unwrap();
    let writes = ["bare", "guarded"].map(|table| {
        let written = connection.query(&format!("INSERT INTO {table} (n) VALUES (1)"));
        written.err().and_then(|refused| refused.number)
    });
    (number, writes)
}

#[test]
fn after_kill_query_mariadb_refuses_all_writes_and_mysql_those_to_guarded_tables() {
    let shop = Shop::create("killed");
    let (mut older, mut newer) = (shop.connect(), shop.connect());
    let id = older.run(&shop.begin(1, "COMMIT; SELECT CONNECTION_ID()"));
    newer.run(&shop.begin(2, ""));
    let pending = blocked_in(older, move |older| ignore_error(older, &shop.begin(1, "")));
    SERVER.root().run(&format!("KILL QUERY {id}"));
    let writes = if SERVER.is_mariadb() { READ_ONLY } else { ONLY_THE_GUARD_REFUSES };
    assert_eq!(pending.join().unwrap(), (1317, writes));
}

#[test]
fn a_time_limit_for_statements_lets_nothing_be_written() {
    let shop = Shop::create("limited");
    let (mut older, mut newer) = (shop.connect(), shop.connect());
    newer.run(&shop.begin(2, ""));
    // MySQL's limit doesn't apply to procedures, so the lock wait timeout ends the call.
    let (limit, number) = if SERVER.is_mariadb() {
        ("SET STATEMENT max_statement_time = 2 FOR", 1969)
    } else {
        ("SET max_execution_time = 100, innodb_lock_wait_timeout = 1;", 1205)
    };
    assert_eq!(ignore_error(&mut older, &format!("BEGIN; {limit} {}", shop.admit(1))), (number, READ_ONLY));
}

#[test]
fn the_victim_of_a_deadlock_in_admit_writes_nothing() {
    let (shop, other) = (Shop::create("deadlocked"), Shop("deadlocked/other"));
    let (mut victim, mut winner) = (shop.connect(), shop.connect());
    // InnoDB rolls back the transaction that has written less.
    winner.run(&shop.begin(2, &"INSERT INTO bare (n) VALUES (2);".repeat(20)));
    victim.run(&other.begin(1, ""));
    let pending = blocked_in(victim, move |victim| ignore_error(victim, &shop.admit(1)));
    winner.run(&other.admit(2));
    assert_eq!(pending.join().unwrap(), (1213, READ_ONLY));
}

#[test]
fn only_the_guard_refuses_after_a_call_that_does_not_start_or_has_no_transaction() {
    let shop = Shop::create("unstarted");
    for (sql, number) in [
        ("BEGIN; CALL kunci.admit('unstarted')", 1318),
        ("BEGIN; CALL kunci.admit(x'ff', 1)", 1366),
        ("CALL kunci.admit('unstarted', 1)", 30006),
    ] {
        assert_eq!(ignore_error(&mut shop.connect(), sql), (number, ONLY_THE_GUARD_REFUSES), "{sql}");
    }
}
