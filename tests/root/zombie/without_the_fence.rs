//! The control: without the fence, the same late writes destroy data at every target. So the tests with the fence can fail.

use crate::round::{Outcome, play};
use crate::run::{at_once, pair, side_by_side};
use crate::target::{Fence, Target};
use kunci_harness::{Cluster, tempdir};

const ROUNDS: usize = 3;

/// Prints what is lost, and fails unless every late write has destroyed a value and every reader has seen a change.
fn loses_data<T: Target>() {
    let directory = tempdir();
    let (cluster, target) = (&Cluster::of(1).start(), &T::start(directory.path()));

    let (outcomes, readings) = side_by_side(
        || at_once(ROUNDS, |round| play(cluster, target, &format!("{}/round-{round}", T::NAME), Fence::Off)),
        || pair(cluster, target, 0, Fence::Off),
    );

    let report: String =
        outcomes.iter().map(ToString::to_string).chain(readings.iter().map(ToString::to_string)).collect();
    println!("{} without the fence:\n{report}", T::NAME);
    assert!(outcomes.iter().all(Outcome::is_lost), "a late write has destroyed nothing");
    assert!(readings.iter().all(crate::readers::Reading::is_torn), "a reader has seen no change");
}

#[test]
fn late_writes_destroy_data_in_postgres() {
    loses_data::<crate::postgres::Postgres>();
}

#[test]
fn late_writes_destroy_data_in_mysql() {
    loses_data::<crate::mysql::Mysql>();
}

#[test]
fn late_writes_destroy_data_in_redis() {
    loses_data::<crate::redis::Redis>();
}

#[test]
fn late_writes_destroy_data_in_a_file() {
    loses_data::<crate::file::Files>();
}

#[test]
fn late_writes_destroy_data_in_an_http_service() {
    loses_data::<crate::proxy::Service>();
}
