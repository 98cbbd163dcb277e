//! Tests commands that are submitted together: each gets its own decision, whatever becomes of the others.

#![expect(clippy::unwrap_used, reason = "a test that can't go on should fail on the spot")]

use kunci_core::command::{Acquire, Command, Proof, Release};
use kunci_core::reply::{AcquireRefusal, AcquireReply, ReleaseReply, Repeated, Reply};
use kunci_harness::commands::{acquire, final_reply, granted};
use kunci_harness::replica;
use kunci_harness::virtual_time;
use kunci_replica::{Decision, LogAnswer, Replica};
use kunci_types::{Origin, ResourceName, Wait};
use std::time::Duration;

const LONG_WAIT: Wait = Wait::UpToMs(60_000);

/// The request `number`, for the resource of the request `on`.
fn acquire_of(number: u64, on: u64, wait: Wait) -> Command {
    Command::Acquire(Acquire { locks: acquire(on).locks, wait, ..acquire(number) })
}

fn release_of(number: u64, on: u64) -> Command {
    Command::Release(Release {
        resource: resource(on),
        proof: Proof::LeaseId(acquire(number).lease_id),
        close_for: None,
        session: None,
        report: None,
    })
}

fn resource(number: u64) -> ResourceName {
    acquire(number).locks.first().clone()
}

async fn lease_of(decision: Decision) -> Option<u64> {
    let AcquireReply::Granted(grant) = final_reply(decision).await.unwrap() else { return None };
    (0..10).find(|number| acquire(*number).lease_id == grant.lease_id)
}

fn is_released(decision: &Decision) -> bool {
    let released = Reply::Release(ReleaseReply::Released(Repeated::No));
    matches!(decision, Decision::Replied(LogAnswer { value, .. }) if *value == released)
}

async fn decisions<const N: usize>(replica: &Replica, commands: [Command; N]) -> [Decision; N] {
    replica.submit(commands.into(), Origin::UNKNOWN).await.try_into().ok().unwrap()
}

#[virtual_time::test]
async fn each_waiter_of_two_batches_in_one_entry_gets_its_own_grant() {
    let data = kunci_harness::tempdir();
    let replica = replica::serving(data.path()).await;
    let first = [acquire_of(0, 0, LONG_WAIT), acquire_of(1, 0, LONG_WAIT), acquire_of(2, 2, LONG_WAIT)];
    // The release grants the waiter of the first batch within the same entry.
    let second = [acquire_of(3, 2, LONG_WAIT), release_of(0, 0), acquire_of(4, 0, LONG_WAIT)];

    let ([zero, one, two], [three, released, four]) =
        tokio::join!(decisions(&replica, first), decisions(&replica, second));

    assert!(is_released(&released));
    assert_eq!(replica.measures().batch_commands.sum(), 6);
    assert_eq!(replica.waiting_calls(), 2);
    assert!(decisions(&replica, [release_of(2, 2), release_of(1, 0)]).await.iter().all(is_released));
    for (number, decision) in (0..).zip([zero, one, two, three, four]) {
        assert_eq!(lease_of(decision).await, Some(number));
    }
    assert_eq!(replica.waiting_calls(), 0);
}

#[virtual_time::test]
async fn a_late_acquire_times_out_and_the_rest_of_its_batch_takes_effect() {
    let data = kunci_harness::tempdir();
    let replica = replica::serving(data.path()).await;
    granted(&replica, acquire(0)).await.unwrap();
    let commands = vec![acquire_of(1, 0, LONG_WAIT), acquire_of(2, 2, Wait::UpToMs(1)), release_of(0, 0)];

    let submitted = replica.submit(commands, Origin::UNKNOWN);
    // The clock jumps before anything is proposed.
    tokio::time::advance(Duration::from_millis(10)).await;
    let [waited, late, released] = submitted.await.try_into().ok().unwrap();

    assert!(is_released(&released));
    assert_eq!(final_reply(late).await, Ok(AcquireReply::Refused(AcquireRefusal::TimedOut(Repeated::No))));
    assert_eq!(lease_of(waited).await, Some(1));
}

#[virtual_time::test]
async fn a_slewed_clock_makes_no_acquire_late() {
    let data = kunci_harness::tempdir();
    let replica = replica::serving(data.path()).await;
    kunci_process::Process::current().unwrap().set_slew(100_000);

    let submitted = replica.submit(vec![acquire_of(0, 0, Wait::UpToMs(105))], Origin::UNKNOWN);
    tokio::time::advance(Duration::from_millis(100)).await;
    let [decision] = submitted.await.try_into().ok().unwrap();

    assert_eq!(lease_of(decision).await, Some(0));
}

/// Checks guarantee L3 (gone waiters leave).
#[virtual_time::test]
async fn the_waiters_of_a_batch_that_nobody_awaits_are_detached() {
    let data = kunci_harness::tempdir();
    let replica = replica::serving(data.path()).await;
    granted(&replica, acquire(0)).await.unwrap();

    drop(replica.submit(vec![acquire_of(1, 0, LONG_WAIT), acquire_of(2, 0, LONG_WAIT)], Origin::UNKNOWN));

    let detached = || {
        let queue = replica.local_view(|table| table.view().queue(&resource(0))).value;
        queue.iter().filter(|waiter| !waiter.attached).count()
    };
    kunci_harness::replica_cluster::until("both are detached", || detached() == 2).await;
}

#[virtual_time::test]
async fn each_command_of_a_batch_that_took_too_long_counts_as_slow() {
    let data = kunci_harness::tempdir();
    let replica = replica::serving(data.path()).await;

    let submitted = replica.submit(vec![release_of(0, 0), release_of(1, 1)], Origin::UNKNOWN);
    tokio::time::advance(Duration::from_millis(250)).await;
    submitted.await;

    assert_eq!(replica.measures().slow_requests.get(), 2);
}
