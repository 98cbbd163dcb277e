//! The commands believe the cluster, and not the first of their endpoints.

use crate::helpers::{AtNode as _, NOBODY, has, side_by_side, until_seen};
use kunci_harness::node::Node;
use kunci_harness::processes::{Background, Ran, run};
use kunci_harness::{Cluster, until};

/// Runs a command with the nodes of these numbers as its endpoints.
fn ask(nodes: &Cluster, endpoints: &[usize], words: &str) -> Ran {
    let endpoints: Vec<_> = endpoints.iter().map(|index| nodes.address(*index).to_string()).collect();
    run(nodes.command(words).env("KUNCI_ENDPOINTS", endpoints.join(",")))
}

/// Runs the commands that read, and those that take a lock. The node `first` doesn't serve, and nodes 0 and 1 do.
fn check_commands(nodes: &Cluster, first: usize) {
    let commands = [
        ("cluster status", " leads"),
        ("doctor", "looked at "),
        ("top --once", "leader"),
        ("audit --kind granted", "early"),
        ("ls", "early"),
        ("status early", "early is held"),
        ("policy", "ttlMsMax"),
        ("cells", "kunci cells join"),
        ("backup save backup --retry-timeout 0s", "is saved"),
        ("exec job --try --retry-timeout 0s -- echo works", "works"),
    ];
    side_by_side(commands, |(words, shown)| {
        // These two also report a member that they can't read.
        let may_fail = words == "doctor" || words.starts_with("audit");
        let ran = until_seen(
            words,
            || ask(nodes, &[first, 0, 1], words),
            |ran| {
                let said = format!("{}{}", ran.stdout, ran.stderr);
                assert!(!said.contains("cluster init") && !said.contains("cluster form"), "{words}: {said}");
                (may_fail || ran.code == Some(0)) && said.contains(shown) && !said.contains("NO L")
            },
        );
        assert!(!ran.stdout.contains("NO CLUSTER"), "{ran:?}");
    });
}

fn serving() -> Cluster {
    let nodes = Cluster::of(3).start();
    nodes.done("acquire early --ttl 1h");
    nodes
}

#[test]
fn a_rebuilt_first_endpoint_is_passed_over_and_taken_in_as_doctor_advises() {
    let mut nodes = serving();
    nodes.empty(2);
    check_commands(&nodes, 2);

    let done = |words: &str| until_seen(words, || ask(&nodes, &[2, 0, 1], words), |ran| ran.code == Some(0));
    done("cluster transfer --retry-timeout 0s");
    has(&ask(&nodes, &[2, 0, 1], "doctor").stdout, "`kunci cluster repair --after 0s`");
    done("cluster repair --after 0s");

    let is_cured = |ran: &Ran| ran.stdout.contains("looked at 3") && !ran.stdout.contains("data_lost");
    until_seen("it is cured", || ask(&nodes, &[2, 0, 1], "doctor"), is_cured);
}

#[test]
fn the_members_are_changed_although_the_first_endpoint_is_new_or_removed() {
    let mut nodes = serving();
    nodes.start_node(3);
    nodes.start_node(4);
    let done = |first, words: &str| {
        let words = format!("{words} --retry-timeout 0s");
        until_seen(&words, || ask(&nodes, &[first, 0, 1], &words), |ran| ran.code == Some(0))
    };

    done(3, &format!("cluster replace 3 {}", nodes.peer(3)));
    until("the old member knows", || nodes.log(2).contains("was removed from cluster"));
    check_commands(&nodes, 2);
    done(2, &format!("cluster add {}", nodes.peer(4)));
    done(2, "cluster remove 5");
}

#[test]
fn a_first_endpoint_that_is_cut_off_is_passed_over_and_named() {
    let mut nodes = serving();
    nodes.kill(2);
    // The next leader has no connection to it yet, and can't reach it at this address.
    let nowhere = NOBODY.to_string();
    nodes.spawn(2, &["--advertise-peer", &nowhere]).until_listening();
    until("the address is known", || nodes.status(1)["nodes"][2]["peer"] == nowhere);
    until("it leads", || ask(&nodes, &[0, 1], "cluster transfer 2").code == Some(0));
    let reason = || nodes.status(2)["verdict"]["reasons"][0]["code"].clone();
    until_seen("it has no quorum", reason, |code| code == "no_quorum");

    check_commands(&nodes, 2);

    let is_named = |ran: &Ran| ran.stdout.contains("node 3 knows no leader, although node ");
    until_seen("it is named", || ask(&nodes, &[2, 0, 1], "doctor"), is_named);
}

