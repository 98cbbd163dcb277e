//! The races of a call in a queue.

use super::*;
use crate::etcd::wire::{CampaignResponse, QueueRequest};
use kunci_core::key::{Compared, KeyOperation};
use tonic::Status;

fn campaign(scene: &Scene) -> JoinHandle<Result<CampaignResponse, Status>> {
    let request = QueueRequest { name: b"q".into(), lease: 2, value: vec![] };
    kunci_process::spawn(scene.client.call("Election/Campaign", request))
}

/// Lets session 2 join at revision 5 behind session 1, and read the queue once. Returns its watches of the two keys.
async fn queued(scene: &mut Scene) -> (Watched, Watched) {
    let (holder, own) = (key(1, 4, 4), key(2, 5, 5));
    scene.transacts(5, Some(&[&[], &[&own], &[&holder]])).await;
    scene.transacts(6, Some(&[&[&own], &[&holder]])).await;
    let watches = (scene.watch().await, scene.watch().await);
    assert_eq!((&watches.0.0, watches.0.1), (&KeySelection::One(holder.name), Some(revision(6))));
    watches
}

async fn leaves(scene: &mut Scene, unless_changed_since: u64) {
    let leave = scene.transacts(9, Some(&[&[]])).await;
    assert_eq!(leave.compares[0].with, Compared::Changed(unless_changed_since));
    assert_eq!(leave.then, [KeyOperation::Delete(KeySelection::One(key(2, 5, 5).name))]);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_goes_away_during_its_put_leaves_no_key() {
    let mut scene = Scene::new().await;
    let call = campaign(&scene);
    let (_, answer) = scene.request().await;
    call.abort();
    kunci_process::sleep(Duration::from_secs(1)).await;
    let own = key(2, 5, 5);
    answer.send(Ok(transacted(5, Some(&[&[], &[&own], &[&own]])))).unwrap();
    leaves(&mut scene, 5).await;
}

#[tokio::test(start_paused = true)]
async fn a_repeated_call_that_goes_away_leaves_the_turn_to_the_first() {
    let mut scene = Scene::new().await;
    let call = campaign(&scene);
    let (_, answer) = scene.request().await;
    call.abort();
    kunci_process::sleep(Duration::from_secs(1)).await;
    let own = key(2, 5, 7);
    answer.send(Ok(transacted(7, Some(&[&[&key(2, 5, 5)], &[&own], &[&own]])))).unwrap();
    scene.asks_no_more().await;
}

#[tokio::test(start_paused = true)]
async fn a_key_that_another_call_put_last_is_put_again_before_the_grant() {
    let mut scene = Scene::new().await;
    let call = campaign(&scene);
    let ((_, _, holder), _own) = queued(&mut scene).await;
    holder.unbounded_send(deleted(&key(1, 4, 4), 8)).unwrap();
    scene.transacts(8, Some(&[&[&key(2, 5, 7)], &[]])).await;
    let claim = scene.transacts(9, Some(&[&[]])).await;
    assert!(
        matches!(claim.then[..], [KeyOperation::Put(_)]) && claim.compares[0].with == Compared::Created(5)
    );
    assert_eq!(call.await.unwrap().unwrap().leader.unwrap().rev, 5);
}

#[tokio::test(start_paused = true)]
async fn a_waiter_whose_key_ended_with_the_one_before_it_is_not_granted() {
    let mut scene = Scene::new().await;
    let call = campaign(&scene);
    let ((_, _, holder), _own) = queued(&mut scene).await;
    holder.unbounded_send(deleted(&key(1, 4, 4), 7)).unwrap();
    assert_eq!(scene.transacts(8, None).await.compares[0].with, Compared::Created(5));
    assert_eq!(call.await.unwrap().unwrap_err().message(), "election: not leader");
}

#[tokio::test(start_paused = true)]
async fn a_waiter_keeps_its_place_through_lost_events_and_a_time_without_leader() {
    let mut scene = Scene::new().await;
    let call = campaign(&scene);
    let ((_, _, holder), _own) = queued(&mut scene).await;
    holder.unbounded_send(Err(problem(Code::Compacted))).unwrap();
    for _ in 0..200 {
        scene.request().await.1.send(Err(problem(Code::NoLeader))).unwrap();
    }
    scene.transacts(8, Some(&[&[&key(2, 5, 5)], &[]])).await;
    assert_eq!(call.await.unwrap().unwrap().leader.unwrap().rev, 5);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_tells_its_waiters_and_takes_their_keys_out_first() {
    let mut scene = Scene::new().await;
    let call = campaign(&scene);
    let _watches = queued(&mut scene).await;
    scene.stop.cancel();
    assert_eq!(call.await.unwrap().unwrap_err().message(), "etcdserver: server stopped");
    kunci_process::sleep(Duration::from_secs(1)).await;
    assert!(!scene.connection.is_finished());
    leaves(&mut scene, 5).await;
    soon(scene.connection).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_put_that_may_have_happened_is_not_reported_as_no_leader() {
    let mut scene = Scene::new().await;
    let call = campaign(&scene);
    scene.request().await.1.send(Err(problem(Code::OutcomeUnknown))).unwrap();
    drop(scene.asked);
    assert_eq!(soon(call).await.unwrap().unwrap_err().message(), "etcdserver: request timed out");
}
