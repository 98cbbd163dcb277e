//! `kunci.forget` keeps the tokens that are still in use, however long ago they were first admitted.

use super::{LEVELS, fenced};

/// Makes all that the fence has recorded 31 days older.
const A_MONTH_PASSES: &str = "UPDATE kunci.fence SET raised_at = raised_at - interval '31 days';
    UPDATE kunci.fence_session SET used_at = used_at - interval '31 days'";

const FORGET: &str = "SELECT kunci.forget('30 days')";
const ADMIT: &str = "SELECT kunci.admit('r', 5)";

#[test]
fn a_token_that_is_still_shown_in_any_way_passes_after_a_larger_one_was_forgotten() {
    let database = fenced("still_used");
    let mut owner = database.session();
    owner.run(&format!("CREATE TABLE t (id int); SELECT kunci.protect('t', 'r'); {ADMIT}"));
    let role = owner.value("SELECT current_user");
    let settings = "-c kunci.resource=r -c kunci.token=5";
    let ways = [
        ("", ADMIT),
        ("", "SET LOCAL kunci.token = 5; DELETE FROM t"),
        (settings, "SELECT kunci.admit(); SELECT * FROM t"),
        (settings, "INSERT INTO t VALUES (1)"),
    ];
    for (options, sql) in ways {
        let mut holder = database.session_with(&role, options);
        for level in LEVELS {
            let work = format!("BEGIN ISOLATION LEVEL {level}; {sql}; COMMIT");
            owner.run(&format!("SELECT kunci.admit('idle', 9); {A_MONTH_PASSES}"));
            holder.run(&work);
            assert_eq!(owner.value(FORGET), "1", "{work}");
            holder.run(&work);
        }
    }
    owner.run(A_MONTH_PASSES);
    owner.run(kunci_fence::postgres::SQL);
    assert_eq!(owner.value(FORGET), "1", "installing again is no use of a token");
    assert_eq!(owner.value("SELECT count(*) FROM kunci.fence_session"), "0");
}

#[test]
fn a_lease_of_several_resources_keeps_them_all_by_using_one() {
    let database = fenced("used_elsewhere");
    let (mut owner, mut holder) = (database.session(), database.session());
    owner.run(&format!("{ADMIT}, kunci.admit('rare', 5), kunci.admit('idle', 9); {A_MONTH_PASSES}"));
    holder.run(&format!("BEGIN; {ADMIT}"));
    assert_eq!(owner.value(FORGET), "1");
    holder.run("COMMIT");
    assert_eq!(owner.value(FORGET), "0");
    holder.run("SELECT kunci.admit('rare', 5)");
}

#[test]
fn forgetting_fails_if_its_snapshot_misses_a_use() {
    let database = fenced("missed_use");
    let mut owner = database.session();
    owner.run(ADMIT);
    for level in ["REPEATABLE READ", "SERIALIZABLE"] {
        let mut holder = database.session();
        for row in ["inserted", "updated"] {
            owner.run(A_MONTH_PASSES);
            owner.run(&format!("BEGIN ISOLATION LEVEL {level}; SELECT 1"));
            holder.run(ADMIT);
            assert_eq!(owner.refused(FORGET).code, "40001", "{level}: the session's row was {row}");
            owner.run("ROLLBACK");
        }
    }
}

#[test]
fn a_working_holder_does_not_wait_for_a_transaction_that_forgets() {
    let database = fenced("forgetting");
    let (mut owner, mut holder) = (database.session(), database.session());
    holder.run(&format!("{ADMIT}, kunci.admit('idle', 9); {A_MONTH_PASSES}; {ADMIT}"));
    owner.run(&format!("BEGIN; {FORGET}"));
    holder.run(&format!("SET lock_timeout = '10s'; {ADMIT}"));
}