#[test]
fn a_first_endpoint_that_hangs_is_passed_over() {
    let nodes = serving();
    nodes.pause(2);
    check_commands(&nodes, 2);
}

#[test]
fn nothing_advises_a_new_cluster_while_the_members_are_down() {
    let mut nodes = Cluster::of(1).start();
    nodes.kill(0);
    nodes.start_node(1);
    let replace = format!("cluster replace 1 {} --retry-timeout 0s", nodes.peer(1));

    for words in ["cluster status", "doctor", "top --once", "ls", "policy", "cluster repair", &replace] {
        let ran = ask(&nodes, &[1, 0], words);
        let said = format!("{}{}", ran.stdout, ran.stderr);
        assert!(ran.code != Some(0) && said.contains("start "), "{words}: {said}");
        assert!(!said.contains("cluster init") && !said.contains("cluster form"), "{words}: {said}");
    }

    nodes.restart(0);
    let add = format!("cluster add {}", nodes.peer(1));
    assert_eq!(ask(&nodes, &[1, 0], &add).code, Some(0));
}

#[test]
fn a_lost_node_of_a_priority_cluster_comes_back_as_doctor_advises() {
    let mut nodes = Cluster::of(2).priority().start();
    let doctor = |nodes: &Cluster| ask(nodes, &[1, 0], "doctor").stdout;
    nodes.kill(1);
    let said = until_seen("it is down", || doctor(&nodes), |said| said.contains("node 2 isn't heard of"));
    assert!(said.contains("start an empty node") && !said.contains("cluster replace"), "{said}");

    std::fs::remove_dir_all(nodes.data(1)).unwrap();
    nodes.start_node(1);

    let is_cured = |said: &String| said.contains("looked at 2 nodes") && !said.contains("heard of");
    until_seen("it is back", || doctor(&nodes), is_cured);
}

#[test]
fn a_member_that_was_asked_to_form_a_cluster_while_the_others_hung_ends_and_is_taken_back() {
    let mut nodes = serving();
    nodes.pause(0);
    nodes.pause(1);
    nodes.empty(2);
    nodes.done_at(2, "cluster init --open");
    [0, 1].iter().for_each(|index| nodes.node(*index).signal("CONT"));

    assert_eq!(nodes.node_mut(2).wait().code(), Some(70));
    has(&nodes.log(2), "two clusters would grant the same lock");
    assert!(!nodes.launch(2, &["--wait-for-cluster"]).wait().success(), "the wrong directory serves nobody");

    std::fs::remove_dir_all(nodes.data(2)).unwrap();
    nodes.start_node(2);
    let repair = "cluster repair --after 0s";
    until_seen(repair, || ask(&nodes, &[2, 0, 1], repair), |ran| ran.code == Some(0));
    until_seen("doctor", || ask(&nodes, &[2, 0, 1], "doctor"), |ran| ran.stdout.contains("looked at 3"));
}

