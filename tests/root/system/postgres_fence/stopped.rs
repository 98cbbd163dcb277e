//! A holder stops inside its transaction: its successor ends that session, or fails and names it.

use super::{LEVELS, Pending, empty, fenced};
use kunci_harness::postgres::{Database, Session};
use kunci_harness::until;
use std::time::Duration;
use tokio::time::Instant;

const TABLE: &str = "CREATE TABLE word (token bigint); GRANT ALL ON word TO PUBLIC;
    SELECT kunci.protect_prefix('word', 'r')";

fn write(resource: &str, token: u32) -> String {
    format!(
        "SET LOCAL kunci.resource = '{resource}'; SET LOCAL kunci.token = {token}; INSERT INTO word VALUES ({token})"
    )
}

/// A session that has written with this token, and has not committed.
fn stopped(database: &Database, role: &str, resource: &str, token: u32) -> Session {
    let mut session = database.session_with(role, "");
    session.run(&format!("BEGIN; {}", write(resource, token)));
    session
}

/// Waits until the fence counts the session as silent.
fn fall_silent(database: &Database, session: &Session) {
    let mut observer = database.session();
    let sql = format!(
        "SELECT state_change < now() - interval '5 s' FROM pg_stat_activity WHERE pid = {}",
        session.process
    );
    until("the session has been silent for 5 s", || observer.value(&sql) == "t");
}

/// A database whose fence belongs to a role without special rights. There are two more such roles, `NAME_app` and `NAME_other`.
fn of_ordinary_role(name: &str) -> Database {
    let database = empty(name);
    database.session().run(&format!(
        "CREATE ROLE {name} LOGIN; CREATE ROLE {name}_app LOGIN; CREATE ROLE {name}_other LOGIN;
        GRANT CREATE ON DATABASE {name} TO {name}"
    ));
    database.session_with(name, "").run(kunci_fence::postgres::SQL);
    database.session().run(TABLE);
    database
}

/// Guarantee S9: the older write is gone before the newer token passes.
#[test]
fn without_any_timeout_set_a_newer_token_ends_the_stopped_session_and_gets_through() {
    let database = fenced("ended");
    let mut observer = database.session();
    observer.run(&format!("{TABLE}; CREATE ROLE ended LOGIN"));
    let mut holders = Vec::new();
    for (level, kept) in LEVELS.into_iter().flat_map(|level| [(level, 4), (level, 5)]) {
        let resource = format!("r {level} {kept}");
        observer.run(&format!("SELECT kunci.admit('{resource}', {kept})"));
        let sql =
            format!("BEGIN ISOLATION LEVEL {level}; {}; SHOW lock_timeout; COMMIT", write(&resource, 6));
        holders.push((stopped(&database, "ended", &resource, 5), sql));
    }

    std::thread::scope(|scope| {
        for (mut holder, sql) in holders {
            let mut successor = database.session_with("ended", "-c lock_timeout=0");
            scope.spawn(move || {
                assert_eq!(successor.run(&sql), [["0"]], "its setting is as before");
                let refused = holder.refused("COMMIT");
                assert!(
                    ["57P01", "08006"].contains(&refused.code.as_str()),
                    "its session has ended: {refused}"
                );
            });
        }
    });

    assert_eq!(observer.value("SELECT string_agg(token::text, '') FROM word"), "666666");
}

#[test]
fn a_fence_without_the_right_to_end_the_session_names_it_and_the_cure() {
    let database = of_ordinary_role("plain");
    let mut holders = [("r1", "plain_app"), ("r2", "plain"), ("r3", "postgres")]
        .map(|(resource, role)| stopped(&database, role, resource, 5));
    let mut successor = database.session_with("plain_other", "-c lock_timeout=50");
    fall_silent(&database, &holders[2]);

    let refused = successor.refused(&write("r1", 6));

    let process = holders[0].process;
    let message = format!(
        "fencing token 6 for resource 'r1' is not admitted: the transaction of process {process} is still open with token 5"
    );
    assert_eq!((refused.code.as_str(), refused.message), ("55P03", message));
    assert!(refused.hint.ends_with(&format!("SELECT pg_terminate_backend({process})")), "{}", refused.hint);
    holders[0].run("SELECT 1; COMMIT");
    successor.run(&write("r1", 6));

    // A role may end its own sessions. An ended process may need longer to go than this successor waits.
    until("the successor gets through", || successor.query(&write("r2", 6)).is_ok());
    database.session().run("GRANT pg_signal_backend, pg_read_all_stats TO plain");
    assert_eq!(
        successor.refused(&write("r3", 6)).code,
        "55P03",
        "only a superuser may end a superuser's session"
    );
    holders[2].run("COMMIT");
}

