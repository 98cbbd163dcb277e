//! The batcher: its queues, its entries in flight, and the phases of the term.

use crate::explore::{finds, holds};
use crate::log_answer::Refusal;
use crate::node::{LONG_WAIT, acquire, beside, release, renew, resource};
use crate::races;
use crate::replica::Replica;
use crate::state_machine::MachineState;
use crate::term::LeaderPhase;
use kunci_core::command::Command;
use kunci_core::reply::{AcquireRefusal, AcquireReply, RenewReply, Reply};
use kunci_types::{ClusterTime, RaftTerm, Wait};
use shuttle::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

/// Submits three acquires at once, and returns how many were applied.
async fn send_three(replica: Replica, first_client: u8) -> usize {
    let sent = [0, 1, 2].map(|at| replica.send(Command::Acquire(acquire(first_client + at, LONG_WAIT))));
    let mut places = Vec::new();
    for reply in sent {
        match reply.await {
            Ok(answer) => places.push(answer.position),
            Err(refusal) => assert_ne!(refusal, Refusal::OutcomeUnknown),
        }
    }
    assert!(places.is_sorted_by(|earlier, later| earlier < later), "out of order: {places:?}");
    places.len()
}

fn requests_applied(replica: &Replica) -> usize {
    let status = |state: &MachineState| state.table.view().queue(&resource()).len();
    replica.parts.machine.view(|state| status(state) + state.table.view().holders(&resource(), 1).len())
}

/// Six commands are more than the queue takes, so some may be refused.
async fn two_connections_send_at_once() {
    let replica = Replica::leading(None).await;

    let other = beside(&replica, async |replica| send_three(replica, 1).await);
    let answered = send_three(replica.clone(), 4).await + other.await.unwrap();

    assert_eq!(requests_applied(&replica), answered);
    assert_eq!(replica.batcher.queued(), (0, 0));
}

#[test]
fn each_command_is_refused_or_applied_once_and_in_its_order() {
    holds(two_connections_send_at_once);
}

#[test]
fn a_lost_wake_up_of_the_batcher_is_found() {
    finds(&races::WAKE_UP_NOT_KEPT, "deadlock", two_connections_send_at_once);
}

#[test]
fn across_a_change_of_the_term_no_refused_command_is_applied() {
    holds(async || {
        let replica = Replica::leading(None).await;

        let sender = beside(&replica, async |replica| send_three(replica, 1).await);
        replica.parts.leadership.end_term(LeaderPhase::WithoutQuorum);
        replica.take_over().await;

        assert_eq!(sender.await.unwrap(), requests_applied(&replica));
        replica.parts.leadership.term.idle().await;
    });
}

async fn a_hand_over_begins_while_commands_arrive() {
    let replica = Replica::leading(None).await;
    let last_index = || replica.parts.machine.view(MachineState::applied_index);

    let sender = beside(&replica, async |replica| send_three(replica, 1).await);
    assert!(replica.parts.leadership.term.pause());
    replica.parts.leadership.term.idle().await;
    let handed_over = last_index();

    sender.await.unwrap();
    assert_eq!(last_index(), handed_over, "the successor lacks an entry");
}

#[test]
fn the_batcher_appends_nothing_once_a_paused_term_is_idle() {
    holds(a_hand_over_begins_while_commands_arrive);
}

async fn a_hand_over_begins_while_an_entry_does() {
    let term = Arc::clone(&Replica::leading(None).await.parts.leadership.term);
    let proposing = Arc::clone(&term);
    let is_handed_over = Arc::new(AtomicBool::new(false));
    let was_handed_over = Arc::clone(&is_handed_over);

    let entry = shuttle::thread::spawn(move || {
        let Some(_in_flight) = proposing.propose() else { return };
        assert!(!was_handed_over.load(Ordering::SeqCst), "an entry is in flight after the hand-over");
    });
    assert!(term.pause());
    term.idle().await;
    is_handed_over.store(true, Ordering::SeqCst);

    entry.join().unwrap();
}

