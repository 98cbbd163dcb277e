//! Routing between the cells of a federation: redirects, moves, unreachable cells and unknown outcomes.

#![expect(clippy::disallowed_methods, reason = "a test is the real process, with the real clock")]
#![expect(clippy::unwrap_used, reason = "a test helper fails by panicking")]

use crate::fake::{A, B, C, Fake, FakeCells, NodeCondition, RequestFault};
use kunci_api::wire::native::{Acquire, Op, Request, WaitFor};
use kunci_api::wire::{Proof, Renewed, parse_lease_id};
use kunci_client::unstable::wire::Calls;
use kunci_client::{Certainty, Client, Code, ErrorKind, ResourceName, State, Status};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// A federation, its cells, and a client whose home is the first.
async fn federation() -> (FakeCells, [Fake; 3], Client) {
    let cells = FakeCells::new();
    (cells.clone(), cells.0.clone(), cells.builder().connect([A]).await.unwrap())
}

fn acquires(cell: &Fake) -> Vec<Acquire> {
    let seen = cell.fixture().seen.clone().into_iter();
    seen.filter_map(|seen| if let Request::Acquire(acquire) = seen.request { Some(acquire) } else { None })
        .collect()
}

#[tokio::test(start_paused = true)]
async fn only_the_first_call_is_redirected_and_a_stale_route_costs_one_hop() {
    let (cells, [a, b, c], client) = federation().await;
    for name in ["b/1", "b/2"] {
        client.lock(name).try_acquire().await.unwrap().release().await.unwrap();
    }
    assert_eq!((a.fixture().seen.len(), c.connects()), (1, 0));
    assert_eq!(acquires(&a)[0].request_id, acquires(&b)[0].request_id);

    cells.place("b", A);
    let connects = a.connects();
    for name in ["b/3", "b/4"] {
        client.lock(name).try_acquire().await.unwrap().leave();
    }
    assert_eq!((a.count(Op::Acquire), b.count(Op::Acquire), a.connects()), (3, 3, connects));
}

#[tokio::test(start_paused = true)]
async fn every_call_that_begins_from_a_name_finds_its_cell() {
    let (cells, [_, b, _], client) = federation().await;
    let fresh = || cells.builder().discover(false).build([A]).unwrap();
    let transferred =
        client.lock("b/r").ttl(2 * SECOND).acquire().await.unwrap().transfer("next").await.unwrap();
    let lock = fresh().adopt(transferred).await.unwrap();
    sleep(10 * SECOND).await;
    assert!(matches!(fresh().status("b/r").await.unwrap(), Status::Held { .. }));

    let resource = ResourceName::parse("b/r").unwrap();
    let grant =
        Calls::of(&fresh()).transfer_to(resource.clone(), lock.lease_id(), "last".into()).await.unwrap();
    let proof = Proof::LeaseId(parse_lease_id(&grant.lease_id).unwrap());
    let renewed = Renewed { resource: resource.clone(), proof: proof.clone(), ttl: None };
    Calls::of(&fresh()).renew(renewed).await.unwrap();
    Calls::of(&fresh()).release(resource, proof).await.unwrap();
    assert_eq!(b.holder("b/r"), None);
}

#[tokio::test(start_paused = true)]
async fn redirects_in_a_circle_pause_from_the_third_on_and_end_with_the_retry_timeout() {
    let (_, [a, b, _], client) = federation().await;
    b.believe("b", A);
    let began_at = Instant::now();
    let error = client.lock("b/r").acquire().await.unwrap_err();
    assert_eq!(
        (error.kind(), error.certainty()),
        (&ErrorKind::Unavailable(Code::OtherCluster), Certainty::NotApplied)
    );
    assert!((4 * SECOND..=5 * SECOND).contains(&began_at.elapsed()));
    let seen = [a, b].map(|cell| cell.fixture().seen.clone()).concat();
    assert_eq!(seen.iter().filter(|seen| seen.when == began_at).count(), 3);
    assert!(seen.len() < 25, "{}", seen.len());
    assert_eq!(client.status("b/r").await.unwrap_err().kind(), error.kind());
}

