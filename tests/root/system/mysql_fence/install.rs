//! `kunci fence mysql`, and the commands and statements of docs/fence-mysql.md.

use super::SERVER;
use crate::fencing::page::statements;
use kunci_fence::mysql::{REJECTED, SQL, VERSION};
use kunci_harness::console::{is_as_shown, steps};
use kunci_harness::mysql::{Connection, Mysqld};
use kunci_harness::processes::{Ran, finish, kunci, run};
use kunci_harness::until;

const INSTALL: [&str; 4] = ["fence", "mariadb", "install", "--json"];

fn assert_failed(ran: &Ran, code: i32, words: &str) {
    assert!(ran.code == Some(code) && (ran.stdout.contains(words) || ran.stderr.contains(words)), "{ran:?}");
}

fn follow_the_page(server: &Mysqld) {
    let page = include_str!("../../../../docs/fence-mysql.md");
    let [install] = &steps(page)[..] else { panic!("expected one command") };
    server.root().run("CREATE USER installer; GRANT ALL ON kunci.* TO installer");
    let (command, options) = install.command.strip_prefix("kunci ").unwrap().split_once(" -- ").unwrap();
    let ran = run(server.kunci(&command.split(' ').collect::<Vec<_>>()).args(options.split(' ')));
    assert!(is_as_shown(&install.shown.join("\n"), &ran.stdout), "{ran:?}");
    let mut connection = server.root();
    connection.run("CREATE DATABASE shop; USE shop");
    for statement in statements(page) {
        let found = match connection.query(&statement.sql) {
            Ok(rows) => rows.concat().join(" | "),
            Err(refused) => format!("ERROR {}: {}", refused.code, refused.message),
        };
        assert!(is_as_shown(&statement.shown.join("\n"), &found), "{statement:?} gives {found}");
    }
}

#[test]
fn what_the_page_sets_up_works_and_outlasts_every_later_installation() {
    let server = Mysqld::start();
    follow_the_page(&server);

    for installer in [(); 2].map(|()| server.kunci(&INSTALL).spawn().unwrap()) {
        let ran = finish(installer);
        let answer: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap();
        assert_eq!(answer["version"], VERSION, "{ran:?}");
    }
    let mut root = server.root();
    assert_eq!(root.run("SELECT version FROM kunci.fence_version"), VERSION.to_string());
    root.run(&format!("INSERT INTO kunci.fence_version VALUES ({VERSION} + 1)"));
    assert_failed(&run(server.kunci(&INSTALL).arg("--force")), 1, "install with a newer kunci");

    let mut app = Connection::open(&server.socket(), "billing_app").unwrap();
    assert_eq!(app.refusal("BEGIN; CALL kunci.admit('billing', 33)"), REJECTED);
    app.run("ROLLBACK; BEGIN; CALL kunci.admit('billing', 34); DELETE FROM shop.accounts; COMMIT");
}

#[test]
fn version_1_is_upgraded_in_place_with_its_tokens_guards_and_rights() {
    let server = Mysqld::start();
    server.run_script(include_str!("version_1.sql"));
    server.root().run(
        "CREATE DATABASE shop; USE shop; CREATE TABLE t (n int);
        CREATE TRIGGER t_insert BEFORE INSERT ON t FOR EACH ROW CALL kunci.guard('r');
        CREATE USER app; GRANT INSERT ON t TO app; GRANT EXECUTE ON kunci.* TO app",
    );
    let mut app = Connection::open(&server.socket(), "app").unwrap();
    let work = "ROLLBACK; BEGIN; CALL kunci.admit('r', 34); INSERT INTO shop.t VALUES (1); COMMIT";
    let refused = ["BEGIN; CALL kunci.admit('r', 33)", "ROLLBACK; INSERT INTO shop.t VALUES (1)"];
    app.run(work);
    assert_eq!(refused.map(|sql| app.query(sql).unwrap_err().number), [Some(1644); 2]);

    let ran = run(&mut server.kunci(&INSTALL));

    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert_eq!(server.root().run("SELECT MAX(version) FROM kunci.fence_version"), VERSION.to_string());
    assert_eq!(refused.map(|sql| app.query(sql).unwrap_err().number), [Some(30001), Some(30002)]);
    app.run(work);
}

#[test]
fn print_writes_the_script() {
    assert_eq!(run(&mut kunci(None, "fence mysql print")).stdout.trim_end(), SQL.trim_end());
}

#[test]
fn an_installation_that_fails_says_why_and_its_exit_code_does_too() {
    let missing = SERVER.socket().with_file_name("missing");
    let install = || SERVER.kunci(&INSTALL);
    assert_failed(&run(install().env("PATH", &missing)), 1, "mariadb-client-core");
    assert_failed(&run(install().arg("--socket").arg(&missing)), 69, "name the server");
    assert_failed(&run(install().arg("--no-such-option")), 1, "no-such-option");
    assert_failed(&run(install().arg("--version")), 2, "didn't confirm");
    let mut root = SERVER.root();
    root.run("CREATE USER guest");
    assert_failed(&run(install().arg("--user=guest")), 1, "the database refuses: ERROR 1044");

    root.run("DO GET_LOCK('kunci.install', 60)");
    let installer = install().arg("--user=guest").spawn().unwrap();
    let waiting = "SELECT id FROM information_schema.processlist WHERE state = 'User lock'";
    until("the installer waits", || !root.run(waiting).is_empty());
    let id = root.run(waiting);
    root.run(&format!("KILL {id}"));
    assert_failed(&finish(installer), 3, "run it again");
}
