//! Reads that meet a sealed move or an unfinished import fail, instead of leaving its names out.

use super::moves::line;
use super::{Node, column, ok, two_cells, with_header};
use kunci_core::cell::{CellCommand, MigrationCommand, MovePhase, Shard};
use kunci_core::command::Command;
use kunci_core::import::{EarlierImports, ImportAction, ImportCommand, ImportNames, ImportSource};
use kunci_harness::virtual_time;
use kunci_types::{ResourceScope, SlotRange};
use serde_json::{Value, json};

/// Seals a move of a namespace to the cell `eu`, which must be down.
async fn seal(root: &Node, namespace: &str) {
    let step =
        async |step| root.replica.propose(Command::Cell(CellCommand::Migrate(step).into())).await.unwrap();
    let view = || root.replica.federation().unwrap();
    let shard = Shard { namespace: namespace.to_owned(), slots: SlotRange::ALL };
    step(MigrationCommand::Begin {
        shard,
        to: view().named("eu").unwrap(),
        only_if_free: false,
        cuts: vec![],
    })
    .await;
    if let MovePhase::Copying(began) = view().moves[0].phase {
        step(MigrationCommand::Seal(began)).await;
    }
}

#[virtual_time::test]
async fn the_lists_of_one_cell_fail_while_it_has_sealed_some_of_their_names() {
    let (root, eu) = two_cells().await;
    for name in ["jobs%2Fa", "other%2Fa"] {
        ok(root.acquire(name, "a").await);
    }
    eu.stop().await;
    seal(&root, "jobs").await;
    let list = async |path| with_header(&root, "kunci-cell: root", "GET", path, Value::Null).await;

    for path in [
        "/locks",
        "/locks?prefix=jobs%2F",
        "/hot",
        "/expiring",
        "/sessions?resource=jobs%2Fa",
        "/jobs",
        "/jobs/jobs%2Fa",
    ] {
        let answer = list(path).await;
        assert!(answer.is(409, "not_ready") && answer.body["reason"] == "moving", "{path}: {}", answer.text);
    }
    assert_eq!(column(&ok(list("/locks?prefix=other").await), "locks", "resource"), json!(["other/a"]));
    assert!(root.get("/locks").await.is(503, "peer_unreachable"));
}

#[virtual_time::test]
async fn a_name_that_an_unfinished_import_may_bring_is_not_shown_as_free() {
    let node = Node::start().await;
    let names = ImportNames {
        source: ImportSource::Redis,
        scopes: vec![ResourceScope::Prefix("old/".into())],
        derived: vec![],
    };
    let step = async |action| {
        node.replica
            .propose(Command::Import(ImportCommand { names: names.clone(), action }.into()))
            .await
            .unwrap()
    };

    step(ImportAction::Begin(EarlierImports::Count)).await;

    for path in ["/locks/old%2F1", "/locks?prefix=old%2F", "/locks"] {
        let answer = node.get(path).await;
        assert!(answer.is(409, "not_ready") && answer.body["reason"] == "import", "{path}: {}", answer.text);
    }
    assert!(line(&node, "Q old/1").await.contains(" code=not_ready "));
    ok(node.get("/locks?prefix=new%2F").await);
    step(ImportAction::Abort).await;
    assert_eq!(ok(node.get("/locks/old%2F1").await).body["held"], false);
}
