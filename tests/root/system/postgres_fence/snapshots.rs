//! A transaction that is admitted sees all that older tokens wrote, in every isolation level.

use super::{LEVELS, Pending, empty, fenced};
use kunci_harness::postgres::Database;

const PAYMENTS: &str = "CREATE TABLE payment (invoice int); SELECT kunci.protect('payment', 'r')";
const PAY: &str = "INSERT INTO payment SELECT 1 WHERE NOT EXISTS (SELECT FROM payment)";

fn by_admit(level: &str, token: usize) -> String {
    format!("BEGIN ISOLATION LEVEL {level}; SELECT kunci.admit('r', {token})")
}

/// The guard admits the token at the first write, even at one of no rows.
fn by_guard(level: &str, token: usize) -> String {
    format!("BEGIN ISOLATION LEVEL {level}; SET LOCAL kunci.token = {token}; DELETE FROM payment WHERE false")
}

fn pays_once_in_all_nine_pairs(database: &Database, begin: fn(&str, usize) -> String) {
    let mut observer = database.session();
    let pairs = LEVELS.into_iter().flat_map(|older| LEVELS.map(|newer| (older, newer)));
    for (number, (older_level, newer_level)) in pairs.enumerate() {
        let token = 33 + 2 * number;
        observer.run(&format!("SELECT kunci.admit('r', {token}); DELETE FROM payment"));
        // Holders of a shared lock present the same token. The one that was admitted last rolls back.
        let (mut older, mut sharing) = (database.session(), database.session());
        older.run(&format!("{}; {PAY}", begin(older_level, token)));
        sharing.run(&begin(older_level, token));
        let pay = format!("{}; {PAY}; COMMIT", begin(newer_level, token + 1));

        let pending = Pending::blocked(&mut observer, database.session(), &pay);
        older.run("COMMIT");
        sharing.run("ROLLBACK");
        let (mut newer, result) = pending.end();

        if let Err(refused) = result {
            assert!(refused.code == "40001" && newer_level != "READ COMMITTED", "{newer_level}: {refused}");
            newer.run("ROLLBACK");
            newer.run(&pay);
        }
        assert_eq!(observer.value("SELECT count(*) FROM payment"), "1", "{older_level}, then {newer_level}");
    }
}

#[test]
fn an_invoice_is_paid_once_in_every_pair_of_isolation_levels() {
    for (name, begin) in
        [("paid_by_admit", by_admit as fn(&str, usize) -> String), ("paid_by_guard", by_guard)]
    {
        let database = fenced(name);
        database.session().run(PAYMENTS);
        pays_once_in_all_nine_pairs(&database, begin);
    }
}

#[test]
fn earlier_versions_are_upgraded_in_place_with_their_tokens_and_guards() {
    for (name, sql) in [
        ("upgraded_2", include_str!("version_2.sql")),
        ("upgraded_3", include_str!("version_3.sql")),
        ("upgraded_4", include_str!("version_4.sql")),
        ("upgraded_5", include_str!("version_5.sql")),
    ] {
        let database = empty(name);
        let mut session = database.session();
        session.run(sql);
        session.run(&format!("{PAYMENTS}; SELECT kunci.admit('r', 33)"));
        session.run(
            "UPDATE kunci.fence SET raised_at = now() - interval '31 days'; SELECT kunci.admit('r', 33)",
        );

        session.run(kunci_fence::postgres::SQL);

        assert_eq!(session.value("SELECT kunci.fence_version()"), kunci_fence::postgres::VERSION.to_string());
        assert_eq!(session.run("SELECT resource, session FROM kunci.fence_session"), [["r", "1"]], "{name}");
        assert_eq!(session.value("SELECT kunci.forget()"), "0", "{name}: the token was used today");
        assert_eq!(session.refused("SELECT kunci.admit('r', 32)").code, "KF001");
        assert_eq!(session.value("SELECT count(*) FROM kunci.faults()"), "0");
        pays_once_in_all_nine_pairs(&database, by_guard);
    }
}

#[test]
fn a_transaction_that_is_open_during_an_upgrade_delays_no_installation_and_is_not_missed() {
    for (name, sql) in [("open_3", include_str!("version_3.sql")), ("open_4", include_str!("version_4.sql"))]
    {
        let database = empty(name);
        let (mut observer, mut older) = (database.session(), database.session());
        observer.run(sql);
        older.run(&format!("{PAYMENTS}; SELECT kunci.admit('r', 33), kunci.admit('r', 33)"));
        older.run(&format!("{}; {PAY}", by_admit("READ COMMITTED", 33)));

        observer.run("SET lock_timeout = '10s'");
        observer.run(kunci_fence::postgres::SQL);

        let pay = format!("{}; {PAY}; COMMIT", by_admit("SERIALIZABLE", 34));
        let pending = Pending::blocked(&mut observer, database.session(), &pay);
        older.run("COMMIT");
        let (mut newer, result) = pending.end();
        assert_eq!(result.unwrap_err().code, "40001", "{name}");
        newer.run("ROLLBACK");
        newer.run(&pay);
        assert_eq!(observer.value("SELECT count(*) FROM payment"), "1", "{name}");
    }
}

