//! Under `SERIALIZABLE`, the fence adds no conflict between transactions that have none by themselves.

use super::fenced;

const BEGIN: &str = "BEGIN ISOLATION LEVEL SERIALIZABLE";

/// Two transactions that overlap are enough for a conflict, if each reads what the other writes.
#[test]
fn unrelated_resources_do_not_conflict_before_or_after_analyze() {
    let database = fenced("unrelated");
    let mut workers = [(); 3].map(|()| database.session());
    workers[0].run("CREATE TABLE t (n int); SELECT kunci.protect_prefix('t', 'r/')");
    for (name, upkeep) in [("before", "SELECT 1"), ("after", "ANALYZE")] {
        workers[0].run(upkeep);
        // The first token of a resource, the same again, and newer ones.
        for token in [1, 1, 2, 3, 3, 4] {
            for worker in &mut workers {
                worker.run(&format!("{BEGIN}; SELECT 1"));
            }
            // Three rows of one page would turn predicate locks on rows into one on the page.
            for part in 0..3 {
                for (number, worker) in workers.iter_mut().enumerate() {
                    worker.run(&format!(
                        "SELECT kunci.admit('r/{name}/{part}/{number}', {token}); INSERT INTO t VALUES (1)"
                    ));
                }
            }
            let read = workers[0].run(
                "SELECT relation::regclass, locktype FROM pg_locks WHERE mode = 'SIReadLock'
                AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
                AND relation <> 'kunci.fence_floor'::regclass AND relation <> 'kunci.fence_floor_pkey'::regclass",
            );
            for worker in &mut workers {
                worker.run("COMMIT");
            }
            assert!(read.is_empty(), "token {token} {name} ANALYZE has read {read:?}");
        }
    }
}

#[test]
fn a_transaction_finds_a_free_row_although_others_of_its_token_commit_meanwhile() {
    let database = fenced("same_token");
    let mut sessions = [(); 4].map(|()| database.session());
    sessions[0].run("SELECT kunci.admit('r', 5); ANALYZE");
    for _ in 0..3 {
        for session in &mut sessions {
            session.run(&format!("{BEGIN}; SELECT 1"));
        }
        for session in &mut sessions {
            session.run("SELECT kunci.admit('r', 5); COMMIT");
        }
    }
    assert_eq!(sessions[0].value("SELECT count(*) FROM kunci.fence_session"), "4", "rows are used again");
}

#[test]
fn a_conflict_of_the_programs_own_data_still_cancels_its_transaction() {
    let database = fenced("write_skew");
    let (mut first, mut second) = (database.session(), database.session());
    first.run("CREATE TABLE t (n int); SELECT kunci.admit('r', 5)");
    for session in [&mut first, &mut second] {
        session.run(&format!("{BEGIN}; INSERT INTO t SELECT count(*) FROM t"));
    }
    first.run("COMMIT");
    assert_eq!(second.refused("SELECT kunci.admit('r', 5)").code, "40001");
}
