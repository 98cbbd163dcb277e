//! Writes that reach a guarded table without naming it. `kunci fence postgres check` reports the ways that stay open.

use super::{Pending, empty, fenced};
use kunci_harness::HANG;
use kunci_harness::postgres::{Database, Session};
use std::time::Duration;

/// A partition `part` and a child `child`, each guarded under token 5 of `r`, below tables that nobody guards.
fn below_unguarded_tables(name: &str) -> (Database, Session) {
    let database = fenced(name);
    let mut session = database.session();
    session.run(
        "CREATE TABLE top (id int, word text) PARTITION BY RANGE (id);
        CREATE TABLE part PARTITION OF top FOR VALUES FROM (0) TO (10);
        CREATE TABLE free PARTITION OF top FOR VALUES FROM (10) TO (20);
        CREATE TABLE parent (id int, word text); CREATE TABLE child () INHERITS (parent);
        INSERT INTO top VALUES (1, 'one'), (11, 'eleven'); INSERT INTO child VALUES (1, 'one');
        SELECT kunci.protect('part', 'r'), kunci.protect('child', 'r'); SELECT kunci.admit('r', 5)",
    );
    (database, session)
}

const PAST_THE_GUARDED_TABLE: [&str; 14] = [
    "INSERT INTO top VALUES (2, 'two')",
    "UPDATE top SET word = 'changed'",
    "UPDATE top SET id = 12 WHERE id = 1",
    "UPDATE top SET id = 2 WHERE id = 11",
    "DELETE FROM top",
    "TRUNCATE top",
    "COPY top FROM PROGRAM 'echo 2,two' CSV",
    "MERGE INTO top USING (VALUES (1)) AS s (id) ON top.id = s.id WHEN MATCHED THEN UPDATE SET word = 'merged'",
    "WITH gone AS (DELETE FROM top RETURNING *) SELECT count(*) FROM gone",
    "UPDATE parent SET word = 'changed'",
    "DELETE FROM parent",
    "TRUNCATE parent",
    "SET session_replication_role = replica; UPDATE part SET word = 'replayed'",
    "SET session_replication_role = replica; TRUNCATE child",
];

/// Guarantee S9 (older tokens are rejected) must hold for every table name through which a statement can reach the rows.
#[test]
fn a_guarded_table_is_guarded_whatever_table_a_statement_names() {
    let (database, mut session) = below_unguarded_tables("ways");
    for sql in PAST_THE_GUARDED_TABLE {
        assert_eq!(database.session().refused(sql).code, "KF002", "{sql}");
        let mut late = database.session_with("postgres", "-c kunci.token=4");
        assert_eq!(late.refused(sql).code, "KF001", "{sql}");
        // The guard checks the token again if it changes within a transaction.
        let both = format!(
            "BEGIN; SELECT kunci.admit('r', 5); INSERT INTO part VALUES (9, 'nine'); SET kunci.token = 4; {sql}"
        );
        assert_eq!(database.session().refused(&both).code, "KF001", "{sql}");
    }
    let words = "SELECT string_agg(word, ' ' ORDER BY id) FROM (TABLE top UNION ALL TABLE parent) AS rows";
    assert_eq!(session.value(words), "one one eleven", "nothing was changed");
    for sql in PAST_THE_GUARDED_TABLE {
        database.session_with("postgres", "-c kunci.token=5").run(&format!("BEGIN; {sql}; ROLLBACK"));
    }
    database.session().run("INSERT INTO top VALUES (12, 'twelve'); DELETE FROM free");
    assert_eq!(session.value("SELECT count(*) FROM kunci.protected WHERE fault IS NULL"), "2");
}

/// S9: the guard's row-level trigger waits for a newer token, as its statement-level trigger does.
#[test]
fn a_late_write_by_way_of_an_unguarded_table_waits_for_a_newer_token_and_is_rejected() {
    let (database, mut session) = below_unguarded_tables("ways_late");
    let mut newer = database.session();
    newer.run("BEGIN; SELECT kunci.admit('r', 6); INSERT INTO part VALUES (2, 'newer')");
    let late = database.session_with("postgres", "-c kunci.token=5");

    let pending = Pending::blocked(&mut session, late, "UPDATE top SET word = 'late' WHERE id = 1");
    newer.run("COMMIT");

    assert_eq!(pending.end().1.unwrap_err().code, "KF001");
    assert_eq!(session.run("SELECT word FROM part ORDER BY id"), [["one"], ["newer"]]);
}

