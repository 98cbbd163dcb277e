//! Every command and statement in docs/fencing.md and docs/how-to/migrations.md runs, in order, and says what the page shows.
//!
//! In an `sql` block a statement ends with a line that ends in `;`. A line `--> ` below it shows the result: rows, the command
//! tag, or `ERROR <SQLSTATE>: <message>`.

use crate::fencing::{empty, in_shell};
use crate::shell;
use kunci_harness::Cluster;
use kunci_harness::cluster::words;
use kunci_harness::console::{Step, blocks, is_as_shown, steps};
use kunci_harness::postgres::{Database, Session};

/// A statement, and what the page shows of its result.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Statement {
    line: usize,
    pub(crate) sql: String,
    pub(crate) shown: Vec<String>,
}

pub(crate) fn statements(page: &str) -> Vec<Statement> {
    let mut statements: Vec<Statement> = Vec::new();
    for (first, block) in blocks(page, "sql") {
        let mut begun: Option<Statement> = None;
        for (line, text) in (first..).zip(block.lines()) {
            if let Some(shown) = text.strip_prefix("--> ") {
                statements.last_mut().unwrap().shown.push(shown.to_owned());
                continue;
            }
            let statement = begun.get_or_insert(Statement { line, sql: String::new(), shown: Vec::new() });
            statement.sql.push_str(text);
            statement.sql.push('\n');
            if text.ends_with(';') {
                statements.extend(begun.take());
            }
        }
        assert_eq!(begun, None, "a statement ends with its block");
    }
    statements
}

/// The result of a statement, as the page shows it.
fn result(session: &mut Session, sql: &str) -> Vec<String> {
    match session.query(sql) {
        Err(refused) => vec![format!("ERROR {}: {}", refused.code, refused.message)],
        Ok(rows) if rows.is_empty() => vec![session.done.clone()],
        Ok(rows) => rows.iter().map(|row| row.join(" | ")).collect(),
    }
}

fn check_statement(session: &mut Session, statement: &Statement) {
    let found = result(session, &statement.sql);
    let shown = &statement.shown;
    let is_refused = found[0].starts_with("ERROR ");
    let is_right =
        if shown.is_empty() { !is_refused } else { is_as_shown(&shown.join("\n"), &found.join("\n")) };
    assert!(
        is_right,
        "docs/fencing.md:{}: {}shows {shown:?} but gives {found:?}",
        statement.line, statement.sql
    );
}

fn check_command(nodes: &Cluster, database: &Database, step: &Step<'_>) {
    let mut shell = in_shell(&format!("exec 2>&1; {}", step.command), nodes, database);
    shell::assert_as_shown(step, &words(&shell.current_dir(nodes.directory()).output().unwrap()));
}

#[test]
fn every_command_and_statement_of_the_page_gives_what_it_shows() {
    let page = include_str!("../../../../docs/fencing.md");
    let nodes = Cluster::of(1).start();
    // The page uses tokens up to 36, so the cluster has to grant as many first.
    for number in 0..40 {
        let asked = serde_json::json!({ "clientId": "before" });
        let answer =
            nodes.node(0).call("POST", &format!("/locks/before%2F{number}/acquire"), Some(&asked)).unwrap();
        assert_eq!(answer.0, 200);
    }
    let database = empty("shop");
    let mut session = database.session();
    let mut commands = steps(page).into_iter().peekable();
    let statements = statements(page);
    assert!(statements.len() > 50 && commands.len() > 5, "the page has lost its examples");

    for statement in &statements {
        while let Some(step) = commands.next_if(|step| step.line < statement.line) {
            check_command(&nodes, &database, &step);
        }
        check_statement(&mut session, statement);
    }
    commands.for_each(|step| check_command(&nodes, &database, &step));
}

#[test]
fn every_command_about_migrations_gives_what_it_shows() {
    let page = include_str!("../../../../docs/how-to/migrations.md");
    let (nodes, database) = (Cluster::of(1).start(), empty("migrations"));
    let [(_, script)] = &blocks(page, "sh")[..] else { panic!("expected one `sh` block") };
    std::fs::write(nodes.directory().join("migrate.sh"), script).unwrap();
    let commands = steps(page);
    assert!(commands.len() >= 10, "the page has lost its examples");

    for step in &commands {
        check_command(&nodes, &database, step);
    }
}

#[test]
fn a_statement_may_have_several_lines_and_shows_what_follows_it() {
    let page = "```sql\nSELECT 1;\n--> 1\nSELECT\n  2;\n```\n";
    let statement = |line, sql: &str, shown: &[&str]| Statement {
        line,
        sql: sql.to_owned(),
        shown: shown.iter().map(|text| (*text).to_owned()).collect(),
    };
    assert_eq!(statements(page), [statement(2, "SELECT 1;\n", &["1"]), statement(4, "SELECT\n  2;\n", &[])]);
}
