//! `kunci fence postgres` and `kunci exec --fence-postgres`.

use crate::fencing::{empty, in_shell};
use kunci_harness::Cluster;
use kunci_harness::postgres::Database;
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};

/// The built `kunci`, with a database in its environment.
fn kunci(database: &Database, arguments: &[&str]) -> Command {
    let mut command = Command::new(kunci_harness::program());
    command.args(["fence", "postgres"]).args(arguments).envs(database.environment());
    command
}

/// Its exit code, standard output and standard error.
fn ended(command: &mut Command) -> (Option<i32>, String, String) {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap().trim_end().to_owned();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

fn checked(database: &Database) -> (Option<i32>, Value) {
    let (code, answer, _) = ended(&mut kunci(database, &["check", "--json"]));
    (code, serde_json::from_str(&answer).unwrap())
}

#[test]
fn what_is_printed_is_what_is_installed() {
    let database = empty("printed");
    let (code, printed, _) = ended(&mut kunci(&database, &["print"]));
    assert_eq!((code, printed.as_str()), (Some(0), kunci_fence::postgres::SQL.trim_end()));
    database.session().run(&printed);
    let (code, answer) = checked(&database);
    assert_eq!(
        (code, &answer["version"], &answer["faults"]),
        (Some(0), &json!(kunci_fence::postgres::VERSION), &json!([]))
    );
}

#[test]
fn check_exits_with_1_until_the_fence_is_installed() {
    let database = empty("checked");
    let (code, answer) = checked(&database);
    assert_eq!((code, &answer["version"]), (Some(1), &Value::Null));
    assert_eq!(answer["faults"], json!(["the fence isn't installed: kunci fence postgres install"]));

    let (code, said, _) = ended(&mut kunci(&database, &["install"]));
    assert_eq!((code, said.as_str()), (Some(0), "version 5 of the fence is installed in database checked"));
    let mut session = database.session();
    session.run("CREATE TABLE t (id int); SELECT kunci.protect('t', 'it''s')");
    let (code, answer) = checked(&database);
    assert_eq!(
        (code, &answer["tables"]),
        (Some(0), &json!([{"table": "public.t", "resource": "it's", "fault": null}]))
    );
}

#[test]
fn check_exits_with_1_when_a_trigger_is_disabled() {
    let database = empty("checked_trigger");
    assert_eq!(ended(&mut kunci(&database, &["install"])).0, Some(0));
    let mut session = database.session();
    session.run("CREATE TABLE t (id int); SELECT kunci.protect('t', 'r')");
    session.run("ALTER TABLE t DISABLE TRIGGER kunci_fence");
    let (code, answer) = checked(&database);
    assert_eq!(
        (code, &answer["tables"][0]["fault"]),
        (Some(1), &json!("TRUNCATE needs no token: protect t again"))
    );
}

#[test]
fn check_exits_with_1_when_a_role_may_change_the_tokens() {
    let database = empty("checked_role");
    assert_eq!(ended(&mut kunci(&database, &["install"])).0, Some(0));
    let mut session = database.session();
    session.run("GRANT UPDATE ON kunci.fence TO PUBLIC");
    let (code, answer) = checked(&database);
    assert_eq!(code, Some(1));
    assert_eq!(
        answer["faults"],
        json!(["role PUBLIC may change table kunci.fence past the fence: REVOKE it"])
    );
}

/// The check finds out that a lost cluster's tokens were ahead of the clock, so that the fence refuses its holders
/// and admits the old ones.
#[test]
fn check_finds_a_token_that_the_cluster_has_not_given_out() {
    let nodes = Cluster::of(1).start();
    let url = format!("http://{}", nodes.address(0));
    let database = empty("remembering");
    let check = || ended(&mut kunci(&database, &["check", "--endpoints", &url]));
    assert_eq!(ended(&mut kunci(&database, &["install"])).0, Some(0));
    assert_eq!(check().0, Some(0), "{check:?}", check = check());

    database.session().run("SELECT kunci.admit('billing', 2000000000000000)");

    let (code, said, _) = check();
    assert_eq!(code, Some(1));
    assert!(said.contains("kunci token-floor 2001099511627776"), "{said}");
}

#[test]
fn a_database_that_is_not_there_or_refuses_is_told_of_in_words() {
    let database = empty("refusing");
    let nowhere = ["install", "--database", "postgresql:///nowhere?host=/nonexistent"];
    let (code, said, why) = ended(&mut kunci(&database, &nowhere));
    assert_eq!((code, said.as_str()), (Some(69), ""));
    assert!(why.contains("No such file or directory") && why.contains("--database"), "{why}");

    database.session().run("CREATE ROLE nobody_much LOGIN");
    let (code, _, why) = ended(kunci(&database, &["install"]).env("PGUSER", "nobody_much"));
    assert_eq!(code, Some(1));
    assert!(why.contains("permission denied for database refusing"), "{why}");

    let (code, _, why) = ended(kunci(&database, &["check"]).env("PATH", "/nonexistent"));
    assert_eq!(code, Some(1));
    assert!(why.contains("install it (Debian: postgresql-client)"), "{why}");
}

/// psql works on a terminal under `exec`: it asks for a password, edits lines, and ends on Ctrl-D.
#[test]
fn psql_on_a_terminal_works_under_a_lock_as_without() {
    let nodes = Cluster::of(1).start();
    let database = empty("asked");
    let script = "exec script --quiet --return --command 'kunci exec r -- psql -X --password' /dev/null";
    let mut shell = in_shell(script, &nodes, &database);
    let mut shell = shell.env("PAGER", "cat").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut keys, mut screen) = (shell.stdin.take().unwrap(), shell.stdout.take().unwrap());
    for (shown, pressed) in [("Password", "none\n"), ("asked=", "SELECT 6 * 7;\n"), ("42", "\\q\n")] {
        let mut seen = Vec::new();
        while !String::from_utf8_lossy(&seen).contains(shown) {
            let mut byte = [0];
            screen.read_exact(&mut byte).unwrap_or_else(|_| panic!("{:?}", String::from_utf8_lossy(&seen)));
            seen.push(byte[0]);
        }
        keys.write_all(pressed.as_bytes()).unwrap();
    }
    screen.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(shell.wait().unwrap().code(), Some(0));
    assert_eq!(nodes.node(0).call("GET", "/locks/r", None).unwrap().1["held"], false);
}

