//! Going on without a cell that is lost and has no backup.

use super::outdated::{findings, redis, replace};
use super::restore::assert_follows_at_the_clock;
use super::{DevCells, exits, lease, lone_node, pairs, run, token};
use kunci_harness::cluster::{cluster, signal, until};
use kunci_harness::node::{Node, call};
use kunci_harness::processes::kunci;
use serde_json::json;

fn formed(cells: &DevCells, name: &str) -> Node {
    let node = lone_node(cells.directory.path(), name, &[]);
    exits(0, &mut cells.at(0, &format!("cluster init --open --endpoints {}", node.http())));
    node
}

fn names(cells: &DevCells, at: u16) -> Vec<String> {
    pairs(&cells.json(at, "cells")["cells"], ["name", "state"])
}

#[test]
fn a_lost_cell_is_given_up_by_one_command_and_its_names_stay_closed_until_they_are_opened() {
    let cells = DevCells::start("3");
    cells.done(0, "cells assign jobs cell-1");
    let last = token(&cells.json(0, "acquire jobs/1 --ttl 1h"));
    cells.fails(0, "cells remove cell-1 --lost", 1, "stop all its nodes");
    cells.fails(0, "cells remove root --lost", 1, "--without-backup");
    cells.kill(1);
    cells.fails(2, "cells remove cell-1 --retry-timeout 0s", 69, "kunci cells remove NAME --lost");

    let removed = cells.done(2, "cells remove cell-1 --lost");

    for risk in ["can't be undone", "of jobs are lost", "until it reaches another cell"] {
        assert!(removed.stderr.contains(risk), "{risk}: {removed:?}");
    }
    assert!(removed.stdout.contains("kunci open NAMESPACE/ --prefix"), "{removed:?}");
    assert_eq!(names(&cells, 2), ["root serving", "cell-2 serving"]);
    cells.done(2, "cells remove cell-1 --lost");
    cells.done(0, "open --all");
    cells.fails(2, "acquire jobs/1 --try", 1, "lost without a backup");
    assert!(redis(cells.dev.http(0), "INCR jobs/number").contains("lost without a backup"));
    assert!(findings(&cells, 2).contains(&"names_closed root".to_owned()));
    cells.done(2, "token-floor 5000");
    assert!(cells.json(2, "policy ttlMsMax=7200000").get("unconfirmedCells").is_none());
    cells.done(2, "open jobs/ --prefix --cell root");
    assert_follows_at_the_clock(last, token(&cells.json(2, "acquire jobs/1 --try")));
    cells.done(0, "cells remove cell-2");
}

#[test]
fn a_cell_that_comes_back_after_it_was_given_up_stops_serving() {
    let cells = DevCells::start("2");
    cells.done(0, "cells assign jobs cell-1");
    let grant = cells.json(1, "acquire jobs/1 --ttl 1h");
    let pid = cells.dev.pid(1).unwrap();
    signal(pid, "STOP");
    let removed = run(&mut cells.at(0, "cells remove cell-1 --lost"));
    signal(pid, "CONT");
    assert_eq!(removed.code, Some(0), "{removed:?}");

    let renew = format!("renew jobs/1 {} --retry-timeout 0s", lease(&grant));
    until("it renews no more", || (run(&mut cells.at(1, &renew)).code != Some(0)).then_some(()));
    until("it sends clients to the root", || {
        run(&mut cells.at(1, "acquire jobs/2 --try")).stderr.contains("lost without a backup").then_some(())
    });
    assert_eq!(names(&cells, 0), ["root serving"]);
}

#[test]
fn the_names_of_two_lost_cells_are_inherited_only_when_both_are_given_up() {
    let cells = DevCells::start("3");
    cells.done(0, "cells assign jobs cell-1");
    cells.kill(1);
    cells.kill(2);

    cells.fails(0, "cells remove cell-1 --lost --within 1s", 3, "cell cell-2 is unreachable");
    assert_eq!(cells.json(0, "cells").get("closed"), None);
    cells.done(0, "cells remove cell-2 --lost");

    cells.done(0, "cells remove cell-1 --lost");
    assert_eq!(pairs(&cells.json(0, "cells")["closed"], ["cell", "prefix"]), ["root jobs/"]);
}

#[test]
fn a_cluster_that_dies_half_way_through_its_join_is_given_up_and_frees_its_name() {
    let cells = DevCells::start("2");
    let half = formed(&cells, "half");
    let (_, candidate) = until("it is a candidate", || {
        call(half.http(), "GET", "/cells/candidate", None).ok().filter(|(status, _)| *status == 200)
    });
    let add = json!({ "name": "eu", "candidate": candidate["candidate"] });
    assert_eq!(call(cells.dev.http(0), "POST", "/cells/add", Some(&add)).unwrap().0, 200);
    drop(half);

    cells.done(1, "cells remove eu --lost");

    cells.done(1, "token-floor 5000");
    let whole = formed(&cells, "whole");
    cells.done(0, &format!("cells join eu {}", whole.http()));
    assert_eq!(names(&cells, 0), ["root serving", "cell-1 serving", "eu serving"]);
}