#[test]
fn a_snapshot_is_refused_whichever_row_the_missed_transaction_has_written() {
    let database = fenced("missed_row");
    let mut newer = database.session();
    let mut older = [(); 3].map(|()| database.session());
    for (number, level) in LEVELS[1..].iter().enumerate() {
        // Each of the three takes a row of its own. One commits early, one rolls back, and one commits late.
        for late in 0..3 {
            let token = 10 * number + 2 * late + 1;
            newer.run(&format!("SELECT kunci.admit('r', {token})"));
            for session in &mut older {
                session.run(&by_admit(level, token));
            }
            older[(late + 1) % 3].run("COMMIT");
            older[(late + 2) % 3].run("ROLLBACK");
            newer.run(&format!("BEGIN ISOLATION LEVEL {level}; SELECT 1"));
            older[late].run("COMMIT");
            let refused = newer.refused(&format!("SELECT kunci.admit('r', {token} + 1)"));
            assert_eq!(refused.code, "40001", "{level}, row {late}");
            newer.run("ROLLBACK");
            newer.run(&format!("{}; COMMIT", by_admit(level, token + 1)));
            assert_eq!(newer.value("SELECT count(*) FROM kunci.fence_session"), "0");
        }
    }
}

#[test]
fn a_snapshot_from_before_an_older_commit_is_refused_also_if_forgetting_left_the_floor_as_it_was() {
    let database = fenced("same_floor");
    let (mut older, mut newer) = (database.session(), database.session());
    older.run("SELECT kunci.admit('r', 33); UPDATE kunci.fence_floor SET token = 40");
    newer.run("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1");
    older.run(
        "SELECT kunci.admit('r', 33); UPDATE kunci.fence SET raised_at = now() - interval '31 days';
        UPDATE kunci.fence_session SET used_at = now() - interval '31 days'; SELECT kunci.forget()",
    );
    assert_eq!(newer.refused("SELECT kunci.admit('r', 41)").code, "40001");
}

#[test]
fn a_snapshot_from_before_an_older_commit_is_refused_without_any_wait() {
    let database = fenced("stale_snapshot");
    let (mut older, mut newer) = (database.session(), database.session());
    older.run("SELECT kunci.admit('r', 33); UPDATE kunci.fence SET raised_at = now() - interval '31 days'");
    // Three states of the older session's row in `kunci.fence_session`: inserted, updated, and deleted again.
    let forget = "UPDATE kunci.fence_session SET used_at = now() - interval '31 days'; SELECT kunci.forget()";
    for then in ["", "", forget] {
        newer.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
        older.run(&format!("SELECT kunci.admit('r', 33); {then}"));
        assert_eq!(newer.refused("SELECT kunci.admit('r', 34)").code, "40001");
        newer.run("ROLLBACK");
    }
    assert_eq!(older.value("SELECT count(*) FROM kunci.fence_session"), "0");
}

#[test]
fn commits_of_the_same_token_or_of_another_resource_refuse_nobody() {
    let database = fenced("no_conflict");
    let (mut first, mut second) = (database.session(), database.session());
    first.run("SELECT kunci.admit('r', 5)");
    second.run("SET lock_timeout = '10s'");
    for (number, level) in LEVELS.iter().enumerate() {
        first.run(&by_admit(level, 5));
        second.run(&format!("{}; COMMIT", by_admit(level, 5)));
        first.run(&format!("SELECT kunci.admit('r', 5), kunci.admit('other {number}', 6); COMMIT"));
    }
    assert_eq!(first.value("SELECT count(*) FROM kunci.fence_session"), "2", "one row for each session");
    first.run("SELECT kunci.admit('r', 7)");
    assert_eq!(first.value("SELECT count(*) FROM kunci.fence_session"), "0");
}

#[test]
fn a_session_does_not_wait_for_a_transaction_that_it_has_prepared() {
    let mut session = fenced("prepared_session").session();
    session.run("SELECT kunci.admit('r', 5); SET lock_timeout = '10s'");
    session.run("BEGIN; SELECT kunci.admit('r', 5); PREPARE TRANSACTION 'own'");
    assert_eq!(session.value("SELECT kunci.admit('r', 5)"), "5");
    session.run("COMMIT PREPARED 'own'");
}
