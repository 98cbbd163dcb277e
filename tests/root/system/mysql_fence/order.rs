//! An admitted transaction comes after all those of older tokens and sees their writes, at every isolation level.

use super::{LEVELS, Shop, blocked_in};
use kunci_fence::mysql::REJECTED;
use kunci_harness::mysql::Connection;
use kunci_harness::postgres::{Refused, Rows};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::time::Instant;

const WRITE: &str = "INSERT INTO guarded (n) VALUES (1)";
const COUNT: &str = "SELECT count(*) FROM guarded";
const RETRY: &str = "40001";

/// Runs statements in another thread, and returns once they wait for a row lock.
fn blocked(connection: Connection, sql: String) -> JoinHandle<Result<Rows, Refused>> {
    blocked_in(connection, move |connection| connection.query(&sql))
}

#[test]
fn a_newer_token_waits_for_an_older_one_and_sees_its_write_in_every_pair_of_levels() {
    let shop = Shop::create("pairs");
    let pairs = LEVELS.into_iter().flat_map(|older| LEVELS.map(|newer| (older, newer)));
    for (token, (older_level, newer_level)) in (1..).zip(pairs) {
        let mut older = shop.at(older_level);
        older.run(&shop.begin(token, "COMMIT"));
        older.run(&shop.begin(token, ""));
        let newer = blocked(shop.at(newer_level), shop.begin(token + 1, COUNT));
        older.run(&format!("{WRITE}; COMMIT"));
        assert_eq!(newer.join().unwrap().unwrap(), [[token.to_string()]], "{older_level}, {newer_level}");
    }
}

#[test]
fn an_older_token_that_waited_for_a_newer_one_is_rejected() {
    let shop = Shop::create("overtaken");
    for (token, level) in (1..).zip(LEVELS) {
        let mut newer = shop.at(level);
        newer.run(&shop.begin(token + 1, ""));
        let older = blocked(shop.at(level), shop.begin(token, ""));
        newer.run("COMMIT");
        assert_eq!(older.join().unwrap().unwrap_err().code, REJECTED, "{level}");
    }
}

#[test]
fn a_transaction_that_read_before_admit_sees_the_older_write_or_is_refused() {
    let shop = Shop::create("snapshots");
    let mut older = shop.connect();
    for level in ["REPEATABLE READ", "READ UNCOMMITTED", "READ COMMITTED", "SERIALIZABLE"] {
        // The older token creates the row of the fence, uses it again, and then passes only the guard.
        for write in [shop.begin(1, WRITE), shop.begin(1, WRITE), WRITE.to_owned()] {
            let mut newer = shop.at(level);
            newer.run("BEGIN; SELECT * FROM bare");
            let written = older.run(&format!("{write}; COMMIT; {COUNT}"));
            if level == "REPEATABLE READ" {
                assert_eq!(newer.refusal(&shop.admit(2)), RETRY, "{write}");
                newer.run("ROLLBACK; BEGIN");
            }
            assert_eq!(newer.run(&format!("{}; {COUNT}", shop.admit(2))), written, "{level}");
        }
    }
}

#[test]
fn a_write_after_an_admit_that_was_rolled_back_is_not_missed_by_a_snapshot() {
    let shop = Shop::create("uncounted");
    let (mut older, mut newer) = (shop.connect(), shop.connect());
    older.run(&shop.begin(1, "COMMIT"));
    newer.run("BEGIN; SELECT * FROM bare");
    older.run(&shop.begin(1, &format!("ROLLBACK; BEGIN; {WRITE}; COMMIT")));
    assert_eq!(newer.refusal(&shop.admit(2)), RETRY);
}

#[test]
fn with_default_settings_a_newer_token_fails_with_the_cause_while_the_same_token_still_waits() {
    let (shop, other) = (Shop::create("stopped"), Shop("stopped/other"));
    let [mut stopped, mut same, mut newer] = [(); 3].map(|()| shop.connect());
    for connection in [&mut same, &mut newer] {
        connection.run("SET innodb_lock_wait_timeout = DEFAULT");
    }
    stopped.run(&other.begin(1, &format!("{}; {WRITE}", shop.admit(1))));
    let began_at = Instant::now();
    let same = blocked(same, other.begin(1, "COMMIT"));

    let refused = newer.query(&shop.begin(2, "")).unwrap_err();

    assert!(!same.is_finished(), "the same token has waited first, and so would have failed first");
    assert_eq!(refused.number, Some(1205));
    assert!(refused.message.ends_with("open transaction (see innodb_trx) of 'stopped'"), "{refused}");
    assert_eq!(newer.run("SELECT @@innodb_lock_wait_timeout"), "50");
    newer.run(&format!("KILL {}", stopped.run("SELECT CONNECTION_ID()")));
    let result = same.join().unwrap();
    assert!(result.is_ok() || began_at.elapsed() >= Duration::from_secs(50), "{result:?}");
    assert_eq!(
        newer.run(&format!("ROLLBACK; SET innodb_lock_wait_timeout = 3600; {}", shop.begin(2, COUNT))),
        "0"
    );
}

#[test]
fn the_first_tokens_of_neighbouring_resources_do_not_wait_for_each_other() {
    let shop = Shop::create("neighbours");
    let mut open = Vec::new();
    for level in LEVELS {
        for name in ["b", "a", "c"] {
            let mut connection = shop.at(level);
            connection.run(&format!("BEGIN; CALL kunci.admit('neighbours/{level}/{name}', 1)"));
            open.push(connection);
        }
    }
}

#[test]
fn callers_that_wait_for_the_first_token_of_a_resource_do_not_deadlock() {
    let shop = Shop::create("crowd");
    let mut first = shop.connect();
    first.run(&shop.begin(1, ""));
    let others = LEVELS.map(|level| blocked(shop.at(level), shop.begin(2, "COMMIT")));
    first.run("COMMIT");
    for other in others {
        other.join().unwrap().unwrap();
    }
}

#[test]
fn under_load_no_write_is_missed_and_none_follows_one_of_a_newer_token() {
    let shop = Shop::create("contended");
    let attempts = AtomicUsize::new(3);
    let work = |level: &str, before: &str| {
        let mut connection = shop.at(level);
        // With this setting MariaDB finds a stale snapshot by itself. MySQL skips the comment.
        if !before.is_empty() {
            connection.run("SET autocommit = 1 /*M!101108 , innodb_snapshot_isolation = ON */");
        }
        let mut written = 0;
        while written < 20 {
            let token = attempts.fetch_add(1, Ordering::Relaxed) / 3;
            match connection.query(&format!("BEGIN; {before}; {}", shop.admit(token))) {
                Ok(_) => {
                    // After a missed write, this id is a duplicate.
                    let count = connection.run(COUNT);
                    connection.run(&format!("INSERT INTO guarded VALUES ({count} + 1, {token})"));
                    written += 1;
                }
                Err(refused) => assert!([REJECTED, RETRY].contains(&refused.code.as_str()), "{refused}"),
            }
            connection.run("COMMIT");
        }
    };
    std::thread::scope(|scope| {
        for level in LEVELS {
            scope.spawn(|| work(level, ""));
            scope.spawn(|| work(level, "SELECT * FROM bare"));
        }
    });
    let tokens = shop.connect().run("SELECT n FROM guarded ORDER BY id");
    let tokens: Vec<usize> = tokens.split(' ').map(|token| token.parse().unwrap()).collect();
    assert!(tokens.len() == 160 && tokens.is_sorted(), "{tokens:?}");
}
