//! Replicas, recoveries from the binary log, and dumps of a server with guarded tables.

use super::install::{CHECK, INSTALL, assert_failed};
use kunci_fence::mysql::REJECTED;
use kunci_harness::mysql::Mysqld;
use kunci_harness::processes::run;
use kunci_harness::{free_port, until};
use std::process::Command;

/// Also has guarded statements that change no row.
const SHOP: &str = "CREATE DATABASE shop; USE shop; CREATE TABLE t (id int PRIMARY KEY, n int);
    CREATE TRIGGER on_insert BEFORE INSERT ON t FOR EACH ROW CALL kunci.guard('r');
    CREATE TRIGGER on_update BEFORE UPDATE ON t FOR EACH ROW CALL kunci.guard('r');
    CREATE TRIGGER on_delete BEFORE DELETE ON t FOR EACH ROW CALL kunci.guard('r');
    BEGIN; CALL kunci.admit('r', 33); INSERT INTO t VALUES (1, 1), (2, 2), (3, 3); COMMIT;
    BEGIN; CALL kunci.admit('r', 34); UPDATE t SET n = n; INSERT IGNORE INTO t VALUES (1, 0);
    UPDATE t SET n = n * 10; DELETE FROM t WHERE id = 2; COMMIT";
const ROWS: &str = "SELECT n FROM shop.t ORDER BY id";
const WRITTEN: &str = "10 30";
const LOSE: &str = "DROP DATABASE shop; DROP DATABASE kunci";

fn printed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn install(server: &Mysqld) {
    printed(&mut server.kunci(&INSTALL));
}

#[test]
fn a_replica_of_one_database_follows_guarded_writes() {
    let port = free_port();
    let primary =
        Mysqld::start_with(&["--skip-networking=0", "--bind-address=127.0.0.1", &format!("--port={port}")]);
    let replica = Mysqld::start_with(&["--server-id=2", "--replicate-do-db=shop"]);
    let (change, source) =
        if replica.is_mariadb() { ("MASTER", "MASTER") } else { ("REPLICATION SOURCE", "SOURCE") };
    let mut copy = replica.root();
    copy.run(&format!(
        "CHANGE {change} TO {source}_HOST = '127.0.0.1', {source}_PORT = {port}, {source}_USER = 'root'; START REPLICA"
    ));
    let mut root = primary.root();
    root.run("CREATE DATABASE shop");

    // The installer's current database is the one that is replicated.
    printed(primary.kunci(&INSTALL).arg("--database=shop"));
    root.run(&format!("DROP DATABASE shop; {SHOP}; CREATE TABLE done (n int)"));

    until("the replica has caught up", || {
        let status = copy.run("SHOW REPLICA STATUS");
        assert!(!status.contains("Error '"), "{status}");
        copy.query("SELECT * FROM shop.done").is_ok()
    });
    assert_eq!(copy.run(ROWS), WRITTEN);
    assert_failed(&run(&mut replica.kunci(&CHECK)), 1, "the fence isn't installed");
}

#[test]
fn the_binary_log_recovers_one_database_or_all_with_their_tokens() {
    let server = Mysqld::fenced();
    let mut root = server.root();
    root.run(&format!("{SHOP}; FLUSH BINARY LOGS"));
    let first = format!("{}.000001", root.run("SELECT @@log_bin_basename"));
    let without_gtids = (!server.is_mariadb()).then_some("--skip-gtids");
    let log = |filter: &[&str]| {
        printed(server.client("mariadb-binlog", "mysqlbinlog").args(without_gtids).args(filter).arg(&first))
    };

    root.run(LOSE);
    server.run_script(&log(&[]));
    assert_eq!(root.run(ROWS), WRITTEN);
    assert_eq!(server.root().refusal("BEGIN; CALL kunci.admit('r', 33)"), REJECTED);

    root.run(LOSE);
    server.run_script(&log(&["--database=shop"]));
    assert_eq!(root.run(ROWS), WRITTEN);
}

#[test]
fn a_restored_dump_without_the_procedures_is_a_fault_that_installing_cures() {
    let server = Mysqld::fenced();
    let mut root = server.root();
    root.run(SHOP);
    let without_gtids = (!server.is_mariadb()).then_some("--set-gtid-purged=OFF");
    for routines in [None, Some("--routines")] {
        let mut dump = server.client("mariadb-dump", "mysqldump");
        let dump = printed(dump.args(without_gtids).args(routines).args(["--databases", "kunci", "shop"]));
        root.run(LOSE);
        server.run_script(&dump);

        if routines.is_none() {
            let fault = root.run("SELECT fault FROM kunci.protected");
            assert!(fault.contains("without --routines: install the fence again"), "{fault}");
            assert_failed(&run(&mut server.kunci(&CHECK)), 1, &format!("fault: {fault}"));
            install(&server);
        }

        printed(&mut server.kunci(&CHECK));
        assert_eq!(root.run(ROWS), WRITTEN);
        assert_eq!(server.root().refusal("BEGIN; CALL kunci.admit('r', 33)"), REJECTED);
        root.run("BEGIN; CALL kunci.admit('r', 34); UPDATE shop.t SET n = n; COMMIT");
    }
}

#[test]
fn installing_and_checking_refuse_a_binary_log_of_statements_or_without_the_tokens() {
    let server = Mysqld::start_with(&["--binlog-format=STATEMENT", "--binlog-do-db=shop"]);
    let refuses = |cure: &str| {
        assert_failed(&run(&mut server.kunci(&INSTALL)), 1, cure);
        assert_failed(&run(&mut server.kunci(&CHECK)), 1, cure);
    };
    refuses("set it to ROW or MIXED");
    server.root().run("SET GLOBAL binlog_format = 'MIXED'");
    if server.is_mariadb() {
        refuses("add it to binlog-do-db");
    } else {
        install(&server);
    }
}