#[test]
fn tables_that_come_and_go_below_a_guarded_one_are_guarded_or_told_of() {
    let database = fenced("come_and_go");
    let mut session = database.session();
    let faults = |session: &mut Session| {
        session.run("SELECT table_name, fault FROM kunci.protected WHERE fault IS NOT NULL ORDER BY 1")
    };
    session.run(
        "CREATE TABLE p (id int) PARTITION BY RANGE (id); CREATE TABLE parent (id int);
        SELECT kunci.protect('p', 'r'), kunci.protect('parent', 'r');
        CREATE TABLE own (id int); SELECT kunci.protect('own', 'r');
        CREATE TABLE other (id int); SELECT kunci.protect('other', 'x'); CREATE TABLE plain (id int);
        ALTER TABLE p ATTACH PARTITION own FOR VALUES FROM (0) TO (10);
        ALTER TABLE p ATTACH PARTITION plain FOR VALUES FROM (10) TO (20);
        ALTER TABLE p ATTACH PARTITION other FOR VALUES FROM (20) TO (30);
        CREATE TABLE child () INHERITS (parent)",
    );
    for sql in
        ["INSERT INTO own VALUES (1)", "INSERT INTO plain VALUES (11)", "INSERT INTO other VALUES (21)"]
    {
        assert_eq!(session.refused(sql).code, "KF002", "{sql}");
    }
    assert_eq!(
        faults(&mut session),
        [
            ["public.child", "it takes writes without a token: protect parent again"],
            ["public.other", "it is bound otherwise than the table that it inherits from: protect p again"],
            ["public.plain", "TRUNCATE needs no token: protect p again"],
        ]
    );
    session.run("SELECT kunci.protect('p', 'r'), kunci.protect('parent', 'r')");
    assert_eq!(faults(&mut session), Vec::<Vec<String>>::new());
    for sql in ["SELECT kunci.unprotect('plain')", "SELECT kunci.protect('plain', 'x')"] {
        assert_eq!(session.refused(sql).code, "KF006", "its rows are guarded with p: {sql}");
    }

    session.run("ALTER TABLE p DETACH PARTITION plain");

    let fault = "writes by way of a table above it need no token: protect plain again";
    assert_eq!(faults(&mut session), [["public.plain", fault]]);
    assert_eq!(session.refused("INSERT INTO plain VALUES (1)").code, "KF002");
}

/// A role that may alter the table can bypass its guard, so the check can only report such ways.
#[test]
fn each_way_to_bypass_a_guard_is_reported_with_its_fix() {
    let database = fenced("open_ways");
    let mut session = database.session();
    session.run(
        "CREATE TABLE t (id int); SELECT kunci.protect('t', 'r'); CREATE ROLE open_ways LOGIN;
        CREATE FOREIGN DATA WRAPPER far; CREATE SERVER far FOREIGN DATA WRAPPER far",
    );
    let mut fault_after = |sql: &str| {
        session.run(sql);
        session.value("SELECT fault FROM kunci.protected")
    };
    let steps = [
        ("ALTER TABLE t DISABLE TRIGGER ALL", "it takes writes without a token: protect t again"),
        ("SELECT kunci.protect('t', 'r')", ""),
        (
            "ALTER TABLE t ENABLE TRIGGER ALL",
            "sessions with session_replication_role = replica need no token: protect t again",
        ),
        ("SELECT kunci.protect('t', 'r')", ""),
        (
            "ALTER TABLE t OWNER TO open_ways",
            "open_ways can log in, and change or drop it without a token, with its owner's rights: give it an owner \
             whose rights no login has",
        ),
        ("ALTER ROLE open_ways NOLOGIN", ""),
        (
            "CREATE ROLE open_member LOGIN; GRANT open_ways TO open_member",
            "open_member can log in, and change or drop it without a token, with its owner's rights: give it an owner \
             whose rights no login has",
        ),
        ("ALTER ROLE open_member NOINHERIT", ""),
        (
            "DROP TABLE t; CREATE FOREIGN TABLE t (id int) SERVER far; SELECT kunci.protect('t', 'r')",
            "its rows are in another server, which others may write: guard them there",
        ),
    ];
    for (sql, fault) in steps {
        assert_eq!(fault_after(sql), fault, "{sql}");
    }
}

/// Whether the query gives this value before the limit for hangs.
fn becomes(session: &mut Session, query: &str, value: &str) -> bool {
    (0..HANG.as_millis() / 50).any(|_| {
        std::thread::sleep(Duration::from_millis(50));
        session.value(query) == value
    })
}

/// The rows of a subscription were admitted at their source. If they were refused here, they would be sent again for
/// ever.
#[test]
fn replication_into_a_guarded_table_goes_on_and_is_told_of() {
    let (origin, here) = (empty("origin"), fenced("replica"));
    let mut from = origin.session();
    from.run("CREATE TABLE t (id int); CREATE PUBLICATION words FOR TABLE t; INSERT INTO t VALUES (1)");
    from.run("SELECT pg_create_logical_replication_slot('kunci_words', 'pgoutput')");
    let mut session = here.session();
    session.run("CREATE TABLE t (id int); SELECT kunci.protect('t', 'r')");
    let socket = &here.environment()[0].1;

    session.run(&format!(
        "CREATE SUBSCRIPTION words CONNECTION 'host={socket} dbname=origin user=postgres' PUBLICATION words
        WITH (create_slot = false, slot_name = 'kunci_words')"
    ));
    // Both databases are in one server here. While the first copy makes its slot, it waits for the end of every
    // transaction of the server, and the transaction that applies a TRUNCATE would wait for the copy: for ever.
    assert!(
        becomes(&mut session, "SELECT string_agg(srsubstate::text, '') FROM pg_subscription_rel", "r"),
        "the first copy has ended"
    );
    from.run("INSERT INTO t VALUES (2); TRUNCATE t; INSERT INTO t VALUES (3)");

    let arrived = becomes(&mut session, "SELECT coalesce(sum(id), 0) FROM t", "3");
    let fault = session.value("SELECT fault FROM kunci.protected");
    assert_eq!(session.refused("DELETE FROM t").code, "KF002");
    // Otherwise the subscription keeps the server from ending.
    session.run("ALTER SUBSCRIPTION words DISABLE");
    session.run("ALTER SUBSCRIPTION words SET (slot_name = NONE)");
    session.run("DROP SUBSCRIPTION words");
    assert!(arrived, "what was written at the origin has come");
    assert_eq!(
        fault,
        "a subscription writes it without a token: guard it where that comes from, and unprotect it here"
    );
}