/// The settings that the command of `exec` gets, read back from the server.
fn settings_under_exec(nodes: &Cluster, database: &Database, resource: &str, options: &str) -> String {
    let ask = "SELECT current_setting('kunci.resource'), current_setting('kunci.token'), current_setting('work_mem')";
    let script = format!("exec kunci exec \"$RESOURCE\" --fence-postgres -- psql -XAtqc \"{ask}\"");
    let mut shell = in_shell(&script, nodes, database);
    let (code, said, why) = ended(shell.env("RESOURCE", resource).env("PGOPTIONS", options));
    assert_eq!(code, Some(0), "{resource}: {why}");
    said
}

#[test]
fn exec_tells_postgres_the_resource_as_it_is_called_and_the_token_and_keeps_other_options() {
    let nodes = Cluster::of(1).start();
    let database = empty("told");
    let mut last = 0;
    for resource in ["orders/42", "a  b c", r"back\slash \", "it's \"so\" = -c x", "é 日本 🔑"] {
        let said = settings_under_exec(&nodes, &database, resource, r"-c work_mem=7MB -c kunci.token=1 \");
        let fields: Vec<_> = said.split('|').collect();
        assert_eq!((fields[0], fields[2]), (resource, "7MB"), "{said}");
        let token = fields[1].parse::<u64>().unwrap();
        assert!(token > last, "{token} is the new grant's");
        last = token;
    }
}
