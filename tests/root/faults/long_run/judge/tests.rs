//! Short histories that the judge must accept or convict.

use super::{CellLoss, LongRunJudge};

/// The broken promise. The cell of the namespace `lost` is saved at the time 100, and lost at 200.
fn verdict(reports: &str) -> String {
    let loss = CellLoss { namespaces: vec!["lost".to_owned()], saved_ns: 100, lost_ns: 200 };
    let mut judge = LongRunJudge { losses: vec![loss], ..LongRunJudge::default() };
    for report in reports.split("; ") {
        if let Some(rest) = report.strip_prefix("added") {
            judge.add("client", &format!("adding{rest}"));
        }
        judge.add("client", report);
    }
    judge.violations().concat().split(": ").nth(1).unwrap_or("none").to_owned()
}

#[test]
fn holders_follow_each_other_in_the_order_of_their_tokens() {
    assert_eq!(verdict("belief 0 8 21 30; belief 0 7 10 20; belief 1 9 10 30"), "none");
    assert_eq!(verdict("belief 0 0 1 2; belief 0 0 3 4; belief 0 7 5 6"), "none");
    assert_eq!(verdict("belief 0 7 10 25; belief soak/0 8 21 30"), "two holders");
    assert_eq!(verdict("belief 0 7 190 220; belief 0 8 210 230"), "two holders");
    assert_eq!(verdict("belief 0 8 10 20; belief 0 7 21 30"), "a token doesn't grow");
    assert_eq!(verdict("belief 0 7 10 20; belief 0 7 21 30"), "a token doesn't grow");
}

#[test]
fn a_status_shows_the_holder() {
    assert_eq!(verdict("belief 0 7 10 20; status 0 6 9 11; status 0 7 12 13; status 0 0 19 21"), "none");
    assert_eq!(verdict("belief 0 7 190 220; status 0 0 210 211"), "none");
    assert_eq!(verdict("belief 0 7 10 20; status 0 0 12 13"), "a wrong status");
    assert_eq!(verdict("belief 0 7 10 20; status 0 6 30 31"), "a wrong status");
}

#[test]
fn a_counter_is_linearizable() {
    assert_eq!(verdict("added a/n 2 10 40; added a/n 1 20 30; read a/n 1 35 36; read a/n 2 37 38"), "none");
    assert_eq!(verdict("added a/n 1 1 2; adding a/n 0 3 3; added a/n 3 5 6"), "none");
    assert_eq!(verdict("added a/n 1 1 2; added a/n 3 5 6"), "a write acted twice");
    assert_eq!(verdict("added a/n 1 10 30; added a/n 1 20 40"), "a lost write");
    for reports in [
        "added a/n 1 1 2; read a/n 0 3 4",
        "read a/n 2 1 2; read a/n 1 3 4",
        "read a/n 1 1 2; added a/n 1 3 4",
    ] {
        assert_eq!(verdict(reports), "a stale read or a lost write");
    }
}

#[test]
fn a_restore_excuses_only_the_writes_to_its_cell_after_its_backup() {
    let set_back =
        |name: &str| verdict(&"added N 1 1 2; added N 2 110 120; added N 2 210 220".replace('N', name));
    assert_eq!(
        ["lost/etcd", "lost/redis", "other/etcd"].map(set_back),
        ["none", "a lost write", "a lost write"]
    );
    assert_eq!(verdict("added lost/etcd 1 1 2; read lost/etcd 0 210 220"), "a stale read or a lost write");
    assert_eq!(
        verdict("added lost/etcd 1 110 120; read lost/etcd 0 130 140"),
        "a stale read or a lost write"
    );
}