#[test]
fn the_two_roles_of_the_manual_let_an_ordinary_owner_end_the_session() {
    let database = of_ordinary_role("signals");
    database.session().run("GRANT pg_signal_backend, pg_read_all_stats TO signals");
    let mut holder = stopped(&database, "signals_app", "r", 5);
    let mut successor = database.session_with("signals_other", "-c lock_timeout=500");
    until("the successor gets through", || successor.query(&write("r", 6)).is_ok());
    holder.refused("COMMIT");
    assert_eq!(successor.run("SELECT token FROM word"), [["6"]]);
}

#[test]
fn no_session_is_ended_for_an_equal_or_older_token_or_during_a_statement() {
    let database = fenced("spared");
    let mut observer = database.session();
    observer.run(&format!("{TABLE}; SELECT pg_advisory_lock(1)"));
    // Tokens of more than 32 bits, as a cluster gives them.
    let token = 1_808_025_542_432_321_u64;
    let admit = |resource: &str, token: u64| format!("SELECT kunci.admit('{resource}', {token})");
    let (mut busy, mut silent) = (database.session(), database.session());
    busy.run(&format!("BEGIN; {}", admit("busy", token)));
    let busy = Pending::blocked(&mut observer, busy, "SELECT pg_advisory_xact_lock(1)");
    silent.run(&format!("BEGIN; {}", admit("silent", token)));
    fall_silent(&database, &silent);

    let mut other = database.session_with("postgres", "-c lock_timeout=50");
    for sql in [admit("silent", token), admit("silent", token - 1), admit("busy", token + 1)] {
        let refused = other.refused(&sql);
        assert!(refused.message.ends_with(&format!("is still open with token {token}")), "{sql}: {refused}");
    }

    silent.run("COMMIT");
    observer.run("SELECT pg_advisory_unlock(1)");
    busy.end().0.run("COMMIT");
}

#[test]
fn the_wait_goes_on_for_the_same_token_and_for_a_transaction_that_works() {
    let database = of_ordinary_role("patient");
    let (mut first, _other) =
        (stopped(&database, "patient_app", "r", 5), stopped(&database, "patient_app", "r2", 5));
    let session = || database.session_with("patient_app", "-c lock_timeout=0");
    let mut observer = database.session();
    let mut worker = stopped(&database, "patient", "r3", 5);
    let process = worker.process;
    let work = std::thread::spawn(move || worker.refused("SELECT pg_sleep(3600)"));
    let state = format!("SELECT wait_event FROM pg_stat_activity WHERE pid = {process}");
    until("its statement runs", || observer.value(&state) == "PgSleep");
    let successor = Pending::blocked(&mut observer, session(), &write("r3", 6));
    let began_at = Instant::now();
    let second = Pending::blocked(&mut observer, session(), &write("r", 5));

    assert_eq!(session().refused(&write("r2", 6)).code, "55P03");

    first.run("COMMIT");
    observer.run(&format!("SELECT pg_cancel_backend({process})"));
    assert_eq!(work.join().unwrap().code, "57014", "its session was not ended");
    successor.end().1.unwrap();
    let result = second.end().1;
    assert!(result.is_ok() || began_at.elapsed() >= Duration::from_secs(60), "{result:?}");
}

#[test]
fn a_prepared_transaction_is_named_and_never_ended() {
    let mut session = fenced("named_prepared").session();
    session.run("BEGIN; SELECT kunci.admit('r', 5); PREPARE TRANSACTION 'named'");
    let refused = session.refused("SET lock_timeout = 50; SELECT kunci.admit('r', 6)");
    session.run("COMMIT PREPARED 'named'");
    assert!(refused.message.ends_with("a prepared transaction is still open with token 5"), "{refused}");
    assert!(refused.hint.contains("pg_prepared_xacts"), "{}", refused.hint);
}