#[test]
fn every_command_goes_to_the_cluster_of_most_endpoints() {
    let (nodes, stray) = (Cluster::of(3).start(), Cluster::of(1).start());
    let endpoints = format!("{},{},{}", stray.address(0), nodes.address(0), nodes.address(1));
    let kunci = |words: &str| run(nodes.command(words).env("KUNCI_ENDPOINTS", &endpoints));

    assert_eq!(
        [kunci("acquire job --owner me").code, kunci("close other --reason repair").code],
        [Some(0); 2]
    );

    has(&kunci("ls").stdout, "job");
    Background::start(nodes.command("watch --after 0").env("KUNCI_ENDPOINTS", &endpoints)).until_said("job");
    until_seen("the audit log", || kunci("audit job"), |ran| ran.stdout.contains("granted"));
    let directory = kunci_harness::tempdir();
    has(&kunci(&format!("backup save --json {}/saved", directory.path().display())).stdout, r#""leases":1"#);
    has(&run(&mut nodes.command("status job")).stdout, "me");
    has(&run(&mut nodes.command("closures")).stdout, "repair");
}

#[test]
fn endpoints_of_separate_clusters_are_reported() {
    let mut nodes = Cluster::of(2).stopped();
    for index in [0, 1] {
        nodes.launch(index, &[]).until_ready();
    }

    for words in ["cluster status", "doctor"] {
        let ran = ask(&nodes, &[0, 1], words);
        assert_eq!(ran.code, Some(1), "{ran:?}");
        has(&ran.stderr, "the endpoints belong to two clusters");
    }
    for words in ["acquire job", "exec job -- true", "close job --reason repair"] {
        let ran = ask(&nodes, &[0, 1], words);
        assert_eq!(ran.code, Some(69), "{ran:?}");
        has(&ran.stderr, "the endpoints belong to two clusters");
    }
    let urls = format!("http://{},http://{}", nodes.address(0), nodes.address(1));
    let ran = run(nodes.command("acquire job").env("KUNCI_ENDPOINTS", urls));
    assert_eq!(ran.code, Some(69), "{ran:?}");
    has(&ran.stderr, "the endpoints belong to two clusters");
}

/// Kills a node, and starts it with an empty directory and default settings.
fn start_plainly_without_data(nodes: &mut Cluster, index: usize) -> &mut Node {
    nodes.kill(index);
    std::fs::remove_dir_all(nodes.data(index)).unwrap();
    std::fs::remove_file(nodes.data(index).with_extension("log")).unwrap();
    nodes.launch(index, &[])
}

#[test]
fn a_member_that_lost_its_data_forms_no_cluster_of_its_own() {
    let mut nodes = serving();
    // On a busy machine the first call may come late. The node ends then, which the next test checks.
    until("it waits", || {
        let node = start_plainly_without_data(&mut nodes, 2);
        node.until_logged("calls this node as its node 3").contains("it waits")
    });
    nodes.node_mut(2).until_listening();

    has(&ask(&nodes, &[2, 0, 1], "exec early --try -- true").stderr, "early: held by");
    has(
        &nodes.refused_at(2, 69, "cluster init --open --retry-timeout 0s"),
        "a second cluster would grant the same locks",
    );

    let repair = "cluster repair --after 0s";
    until_seen(repair, || ask(&nodes, &[2, 0, 1], repair), |ran| ran.code == Some(0));
    until_seen("doctor", || ask(&nodes, &[2, 0, 1], "doctor"), |ran| ran.stdout.contains("looked at 3"));
}

#[test]
fn a_member_that_formed_a_cluster_while_the_others_were_down_ends_when_they_return() {
    let mut nodes = serving();
    nodes.kill(0);
    nodes.kill(1);
    start_plainly_without_data(&mut nodes, 2).until_ready();

    nodes.start_node(0);
    nodes.start_node(1);

    assert_eq!(nodes.node_mut(2).wait().code(), Some(70));
    has(&nodes.log(2), "two clusters would grant the same lock");
    assert!(!nodes.launch(2, &[]).wait().success(), "a supervisor's restart doesn't bring it back");
}

#[test]
fn a_node_that_forms_a_cluster_by_itself_takes_in_members_only_after_a_restart_with_the_flag() {
    let mut nodes = Cluster::of(2).stopped();
    nodes.launch(0, &[]).until_ready();
    nodes.start_node(1);
    nodes.done_at(0, "acquire early --ttl 1h");
    let add = format!("cluster add {}", nodes.peer(1));

    for words in [&add, "cluster form --open"] {
        let refused = ask(&nodes, &[0, 1], words);
        assert_eq!(refused.code, Some(1), "{words}");
        has(&refused.stderr, "restart it with --wait-for-cluster");
    }

    nodes.restart(0);
    assert_eq!(nodes.done_at(0, &add), "node 2 is a voter\n");
    has(&ask(&nodes, &[1], "exec early --try -- true").stderr, "early: held by");
}