#[tokio::test(start_paused = true)]
async fn a_move_is_waited_for_as_long_as_the_wait_or_the_retry_timeout_and_is_never_not_free() {
    let (_, [a, ..], client) = federation().await;
    a.fixture().is_draining = true;
    for (wait, seconds) in [(None, 5), (Some(SECOND), 5), (Some(20 * SECOND), 20)] {
        let (began_at, before) = (Instant::now(), a.count(Op::Acquire));
        let error = match wait {
            None => client.lock("a/r").try_acquire().await.unwrap_err(),
            Some(wait) => client.lock("a/r").wait(wait).acquire().await.unwrap_err(),
        };
        assert_eq!(
            (error.kind(), error.certainty()),
            (&ErrorKind::Unavailable(Code::NotReady), Certainty::NotApplied)
        );
        assert!(error.to_string().ends_with("it is moving"), "{error}");
        assert_eq!(began_at.elapsed().as_secs(), seconds);
        assert_eq!((a.count(Op::Acquire) - before) as u64, 4 * seconds + 1);
    }
    assert!(timeout(600 * SECOND + SECOND / 10, client.lock("a/r").acquire()).await.is_err());
    client.close().await;
    assert_eq!(a.count(Op::Cancel), 0, "no cell has these requests");
}

#[tokio::test(start_paused = true)]
async fn after_a_move_an_acquire_goes_on_with_its_id_and_the_rest_of_its_wait() {
    let (cells, [a, b, _], client) = federation().await;
    a.fixture().is_draining = true;
    let waiting = tokio::spawn(client.lock("a/r").wait(60 * SECOND).acquire());
    sleep(20 * SECOND - SECOND / 10).await;
    cells.place("a", B);
    let _lock = waiting.await.unwrap().unwrap();
    let Acquire { request_id, wait, .. } = acquires(&b).remove(0);
    assert_eq!((request_id, wait), (acquires(&a).remove(0).request_id, WaitFor::UpToMs(40_000)));
}

#[tokio::test(start_paused = true)]
async fn a_lock_stays_with_its_cell_and_a_redirect_is_no_loss() {
    let (cells, [_, b, c], client) = federation().await;
    let lock = client.lock("b/r").ttl(6 * SECOND).acquire().await.unwrap();
    cells.place("b", C);
    client.status("b/r").await.unwrap();
    sleep(4 * SECOND).await;
    assert_eq!(lock.state(), State::Uncertain);
    b.believe("b", B);
    sleep(10 * SECOND).await;
    assert_eq!(lock.state(), State::Held);

    b.believe("b", C);
    let releasing = tokio::spawn(lock.release());
    sleep(SECOND).await;
    b.believe("b", B);
    releasing.await.unwrap().unwrap();
    assert_eq!((b.holder("b/r"), c.fixture().seen.len()), (None, 1));
}

