//! `kunci fence mysql`, and the commands and statements of docs/fence-mysql.md.

use super::SERVER;
use crate::fencing::page::statements;
use kunci_fence::mysql::{REJECTED, SQL, VERSION};
use kunci_harness::console::{Step, is_as_shown, steps};
use kunci_harness::mysql::{Connection, Mysqld};
use kunci_harness::processes::{Ran, finish, kunci, run};
use kunci_harness::until;

pub(super) const INSTALL: [&str; 4] = ["fence", "mariadb", "install", "--json"];
pub(super) const CHECK: [&str; 3] = ["fence", "mysql", "check"];

pub(super) fn assert_failed(ran: &Ran, code: i32, words: &str) {
    assert!(ran.code == Some(code) && (ran.stdout.contains(words) || ran.stderr.contains(words)), "{ran:?}");
}

fn follow_the_page(server: &Mysqld) {
    let page = include_str!("../../../../docs/fence-mysql.md");
    let [install, check] = &steps(page)[..] else { panic!("expected two commands") };
    server.root().run("CREATE USER installer; GRANT ALL ON kunci.* TO installer");
    let follow = |step: &Step<'_>| {
        let (command, options) = step.command.strip_prefix("kunci ").unwrap().split_once(" -- ").unwrap();
        let ran = run(server.kunci(&command.split(' ').collect::<Vec<_>>()).args(options.split(' ')));
        assert!(ran.code == Some(0) && is_as_shown(&step.shown.join("\n"), &ran.stdout), "{ran:?}");
    };
    follow(install);
    let mut connection = server.root();
    connection.run("CREATE DATABASE shop; USE shop");
    for statement in statements(page) {
        let found = match connection.query(&statement.sql) {
            Ok(rows) => rows.concat().join(" | "),
            Err(refused) => format!("ERROR {}: {}", refused.code, refused.message),
        };
        assert!(is_as_shown(&statement.shown.join("\n"), &found), "{statement:?} gives {found}");
    }
    follow(check);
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
    assert_failed(&run(&mut server.kunci(&CHECK)), 1, "use a newer one");

    let mut app = Connection::open(&server.socket(), "billing_app").unwrap();
    assert_eq!(app.refusal("BEGIN; CALL kunci.admit('billing', 33)"), REJECTED);
    app.run("ROLLBACK; BEGIN; CALL kunci.admit('billing', 34); DELETE FROM shop.accounts; COMMIT");
}

#[test]
fn earlier_versions_are_upgraded_in_place_with_their_tokens_guards_and_rights() {
    let server = Mysqld::start();
    server.root().run("CREATE USER app; GRANT INSERT ON shop.* TO app; GRANT EXECUTE ON kunci.* TO app");
    let numbers = [Some(30001), Some(30002)];
    for (version, sql, numbers_before) in [
        (1, include_str!("version_1.sql"), [Some(1644); 2]),
        (2, include_str!("version_2.sql"), numbers),
        (3, include_str!("version_3.sql"), numbers),
    ] {
        server.run_script(sql);
        server.root().run(
            "CREATE DATABASE shop; USE shop; CREATE TABLE t (n int);
            CREATE TRIGGER t_insert BEFORE INSERT ON t FOR EACH ROW CALL kunci.guard('r');
            CREATE TRIGGER t_update BEFORE UPDATE ON t FOR EACH ROW CALL kunci.guard('r');
            CREATE TRIGGER t_delete BEFORE DELETE ON t FOR EACH ROW CALL kunci.guard('r')",
        );
        let mut app = Connection::open(&server.socket(), "app").unwrap();
        let work = "ROLLBACK; BEGIN; CALL kunci.admit('r', 34); INSERT INTO shop.t VALUES (1); COMMIT";
        let refused = ["BEGIN; CALL kunci.admit('r', 33)", "ROLLBACK; INSERT INTO shop.t VALUES (1)"];
        app.run(work);
        assert_eq!(refused.map(|sql| app.query(sql).unwrap_err().number), numbers_before);
        if version < VERSION {
            assert_failed(&run(&mut server.kunci(&CHECK)), 1, &format!("version {version} is installed"));
        }

        let ran = run(&mut server.kunci(&INSTALL));

        assert_eq!(ran.code, Some(0), "{ran:?}");
        assert_eq!(run(&mut server.kunci(&CHECK)).code, Some(0));
        assert_eq!(refused.map(|sql| app.query(sql).unwrap_err().number), numbers);
        app.run(work);
        server.root().run("DROP DATABASE shop; DROP DATABASE kunci");
    }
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
