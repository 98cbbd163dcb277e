//! The ring of events and its watches, while entries are applied and while the state is replaced.

use crate::explore::{finds, holds};
use crate::node::{beside, release};
use crate::races;
use crate::raft_types::LogId;
use crate::replica::Replica;
use kunci_core::command::{Command, Entry, RaiseRevision};
use kunci_types::{ResourceScope, Revision};

fn revision(replica: &Replica) -> Revision {
    replica.parts.machine.view(|state| state.table.revision())
}

/// Replaces the state by that of a node which is far ahead.
fn install_a_snapshot(replica: &Replica) {
    let mut table = replica.parts.machine.view(|state| state.table.clone());
    let floor = Revision::new(100).unwrap();
    table.apply(&Entry::new(table.now(), vec![Command::RaiseRevision(RaiseRevision { floor })]));
    replica.parts.machine.replace(table, LogId::new_term_index(1, 100)).unwrap();
}

/// As the server does: the watch begins at the revision that a read has shown.
async fn a_watch_begins_while_events_happen() {
    let replica = Replica::leading(None).await;
    replica.grant(1).await;
    let last = revision(&replica).get() + 2;

    let watcher = beside(&replica, async move |replica| {
        let after = revision(&replica);
        let mut watch = replica.watch(Some(after)).unwrap();
        for expected in after.get() + 1..=last {
            assert_eq!(watch.next().await.unwrap().unwrap().revision.get(), expected);
        }
    });
    replica.propose(release(1)).await.unwrap();
    replica.grant(2).await;

    watcher.await.unwrap();
}

#[test]
fn a_watch_gets_each_later_event_once_and_in_order() {
    holds(a_watch_begins_while_events_happen);
}

#[test]
fn a_lost_wake_up_of_a_watch_is_found() {
    finds(&races::CHANGE_MARKED_LATE, "deadlock", a_watch_begins_while_events_happen);
}

#[test]
fn a_watch_ends_with_the_node_after_the_last_event() {
    holds(async || {
        let replica = Replica::leading(None).await;
        let mut watch = replica.watch(None).unwrap();

        let watcher = beside(&replica, async move |_| (watch.next().await, watch.next().await));
        let token = replica.grant(1).await.token;
        replica.parts.machine.events.close();

        let (first, second) = watcher.await.unwrap();
        assert_eq!((first.unwrap().unwrap().revision.token(), second), (token, None));
    });
}

#[test]
fn a_watch_is_told_when_a_snapshot_has_skipped_its_events() {
    holds(async || {
        let replica = Replica::leading(None).await;
        let mut watch = replica.watch(None).unwrap();

        let watcher = beside(&replica, async move |_| watch.next().await);
        install_a_snapshot(&replica);

        assert_eq!(watcher.await.unwrap().unwrap().unwrap_err().oldest, revision(&replica));
    });
}

#[test]
fn a_watch_that_sleeps_is_woken_by_an_event_of_its_scope_and_by_a_snapshot() {
    holds(async || {
        let replica = Replica::leading(None).await;
        let mut watch = replica.watch(None).unwrap().of_scope(ResourceScope::everything());

        let watcher = beside(&replica, async move |_| (watch.next().await, watch));
        let token = replica.grant(1).await.token;
        let (first, mut watch) = watcher.await.unwrap();
        let watcher = beside(&replica, async move |_| watch.next().await);
        install_a_snapshot(&replica);

        assert_eq!(first.unwrap().unwrap().revision.token(), token);
        assert_eq!(watcher.await.unwrap().unwrap().unwrap_err().oldest, revision(&replica));
    });
}

#[test]
fn a_watch_from_now_on_is_not_refused_while_a_snapshot_is_installed() {
    holds(async || {
        let replica = Replica::leading(None).await;

        let watcher = beside(&replica, async |replica| replica.watch(None).map(drop));
        install_a_snapshot(&replica);

        assert_eq!(watcher.await.unwrap(), Ok(()));
    });
}