#[test]
fn an_empty_cluster_replaces_a_root_without_a_backup_and_takes_the_settings_of_the_others() {
    let cells = DevCells::start("2");
    cells.done(0, "policy ttlMsMax=7200000");
    cells.done(0, "cells assign away cell-1");
    cells.done(0, "acquire away/1 --owner survivor --ttl 10m");
    let last = token(&cells.json(0, "acquire jobs/1 --ttl 2h"));
    let node = formed(&cells, "new");
    cells.kill(0);
    let join = format!("cells join root {} --replace", node.http());
    until("it asks for the flag", || {
        run(&mut cells.at(1, &join)).stderr.contains("add --without-backup").then_some(())
    });

    replace(&cells, 1, &format!("{join} --without-backup"));

    cells.fails(1, "acquire jobs/1 --try", 1, "lost without a backup");
    assert!(cells.done(1, "cells").stdout.contains("cell root: every resource is closed"));
    cells.fails(1, "cells move jobs cell-1", 1, "can't move before they are opened");
    exits(1, &mut kunci(Some(&node.http().to_string()), "acquire away/1 --try"));
    cells.done(1, "open --all --cell root");
    assert_follows_at_the_clock(last, token(&cells.json(1, "acquire jobs/1 --try --ttl 2h")));
    assert!(cells.json(1, "policy ttlMsMax=3600000").get("unconfirmedCells").is_none());
}

#[test]
fn the_source_of_a_sealed_move_to_a_lost_cell_takes_the_names_back_and_its_counters_skip() {
    let cells = DevCells::start("3");
    let source = cells.dev.http(2);
    let etcd = |path: &str, body| {
        assert_eq!(call(source, "POST", &format!("/v3/{path}"), Some(&body)).unwrap().0, 200);
    };
    cells.done(0, "cells assign jobs cell-2");
    assert_eq!(redis(source, "INCRBY jobs/number 1000"), ":1000");
    // The key `jobs/b` of an etcd lease holds the move up until its target is dead.
    etcd("lease/grant", json!({ "ID": 7, "TTL": 600 }));
    etcd("kv/put", json!({ "key": "am9icy9i", "lease": 7 }));
    cells.done(0, "cells move jobs cell-1 --no-wait");
    signal(cells.dev.pid(1).unwrap(), "KILL");
    etcd("lease/revoke", json!({ "ID": 7 }));
    until("the seal", || redis(source, "GET jobs/number").contains("is moving").then_some(()));

    let removed = cells.done(0, "cells remove cell-1 --lost");

    assert!(removed.stderr.contains("of jobs are lost"), "{removed:?}");
    let after = cells.json(0, "cells");
    assert_eq!(
        (pairs(&after["closed"], ["cell", "prefix"]), &after["moves"]),
        (vec!["cell-2 jobs/".to_owned()], &json!([]))
    );
    cells.done(0, "open jobs/ --prefix --cell cell-2");
    let next: u64 = redis(source, "INCR jobs/number")[1..].parse().unwrap();
    assert!(next > 1 << 40, "{next}");
}

#[test]
fn inherited_names_get_larger_tokens_than_those_of_a_lost_cell_that_had_a_token_floor_of_its_own() {
    let (cells, floor) = (DevCells::start("2"), 1_u64 << 51);
    cells.done(0, "cells assign jobs cell-1");
    let raised = call(cells.dev.http(1), "POST", "/cluster/token-floor", Some(&json!({ "above": floor })));
    assert_eq!(raised.unwrap().0, 200);
    let last = token(&cells.json(1, "acquire jobs/1"));
    until("the root has followed", || {
        cluster(cells.dev.http(0))?["revision"].as_u64().filter(|own| *own >= floor)
    });
    cells.kill(1);

    cells.done(0, "cells remove cell-1 --lost");

    cells.done(0, "open jobs/ --prefix --cell root");
    assert!(last > floor && token(&cells.json(0, "acquire jobs/1")) > last);
}

#[test]
fn an_open_that_is_repeated_until_all_cells_confirm_it_leaves_the_names_of_a_lost_cell_closed() {
    let cells = DevCells::start("3");
    cells.done(0, "cells assign jobs cell-1");
    cells.done(0, "close jobs/ --prefix --reason deploy");
    cells.kill(1);
    cells.done(0, "cells remove cell-1 --lost");
    let (open, paused) = ("open jobs/ --prefix --retry-timeout 200ms", cells.dev.pid(2).unwrap());
    signal(paused, "STOP");
    let codes = [open, open].map(|words| run(&mut cells.at(0, words)).code);
    signal(paused, "CONT");
    assert_eq!(codes, [Some(3); 2]);

    let last =
        until("the cell is back", || Some(run(&mut cells.at(0, open))).filter(|ran| ran.code != Some(3)));

    assert!(last.code == Some(1) && last.stdout.contains("add `--cell root`"), "{last:?}");
    cells.fails(0, "acquire jobs/1 --try", 1, "lost without a backup");
    cells.kill(2);
    cells.done(0, "open jobs/ --prefix --cell root");
    cells.done(0, "acquire jobs/1 --try");
}

#[test]
fn an_open_cluster_that_replaces_a_cell_decides_no_call_of_the_others_before_it_has_their_rules() {
    let cells = DevCells::start("3");
    let node = formed(&cells, "new");
    cells.done(0, "access caller put ops --role admin");
    cells.done(0, "access token new ops --file ops.token");
    cells.done(0, "access mode required --access-token-file ops.token");
    // The rules come from the root, so the new cell goes without them for as long as the root is down.
    cells.kill(0);
    cells.kill(2);
    let join = format!(
        "cells join cell-2 {} --replace --without-backup --within 1s --access-token-file ops.token",
        node.http()
    );
    until("it has joined", || {
        run(&mut cells.at(1, &join)).stderr.contains("has joined, but doesn't serve").then_some(())
    });

    let ran = until("the call has reached the new cell", || {
        let ran = run(&mut cells.at(1, "open --all --cell cell-2 --retry-timeout 200ms"));
        (ran.code == Some(0) || ran.stderr.contains("hasn't copied the federation's access rules"))
            .then_some(ran)
    });

    assert_eq!(ran.code, Some(69), "{ran:?}");
    let (_, listed) = call(node.http(), "GET", "/closures", None).unwrap();
    assert_eq!(listed["closures"][0]["id"], "restored");
}
