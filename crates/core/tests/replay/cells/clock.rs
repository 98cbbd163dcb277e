//! The tokens of a lost cell continue at the clock, unless the other cells show that they were ahead of it.

use super::Clusters;
use kunci_core::cell::{LOST_REVISIONS, REVISION_LAG_MAX, lags_behind, revisions_in_reserve};
use kunci_types::{CloseFor, ResourceName, Revision};

/// A time in 2027, in microseconds.
const CLOCK: u64 = 1_800_000_000_000_000;
const MINUTE: u64 = 60_000_000;
/// More than the events of one recovery use.
const FEW: u64 = 1_000;

/// The cells `root` and `eu` at this revision. The namespace `n` is in `eu`.
fn two_cells(level: u32, revision: u64) -> Clusters {
    let mut clusters = Clusters::default();
    let first = format!("@0 take-over & level {level} & raise {revision}");
    follow(&mut clusters, &format!("root {first}; eu {first}; root @0 add eu eu; eu @0 join root"));
    follow(&mut clusters, "root @0 move n eu; root @0 seal; root @0 unbind");
    follow(&mut clusters, "eu @0 receive root; eu @0 receive root; eu @0 receive root; root @0 learn eu");
    clusters
}

fn follow(clusters: &mut Clusters, lines: &str) {
    let output = clusters.run(&lines.replace("; ", "\n"));
    assert!(!output.contains("-> refused"), "{output}");
}

#[track_caller]
fn assert_serves_just_above(clusters: &Clusters, name: &str, floor: u64) {
    let table = clusters.table(name);
    assert!(table.federation().unwrap().is_confirmed(), "{name}");
    assert!(
        (floor..floor + 2 * FEW).contains(&table.revision().get()),
        "{name}: {} for {floor}",
        table.revision()
    );
}

#[test]
fn cells_that_are_all_restored_again_and_again_go_on_at_the_clock_each_time() {
    for level in [8, 9] {
        let mut clusters = two_cells(level, CLOCK);
        for turn in 1..=3 {
            let (restored_at, clock) = (CLOCK + turn * MINUTE, CLOCK + turn * MINUTE + MINUTE / 2);
            let (root, eu) = (format!("root{turn}"), format!("eu{turn}"));
            follow(
                &mut clusters,
                &format!("! restore root {root} {restored_at}; ! restore eu {eu} {restored_at}"),
            );
            follow(&mut clusters, &format!("{root} @0 replace eu {eu}; {eu} @0 replace root {root}"));
            follow(&mut clusters, &format!("{eu} @0 join {root}; {root} @0 join {eu}"));
            // The clock of the second cell is a second behind.
            follow(&mut clusters, &format!("{root} @0 at-clock {clock} learn {eu}"));
            follow(&mut clusters, &format!("{eu} @0 at-clock {} learn {root}", clock - 1_000_000));

            assert_serves_just_above(&clusters, &root, clock);
            assert_serves_just_above(&clusters, &eu, clock);
        }
    }
}

#[test]
fn an_empty_cluster_replaces_a_cell_at_the_clock_or_else_far_above_the_others() {
    for (revision, floor) in [(CLOCK - MINUTE, CLOCK), (CLOCK + MINUTE, CLOCK + MINUTE + LOST_REVISIONS)] {
        let mut clusters = two_cells(9, revision);
        follow(
            &mut clusters,
            "new @0 take-over & level 9; root @0 replace-by-empty eu new; new @0 join-in-place root",
        );

        follow(&mut clusters, &format!("new @0 at-clock {CLOCK} learn root"));

        assert_serves_just_above(&clusters, "new", floor);
    }
}

#[test]
fn the_root_inherits_at_the_clock_unless_it_is_ahead_of_it_or_at_feature_level_8() {
    let skipped = |revision| revision + 2 * LOST_REVISIONS;
    let (behind, ahead) = (CLOCK - MINUTE, CLOCK + MINUTE);
    for (level, revision, floor) in
        [(9, behind, CLOCK), (9, ahead, skipped(ahead)), (8, behind, skipped(behind))]
    {
        let mut clusters = two_cells(level, revision);

        follow(
            &mut clusters,
            &format!("root @0 at-clock {CLOCK} give-up eu; root @0 at-clock {CLOCK} inherit"),
        );

        assert_serves_just_above(&clusters, "root", floor);
        assert!(!clusters.table("root").federation().unwrap().has_lost_shards());
    }
}

fn lags(theirs: u64, own: u64, reserve: u64, clock: u64) -> bool {
    let revision = |number| Revision::new(number).unwrap();
    lags_behind(revision(theirs), revision(own), reserve, revision(clock))
}

#[test]
fn a_cell_keeps_up_with_one_that_is_ahead_of_the_clock_or_far_ahead_of_itself() {
    assert_eq!([CLOCK, CLOCK + 1].map(|theirs| lags(theirs, CLOCK - MINUTE, 0, CLOCK)), [false, true]);
    assert_eq!([0, 1].map(|more| lags(REVISION_LAG_MAX + more, 0, 0, CLOCK)), [false, true]);
    let far = CLOCK + LOST_REVISIONS;
    assert_eq!([MINUTE, 1_000 * MINUTE].map(|lag| lags(far + lag, far, 0, CLOCK)), [false, true]);
}

#[test]
fn an_idle_cell_stays_ahead_of_busy_ones_and_they_do_not_drive_each_other_up() {
    for events in [[100_000, 100_000, 0], [100_000, 30_000, 0], [20_000, 0, 0]] {
        let (mut revisions, reserves) = ([CLOCK; 3], events.map(revisions_in_reserve));
        for second in 1..=600 {
            for (at, events) in events.into_iter().enumerate() {
                revisions[at] += events * 64;
                for other in (0..3).filter(|other| *other != at) {
                    let reported = revisions[at] + reserves[at];
                    if lags(reported, revisions[other], reserves[other], CLOCK + second * 1_000_000) {
                        revisions[other] = reported;
                    }
                }
                assert!(revisions[at] + 10 * events * 64 <= revisions[2], "{revisions:?}");
            }
        }
        assert!(revisions[2] <= CLOCK + 2 * 600 * 64 * events[0], "{revisions:?}");
    }
}

#[test]
fn a_restored_cell_keeps_the_leases_of_its_later_state_closed() {
    let mut clusters = two_cells(9, CLOCK);
    let mut restored =
        clusters.table("eu").after_restore(Revision::new(CLOCK + MINUTE).unwrap(), CloseFor::from_ms(0));
    follow(&mut clusters, "eu @0 acquire n/1 a/q1 ttl=10m");

    restored.correct_by(&clusters.table("eu"));

    restored.check();
    assert_eq!(restored.view().status(&ResourceName::from_log("n/1")).lock_delay_ms, Some(600_000));
}