#[tokio::test(start_paused = true)]
async fn a_silent_cell_delays_no_renewal_of_another() {
    let (_, [a, ..], client) = federation().await;
    // More than may be renewed at once.
    let many = (0..1_100).map(|number| client.lock(format!("a/{number}")).ttl(30 * SECOND).acquire());
    let _locks = futures::future::try_join_all(many).await.unwrap();
    let lock = client.lock("b/r").ttl(SECOND).acquire().await.unwrap();
    a.weather(A, NodeCondition::Mute);
    let mut states = lock.states();
    assert_eq!(states.next().await, Some(State::Held));
    assert!(timeout(16 * SECOND, states.next()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn the_route_to_an_unreachable_cell_is_forgotten() {
    let (cells, [_, b, c], client) = federation().await;
    client.status("b/r").await.unwrap();
    b.kill(B);
    b.weather(B, NodeCondition::Blackhole);
    sleep(SECOND).await;
    let error = client.lock("b/r").acquire().await.unwrap_err();
    assert_eq!((error.kind(), error.certainty()), (&ErrorKind::Unreachable, Certainty::NotApplied));
    // The cell's name is also its address, so the cause is checked without the name.
    let text = error.to_string();
    let cause = text.strip_suffix(&format!("; the resource is in cell {B}"));
    assert!(cause.is_some_and(|cause| cause.contains(B)), "{error}");
    assert_eq!(kunci_client::unstable::unreachable_cell(&error), Some(B), "{error}");

    cells.place("b", C);
    let began_at = Instant::now();
    let _lock = client.lock("b/r").acquire().await.unwrap();
    assert_eq!((c.holder("b/r").as_deref(), began_at.elapsed()), (Some("me"), Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn a_redirect_brings_new_addresses_but_no_other_cluster_is_accepted_there() {
    let (_, [a, b, c], client) = federation().await;
    let name = |address: &str| a.fixture().owners.get_mut("b").unwrap().members = vec![address.to_owned()];
    name(C);
    let error = client.lock("b/r").acquire().await.unwrap_err();
    assert!(error.to_string().contains("it belongs to cluster c:1, not to b:1"), "{error}");
    assert_eq!(c.count(Op::Acquire), 0);
    name(B);
    let _lock = client.lock("b/r").acquire().await.unwrap();
    assert!(b.holder("b/r").is_some());
}

#[tokio::test(start_paused = true)]
async fn an_acquire_outlasts_the_outage_of_its_cell_only_as_long_as_was_chosen() {
    let (cells, [a, b, _], _) = federation().await;
    let client = cells.builder().through_outages(10 * SECOND).connect([A]).await.unwrap();
    b.kill(B);
    let began_at = Instant::now();
    assert_eq!(client.lock("b/r").acquire().await.unwrap_err().kind(), &ErrorKind::Unreachable);
    assert!((9 * SECOND..=10 * SECOND).contains(&began_at.elapsed()) && a.count(Op::Acquire) < 60);

    let waiting = tokio::spawn(client.lock("b/r").acquire());
    sleep(8 * SECOND).await;
    b.weather(B, NodeCondition::Fine);
    assert!(waiting.await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn the_address_of_another_cell_serves_while_home_is_down_and_never_becomes_home() {
    let (cells, [a, b, _], _) = federation().await;
    b.fixture().delay = SECOND / 100;
    let client = cells.builder().through_outages(60 * SECOND).connect([A, B]).await.unwrap();
    let at_home = client.lock("a/r").ttl(30 * SECOND).acquire().await.unwrap();
    sleep(30 * SECOND).await;
    assert_eq!(b.connects(), 1);

    a.kill(A);
    a.weather(A, NodeCondition::Blackhole);
    assert!(timeout(3 * SECOND, client.lock("c/r").acquire()).await.unwrap().is_ok());
    assert!(timeout(SECOND / 10, client.lock("b/r").acquire()).await.unwrap().is_ok());
    sleep(10 * SECOND).await;
    a.weather(A, NodeCondition::Fine);
    sleep(60 * SECOND).await;
    assert_eq!(
        (at_home.state(), b.count(Op::Renew), client.cluster_id().as_deref()),
        (State::Held, 0, Some(A))
    );
}

#[tokio::test(start_paused = true)]
async fn an_outcome_stays_unknown_across_a_redirect_and_the_first_cell_gets_the_cancel() {
    let (_, [a, b, _], client) = federation().await;
    b.weather(B, NodeCondition::Refuses("no_quorum"));
    a.next(Op::Acquire, RequestFault::AnswerSwallowed);
    let trying = tokio::spawn(client.lock("a/r").ttl(600 * SECOND).try_acquire());
    a.until("the grant", |a| a.holder("a/r").is_some()).await;
    a.believe("a", B);
    b.believe("a", B);
    assert_eq!(trying.await.unwrap().unwrap_err().certainty(), Certainty::Unknown);
    a.believe("a", A);
    client.close().await;
    assert_eq!(a.holder("a/r"), None);
}

#[tokio::test(start_paused = true)]
async fn closing_cancels_and_releases_in_every_cell_and_dropping_ends_their_connections() {
    let (_, [a, b, c], client) = federation().await;
    b.taken_by_another("b/r", 600 * SECOND);
    let waiting = tokio::spawn(client.lock("b/r").acquire());
    b.until("it waits", |b| !b.waiters("b/r").is_empty()).await;
    c.next(Op::Release, RequestFault::Refused("no_leader"));
    drop(client.lock("c/r").acquire().await.unwrap());
    client.close().await;
    assert_eq!((a.count(Op::Cancel), b.waiters("b/r").len(), c.holder("c/r")), (0, 0, None));

    drop((waiting.await, client));
    let connects = b.connects();
    b.cut(B);
    sleep(10 * SECOND).await;
    assert_eq!(b.connects(), connects);
}

#[tokio::test(start_paused = true)]
async fn a_late_redirect_counts() {
    let (_, [a, ..], client) = federation().await;
    a.fixture().delay = SECOND * 3 / 2;
    assert!(client.status("b/r").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_root_that_is_restored_again_and_again_gets_no_more_connections() {
    let (_cells, [a, ..], client) = federation().await;
    let mut connects = Vec::new();
    for restore in 0..8 {
        a.fixture().cluster = format!("restored-{restore}");
        a.fixture().owners.clear();
        a.cut_all();
        sleep(10 * SECOND).await;
        client.lock("a/r").try_acquire().await.unwrap().release().await.unwrap();

        let before = a.connects();
        sleep(60 * SECOND).await;
        connects.push(a.connects() - before);
    }
    assert!(connects[7] < connects[0] + 20, "{connects:?}");
}
