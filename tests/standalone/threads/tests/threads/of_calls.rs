//! The waiting room: the calls that wait for a grant, and the holders that wait for the end of their lease.

use crate::call::Decision;
use crate::explore::{finds, holds};
use crate::node::{LONG_WAIT, acquire, beside, proof, release, resource};
use crate::races;
use crate::replica::Replica;
use crate::scheduled::kunci_process::all_tasks_ended;
use crate::term::LeaderPhase;
use kunci_core::command::Entry;
use kunci_core::reply::AcquireReply;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

async fn a_release_meets_two_waiters() {
    let replica = Replica::leading(None).await;
    replica.grant(1).await;

    let waiters = [2, 3].map(|client| {
        beside(&replica, async move |replica| {
            let grant = replica.grant(client).await;
            replica.propose(release(client)).await.unwrap();
            grant
        })
    });
    replica.propose(release(1)).await.unwrap();

    for (client, waiter) in [2, 3].into_iter().zip(waiters) {
        assert_eq!(waiter.await.unwrap().lease_id, acquire(client, LONG_WAIT).lease_id);
    }
    assert_eq!(replica.waiting_calls(), 0);
}

#[test]
fn each_waiter_gets_its_own_grant() {
    holds(a_release_meets_two_waiters);
}

#[test]
fn a_call_that_registers_late_is_found() {
    finds(&races::REGISTERED_LATE, "deadlock", a_release_meets_two_waiters);
}

async fn the_term_ends_while_a_call_arrives() {
    let replica = Replica::leading(None).await;
    replica.grant(1).await;

    let waiter = beside(&replica, async |replica| replica.call(acquire(2, LONG_WAIT)).await);
    replica.parts.leadership.end_term(LeaderPhase::NotLeading);

    waiter.await.unwrap().unwrap_err();
    assert_eq!(replica.waiting_calls(), 0);
}

#[test]
fn no_call_waits_beyond_the_end_of_the_term() {
    holds(the_term_ends_while_a_call_arrives);
}

#[test]
fn calls_that_are_ended_before_the_term_are_found() {
    finds(&races::CALLS_ENDED_FIRST, "deadlock", the_term_ends_while_a_call_arrives);
}

#[test]
fn a_call_that_registers_after_the_end_of_its_term_and_waits_on_is_found() {
    finds(&races::LATE_CALLS_NOT_ENDED, "deadlock", the_term_ends_while_a_call_arrives);
}

/// The acquire may have been applied after the takeover, which then hasn't detached its waiter.
#[test]
fn a_call_that_is_ended_while_the_node_leads_again_leaves_no_attached_waiter() {
    holds(async || {
        let replica = Replica::leading(None).await;
        replica.grant(1).await;
        let call = replica.acquire(acquire(2, LONG_WAIT));

        replica.parts.leadership.end_term(LeaderPhase::WithoutQuorum);
        replica.take_over().await;
        if let Some(Decision::Queued(call)) = call.await.pop() {
            replica.parts.machine.pending_calls.end_all();
            assert!(matches!(call.answer(Duration::MAX).await, Decision::Undecided(_)));
        }

        let machine = Arc::clone(&replica.parts.machine);
        drop(replica);
        all_tasks_ended().await;
        // A new leader treats every waiter's client as connected (attached) for a while.
        let mut table = machine.view(|state| state.table.clone());
        table.apply(&Entry::new(table.now().plus_ms(2_000), Vec::new()));
        let queue = table.view().queue(&resource());
        assert!(queue.iter().all(|waiter| !waiter.attached), "a waiter without a call would be granted");
    });
}

#[test]
fn a_grant_whose_call_is_gone_goes_to_the_next_waiter() {
    holds(async || {
        let replica = Replica::leading(None).await;
        replica.grant(1).await;

        let gone = beside(&replica, async |replica| drop(replica.acquire(acquire(2, LONG_WAIT))));
        let next = beside(&replica, async |replica| replica.call(acquire(3, LONG_WAIT)).await);
        replica.propose(release(1)).await.unwrap();

        gone.await.unwrap();
        assert!(matches!(next.await.unwrap(), Ok(AcquireReply::Granted(_))));
    });
}

async fn a_lease_expires_while_its_holder_begins_to_listen() {
    let replica = Replica::leading(None).await;
    let ttl_ms = replica.grant(1).await.ttl_ms;
    let (to, mut ends) = mpsc::unbounded_channel();

    let holder = beside(&replica, async move |replica| replica.tell_end(&resource(), &proof(1), &to));
    replica.apply_after(ttl_ms, Vec::new()).await;

    if holder.await.unwrap().is_ok() {
        assert!(ends.try_recv().is_ok(), "the holder wasn't notified");
    }
    assert_eq!(ends.try_recv(), Err(mpsc::error::TryRecvError::Disconnected));
}

#[test]
fn a_holder_that_listens_is_told_once_of_the_end_of_its_lease() {
    holds(a_lease_expires_while_its_holder_begins_to_listen);
}

#[test]
fn a_holder_that_listens_late_is_found() {
    finds(&races::LISTENS_LATE, "wasn't notified", a_lease_expires_while_its_holder_begins_to_listen);
}