#[test]
fn no_entry_is_in_flight_once_a_paused_term_is_idle() {
    holds(a_hand_over_begins_while_an_entry_does);
}

#[test]
fn an_entry_that_is_counted_late_is_found() {
    finds(&races::COUNTED_LATE, "in flight after", a_hand_over_begins_while_an_entry_does);
}

#[test]
fn an_entry_has_the_time_of_its_own_term_or_learns_that_this_is_over() {
    holds(async || {
        let term = Arc::clone(&Replica::leading(None).await.parts.leadership.term);
        let (proposing, later) = (Arc::clone(&term), ClusterTime::from_ms(1_000_000));

        let entry = shuttle::future::spawn_local(async move {
            let Some((in_flight, now)) = proposing.propose() else { return };
            if in_flight.term() == RaftTerm::new(1) {
                in_flight.over().await;
            } else {
                assert!(now >= later, "the time is of the term before");
            }
        });
        term.end(LeaderPhase::NotLeading);
        term.begin(RaftTerm::new(2), later);

        entry.await.unwrap();
    });
}

#[test]
fn a_hand_over_that_fails_revives_no_term_that_has_ended() {
    holds(async || {
        let replica = Replica::leading(None).await;

        let hand_over = beside(&replica, async |replica| {
            replica.parts.leadership.term.pause() && replica.parts.leadership.term.resume()
        });
        replica.parts.leadership.end_term(LeaderPhase::NotLeading);

        hand_over.await.unwrap();
        assert_eq!(replica.parts.leadership.term.phase(), LeaderPhase::NotLeading);
    });
}

async fn a_try_is_sent_right_after_a_release() {
    let replica = Replica::leading(None).await;
    replica.grant(1).await;

    let _released = replica.send(release(1));
    // Wait until the batcher has taken the release: within one entry, the acquire couldn't overtake it.
    while replica.batcher.queued() != (0, 0) {
        shuttle::future::yield_now().await;
    }
    let tried = replica.send(Command::Acquire(acquire(2, Wait::Try)));

    let tried = tried.await.unwrap().value;
    assert!(
        matches!(tried, Reply::Acquire(AcquireReply::Granted(_))),
        "the try passed the release: {tried:?}"
    );
}

#[test]
fn a_try_does_not_pass_the_release_that_was_sent_before_it() {
    holds(a_try_is_sent_right_after_a_release);
}

#[test]
fn a_read_of_a_state_that_lacks_a_change_is_found() {
    finds(&races::SETTLED_ASKED_LATE, "passed the release", a_try_is_sent_right_after_a_release);
}

/// Renewals have a queue of their own, and both commands can arrive between the batcher's looks at the two queues.
#[test]
fn a_release_does_not_pass_the_renewal_that_was_sent_before_it() {
    holds(async || {
        let replica = Replica::leading(None).await;
        replica.grant(1).await;
        replica.parts.leadership.time_is_due.notify_one();

        let renewed = replica.send(renew(1));
        let _released = replica.send(release(1));

        let renewed = renewed.await.unwrap().value;
        let is_renewed =
            matches!(&renewed, Reply::Renew(leases) if matches!(leases[..], [RenewReply::Renewed { .. }]));
        assert!(is_renewed, "the release passed the renewal: {renewed:?}");
    });
}

/// An acquire whose timeout passed in the queue is queued again if the table remembers its request. An entry's task does that.
#[test]
fn a_late_acquire_is_answered_from_the_table_if_that_remembers_it() {
    holds(async || {
        let replica = Replica::leading(None).await;
        let token = replica.grant(1).await.token;

        let unknown = beside(&replica, async |replica| replica.call(acquire(2, Wait::UpToMs(1))).await);
        let again = replica.send(Command::Acquire(acquire(1, Wait::UpToMs(1))));

        let again = again.await.unwrap().value;
        assert!(matches!(again, Reply::Acquire(AcquireReply::Granted(grant)) if grant.token == token));
        assert!(matches!(unknown.await.unwrap(), Ok(AcquireReply::Refused(AcquireRefusal::TimedOut(_)))));
    });
}
