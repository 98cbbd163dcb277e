//! Each alert rule has a row that finds its condition, and no logged error is left out.

mod page;

use super::*;
use crate::cluster::scrape::Scrape;
use kunci_api::wire::{ClusterBody, ListedBody, NodeBody};
use std::collections::BTreeSet;

/// The status and the metrics of a node that has run for 30 hours, and is just within every limit.
const SOUND: &str = r#"{"clusterId":"c","agreement":"quorum","leader":1,"nodeId":1,"warnings":[],"revision":1,"clusterTimeMs":1,
"verdict":{"reasons":[],"granting":true,"warnings":[ ]},
"nodes":[{"id":1,"role":"leader","peer":"p","address":"a","priority":0,"tls":true,"mustProve":true,"healthy":true,"appliedIndex":6000}],
"recent":{"errors":[],"leaderChanges":3,"renewRequests":100,"renewRequestsFailed":5,"renewals":200,"renewalsLost":10,"expiries":0,
"waitersAdded":20,"syncs":100,"slowSyncs":1,"diskBytesFilled":58720256,"fencingRejections":0,"merges":0,"digestsDiffered":0,
"clocksDisagreedMs":1200000}}

kunci_wall_time_seconds 109000
process_start_time_seconds 1000
kunci_backup_time_seconds 15400
kunci_clocks_disagree_seconds_total 10800
kunci_fsync_duration_seconds_bucket{le="0.05"} 990
kunci_fsync_duration_seconds_bucket{le="0.1"} 1000
kunci_fsync_duration_seconds_bucket{le="+Inf"} 1000
kunci_disk_stuck 0
kunci_disk_free_bytes 536870912
kunci_disk_reserve_bytes 67108864
kunci_waiters 101
kunci_job_standbys 0
kunci_leads 1
kunci_jobs{state="done"} 7
kunci_jobs{state="failed"} 0
kunci_jobs{state="hanging"} 0
kunci_jobs{state="overdue"} 0
kunci_applied_index 1000
kunci_apply_lag_entries 1000
kunci_renewals_total{outcome="renewed"} 95
kunci_renewals_total{outcome="late"} 5
kunci_renewals_total{outcome="lost"} 0
process_max_fds 20256
kunci_connections_max{protocol="http"} 10000
kunci_connections_max{protocol="native"} 10000
kunci_swapped_bytes 4096
kunci_certificate_ends_seconds{for="clients"} 1209600
kunci_certificate_ends_seconds{for="members"} +Inf
"#;

/// A change of [`SOUND`], and a part of the one finding that it causes.
const FAULTS: &[(&str, &str, &str)] = &[
    (r#"sons":["#, r#"sons":[{"code":"no_quorum","message":"any words"}"#, "any words"),
    (r#"sons":["#, r#"sons":[{"code":"closed","message":"any words"}"#, "any words"),
    (r#"sons":["#, r#"sons":[{"code":"of_a_later_release","message":"any words"}"#, "any words"),
    ("[ ", r#"[{"code":"node_down","message":"any words"}"#, "any words"),
    ("[ ", r#"[{"code":"access_token_ending","message":"any words"}"#, "any words"),
    ("[ ", r#"[{"code":"of_a_later_release","message":"any words"}"#, "any words"),
    (r#"Changes":3"#, r#"Changes":4"#, "changed 4 times"),
    (r#"Failed":5"#, r#"Failed":6"#, "6 of 100 renewals"),
    (r#"Lost":10"#, r#"Lost":11"#, "11 of 200 renewals"),
    (r#"expiries":0"#, r#"expiries":1"#, "1 lease expired"),
    (r#"Added":20"#, r#"Added":21"#, "101 requests wait"),
    (r#"failed"} 0"#, r#"failed"} 2"#, "jobs need attention: 2 failed"),
    (r#"hanging"} 0"#, r#"hanging"} 1"#, "jobs need attention: 1 hanging"),
    (r#"overdue"} 0"#, r#"overdue"} 1"#, "jobs need attention: 1 overdue"),
    (r#"Syncs":1"#, r#"Syncs":2"#, "2 of 100 syncs"),
    ("stuck 0", "stuck 1", "hasn't finished a sync"),
    ("58720256", "58720257", "full within four hours"),
    ("536870912", "314572800", "only 300 MiB free"),
    ("536870912", "31457280", "30 MiB free, less than 64 MiB"),
    ("entries 1000", "entries 1001", "log entries behind"),
    ("index 1000", "index 999", "5001 log entries behind"),
    (r#"Rejections":0"#, r#"Rejections":1"#, "fences refused 1"),
    (r#"merges":0"#, r#"merges":1"#, "two nodes led"),
    (r#"Differed":0"#, r#"Differed":1"#, "its state differs"),
    ("1200000", "1260000", "21m00s of the last 30 minutes"),
    (" 10800", " 10860", "for 3h01m of 30h00m"),
    (" 1209600", " 7200", "for clients ends in 2h00m"),
    ("} +Inf", "} 0", "for members has ended"),
    (" 15400", " 11800", "no backup was saved in the last 27h00m"),
];

fn observed(text: &str) -> ObservedCluster {
    let (status, metrics) = text.split_once("\n\n").unwrap();
    let status: ClusterBody = serde_json::from_str(status).unwrap();
    let recent = status.recent.clone();
    let node = ObservedNode { id: 1, recent, metrics: Scrape::read(metrics), ..ObservedNode::default() };
    ObservedCluster::new(status, vec![node], Ok(Default::default()))
}

#[track_caller]
fn only_finding((old, new, wanted): (&str, &str, &str), depth: Depth) -> DoctorFinding {
    let mut found = findings(&observed(&SOUND.replace(old, new)), depth);
    assert!(found.len() == 1 && found[0].found.contains(wanted), "{wanted}: {found:?}");
    found.remove(0)
}

#[test]
fn both_commands_report_the_condition_of_every_alert_rule() {
    let rules = include_str!("../../../../../../deploy/prometheus/kunci-rules.yml");
    let alerts: BTreeSet<_> =
        rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    for depth in [Depth::Faults, Depth::Risks] {
        assert!(findings(&observed(SOUND), depth).is_empty());
        let reported: BTreeSet<_> =
            FAULTS.iter().filter_map(|fault| only_finding(*fault, depth).alert).collect();
        assert_eq!(reported, alerts, "each rule needs a row in CONDITIONS, and one in FAULTS");
    }
}

#[test]
fn neither_standbys_nor_the_jobs_of_a_follower_are_a_finding() {
    let with_standbys = SOUND.replace(r#"Added":20"#, r#"Added":21"#).replace("standbys 0", "standbys 1");
    let of_follower = SOUND.replace(r#"overdue"} 0"#, r#"overdue"} 1"#).replace("leads 1", "leads 0");
    for text in [with_standbys, of_follower] {
        assert!(findings(&observed(&text), Depth::Risks).is_empty(), "{text}");
    }
}

#[test]
fn every_reason_of_this_release_has_advice_of_its_own() {
    for reason in VerdictReason::ALL {
        let verdict = VerdictBody::new(vec![reason.notice("why")], Vec::new());
        assert_ne!(of_reasons(&verdict).next().unwrap().kind, "not_granting", "{reason:?}");
    }
}

#[test]
fn a_node_that_is_cut_off_does_not_speak_for_a_cluster_that_grants() {
    let sound = observed(SOUND);
    let mut asked = ClusterBody { leader: None, ..sound.status.clone().without_own_state() };
    asked.verdict = VerdictBody::new(vec![VerdictReason::NoQuorum.notice("why")], Vec::new());
    let recent = Some(kunci_api::wire::RecentBody::default());
    let leader = ObservedNode { id: 1, view: Some(sound.status), recent, ..ObservedNode::default() };

    let found = findings(&ObservedCluster::new(asked, vec![leader], Ok(Default::default())), Depth::Faults);

    assert!(
        found.len() == 1 && found[0].reason.is_none() && found[0].found.ends_with("node 1 leads"),
        "{found:?}"
    );
}

#[test]
fn a_logged_error_is_reported_once_with_or_without_a_row_of_its_own() {
    for (condition, kind) in
        [("null", "logged_error"), (r#""unknown""#, "logged_error"), (r#""tls_files""#, "tls_files")]
    {
        let errors = format!(r#"errors":[{{"condition":{condition},"message":"it broke","ageMs":1}}"#);
        assert_eq!(only_finding((r#"errors":["#, &errors, "it broke"), Depth::Faults).kind, kind);
    }
}

#[test]
fn only_doctor_reports_risks() {
    for risk in [
        (" 990", " 980", "one sync in a hundred takes 75 ms or more"),
        (" 20256", " 20255", "it may open 20255 files and accepts 20000 connections"),
        (" 4096", " 3145728", "3 MiB of its memory"),
        (r#"lost"} 0"#, r#"lost"} 1"#, "6 of 101 renewals"),
    ] {
        only_finding(risk, Depth::Risks);
        assert!(findings(&observed(&SOUND.replace(risk.0, risk.1)), Depth::Faults).is_empty());
    }
}

#[test]
fn a_wall_clock_that_differs_from_another_is_a_risk() {
    let with_second = |time: &str| {
        let mut both = observed(SOUND);
        both.nodes.extend(
            observed(&SOUND.replace("109000", time))
                .nodes
                .into_iter()
                .map(|node| ObservedNode { id: 2, ..node }),
        );
        cluster::wall_clocks_differ(&both)
    };
    assert_eq!(with_second("108970"), None);
    assert_eq!(with_second("22600").unwrap(), "the wall clock of node 2 is 24h00m behind that of node 1");
}

#[test]
fn too_few_renewals_or_no_numbers_are_no_finding() {
    let mut cluster = observed(&SOUND.replace("} 95", "} 50"));
    cluster.nodes.push(ObservedNode::default());
    assert!(findings(&cluster, Depth::Risks).is_empty());
}

#[test]
fn a_backup_is_old_only_if_no_node_can_have_sent_one_lately() {
    let never = SOUND.replace(" 15400", " 0");
    let restarted = never.replace("start_time_seconds 1000", "start_time_seconds 90000");
    for (other, is_old) in [(never.as_str(), true), (SOUND, false), (&restarted, false)] {
        let mut both = observed(&never);
        both.nodes.extend(observed(other).nodes);
        assert_eq!(cluster::backups(&both).is_some(), is_old);
    }
}

#[test]
fn a_key_without_an_end_has_no_long_ttl() {
    let mut short =
        observed(&format!("{SOUND}kunci_lease_hold_seconds_bucket{{end=\"released\",le=\"1\"}} 100"));
    for (days, is_long) in [(1, true), (366, false)] {
        let key = ListedBody {
            key: Some(true),
            ttl_ms: Some(days * 86_400_000),
            held_ms: Some(1),
            ..ListedBody::default()
        };
        short.locks = Ok([vec![key], Vec::new()]);
        assert_eq!(cluster::long_ttls(&short).is_some(), is_long);
    }
}

#[test]
fn a_voter_without_data_has_lost_it_but_a_joining_learner_has_not() {
    let status = observed(SOUND).status;
    for (role, is_lost) in [("follower", true), ("learner", false)] {
        let node = ObservedNode {
            id: 1,
            listed: Some(NodeBody { role: role.into(), ..status.nodes[0].clone() }),
            view: Some(ClusterBody { cluster_id: None, ..status.clone() }),
            ..ObservedNode::default()
        };
        assert_eq!(nodes::data_lost(&node).is_some(), is_lost, "{role}");
    }
}

/// The faults of three nodes. Each is given as the authorities that it trusts, and those that have signed its certificate.
fn faults_with_authorities(each: [(&str, &str); 3]) -> Vec<DoctorFinding> {
    let list = |names: &str| names.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    let nodes = (1..).zip(each).map(|(id, (trusted, own))| ObservedNode {
        id,
        peer_authorities: list(trusted),
        own_peer_authorities: list(own),
        ..ObservedNode::default()
    });
    findings(&ObservedCluster { nodes: nodes.collect(), ..observed(SOUND) }, Depth::Faults)
}

#[test]
fn a_node_that_misses_any_step_of_a_change_of_the_authority_is_a_fault() {
    let steps = [("a", "a"), ("a b", "a"), ("a b", "b"), ("b", "b")];
    for pair in steps.windows(2) {
        let found = faults_with_authorities([pair[1], pair[1], pair[0]]);
        assert!(found.len() == 1 && found[0].found.contains(" on node 3"), "{pair:?}: {found:?}");
        assert!(faults_with_authorities([pair[1]; 3]).is_empty());
    }
}

#[test]
fn different_intermediate_authorities_under_one_root_are_no_fault() {
    let trusted = "a b root";
    assert!(
        faults_with_authorities([(trusted, "a root"), (trusted, "b root"), (trusted, "root")]).is_empty()
    );
}

#[test]
fn a_node_that_reports_no_authorities_is_not_compared() {
    assert!(faults_with_authorities([("", ""), ("a", "a"), ("a", "a")]).is_empty());
}
