//! A thousand clients of `kunci-client` on three nodes, of which one after another is killed and started again.
//!
//! It runs for a minute. It checks only what is visible from
//! outside a client: the library's results, the bytes on the wire, and what the nodes and the kernel report.

mod beliefs;
mod member;
mod renewals;
mod tally;

use super::scene::Scene;
use crate::clock::{now_us, pause, since, wait_for};
use crate::run::Run;
use crate::testbed::Testbed;
use crate::vitals::Vitals;
use beliefs::Beliefs;
use kunci_client::Client;
use kunci_harness::assert_latency;
use kunci_oracle::Random;
use member::{Shared, live};
use renewals::Renewals;
use rustix::process::{Resource, getrlimit, setrlimit};
use serde_json::json;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

/// How long it goes on.
const SECONDS: u64 = 60;
const CLIENTS: u64 = 1_000;
/// The number of client groups. Each group has its own thread and runtime.
const CROWDS: u64 = 4;
/// The limit on open files: one connection from each client to each node, and some to spare.
const FILES: u64 = 8_192;
/// If nobody gets a lock for this long, the cluster is down. Failover time is measured elsewhere, since here the nodes share two
/// cores with a thousand clients.
const GAP_MAX: Duration = Duration::from_secs(20);
/// If a thousand clients get their locks further apart than this, the deaths of nodes don't explain it.
const MEAN_GAP_MAX: Duration = Duration::from_millis(200);
/// The memory limit in MiB. A few hundred leases and a thousand connections need less.
const MEMORY_MAX_MIB: u64 = 512;

/// However often nodes die, no two clients believe at once that they hold the same lock (guarantee S1), tokens grow (S2), and
/// renewals keep their schedule. At the end no waiter, lease, task, connection or file is left.
#[test]
fn a_thousand_clients_outlive_every_node_and_leave_nothing_behind() {
    more_files();
    let mut scene = Scene::quiet("a_thousand_clients_outlive_every_node_and_leave_nothing_behind", 3);
    let own_before = Vitals::own();
    let nodes_before = vitals(&mut scene.testbed);
    let long = Duration::from_secs(SECONDS);
    let shared = Shared {
        endpoints: scene.testbed.endpoints(),
        seed: scene.run.seed(),
        ends_us: now_us() + u64::try_from(long.as_micros()).unwrap(),
        beliefs: Arc::default(),
        renewals: Renewals::default(),
        tally: Arc::default(),
    };
    let crowds: Vec<_> = (0..CROWDS).map(|crowd| gather(&scene.testbed, crowd, &shared)).collect();
    let seen = watch_nodes_die(&mut scene, &shared);
    crowds.into_iter().for_each(|crowd| {
        crowd.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });

    let nodes_after = nothing_is_left(&mut scene.testbed, &shared);
    let own_after = Vitals::own();
    let (numbers, count) = (shared.tally.numbers(), shared.renewals.count());
    println!("\n{numbers}{count}");
    println!("{:>9}  deaths of a node", seen.deaths);
    println!("{:>9}  locks held at one time, at most", seen.held_max);
    println!("{:>9}  ms without a grant, at most", numbers.longest_gap.as_millis());
    println!("clients  {own_before}\n   most  {}\n  after  {own_after}", seen.own_max);
    for (number, (before, after)) in (1..).zip(nodes_before.iter().zip(&nodes_after)) {
        println!(" node {number}  {before}\n  after  {after}");
    }
    println!("   most  {}", seen.nodes_max);

    let violations = shared.beliefs.violations();
    assert!(violations.is_empty(), "{}: {:#?}", violations.len(), &violations[..violations.len().min(20)]);
    assert!(seen.deaths >= 3, "each node was to die once: {}", seen.deaths);
    let had = numbers.of("locks had");
    assert!(had > 0, "nobody got a lock");
    assert_latency!(long / u32::try_from(had).unwrap(), MEAN_GAP_MAX, "the mean time between two grants");
    assert!(numbers.longest_gap < GAP_MAX, "nobody got a lock for {:?}", numbers.longest_gap);
    count.expect_no_storm(had, seen.held_max);
    assert!(own_after.files <= own_before.files + 8, "clients: {own_before} before, {own_after} after");
    for (before, after) in nodes_before.iter().zip(&nodes_after) {
        assert!(after.files <= before.files + 64, "a node: {before} before, {after} after");
    }
    assert!(seen.own_max.memory_mib <= MEMORY_MAX_MIB, "clients: {}", seen.own_max);
    assert!(seen.nodes_max.memory_mib <= MEMORY_MAX_MIB, "a node: {}", seen.nodes_max);
    scene.close();
}

/// Tests the check itself: two unrelated clusters grant the same lock, and the check finds both holders.
#[test]
fn two_who_believe_in_one_lock_are_found() {
    let run = Run::begin("two_who_believe_in_one_lock_are_found");
    let mut testbed = Testbed::prepare(&run, 2);
    for number in 1..=2 {
        testbed.node(number).start();
        testbed.answers(number);
        let (status, _) = testbed.ask(number, "POST", "/cluster/init", Some(json!({}))).unwrap();
        assert_eq!(status, 200);
        testbed.wait_ready(number);
    }
    let endpoints = testbed.endpoints();
    let violations = testbed.inside(move || async move {
        let beliefs = Beliefs::default();
        let mut held = Vec::new();
        for endpoint in endpoints {
            let client = Client::connect([endpoint]).await.unwrap();
            let lock = client.lock("soak/r").try_acquire().await.unwrap();
            held.push(beliefs.begin(lock).unwrap());
        }
        beliefs.violations()
    });
    assert!(violations.iter().any(|what| what.contains("both believed in")), "{violations:?}");
    assert!(violations.iter().any(|what| what.contains("comes after token")), "{violations:?}");
}

/// The measurements taken while nodes were being killed.
#[derive(Debug, Default)]
struct SoakReadings {
    deaths: u64,
    held_max: usize,
    own_max: Vitals,
    nodes_max: Vitals,
}

/// Starts one group of clients on its own thread and runtime. None of their tasks may be left when they have finished.
fn gather(testbed: &Testbed, crowd: u64, shared: &Shared) -> JoinHandle<()> {
    let shared = shared.clone();
    testbed.begin_inside(move || async move {
        let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
        let before = tasks();
        let numbers = (crowd..CLIENTS).step_by(usize::try_from(CROWDS).unwrap());
        let members: Vec<_> = numbers.map(|number| tokio::spawn(live(shared.clone(), number))).collect();
        for member in members {
            member.await.unwrap();
        }
        // The last handle to each client is dropped, but its tasks take a moment to notice.
        for _ in 0..150 {
            if tasks() == before {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        shared
            .beliefs
            .report(format!("{} tasks of crowd {crowd} are left, {before} were there before", tasks()));
    })
}

/// Kills one node after another and starts it again, until the time is over.
fn watch_nodes_die(scene: &mut Scene, shared: &Shared) -> SoakReadings {
    let mut random = Random::new(scene.run.seed(), 1_000_000);
    let mut seen = SoakReadings::default();
    let begun_us = now_us();
    let mut say_at = Duration::from_secs(10);
    let mut look = |seen: &mut SoakReadings, testbed: &mut Testbed| {
        seen.held_max = seen.held_max.max(shared.beliefs.count());
        seen.own_max = seen.own_max.max(Vitals::own());
        for vitals in vitals(testbed) {
            seen.nodes_max = seen.nodes_max.max(vitals);
        }
        if since(begun_us) >= say_at {
            say_at = since(begun_us) + Duration::from_secs(10);
            say(since(begun_us), seen, shared, testbed);
        }
    };
    let mut wait = |ms: u64, seen: &mut SoakReadings, testbed: &mut Testbed| {
        let until_us = (now_us() + ms * 1_000).min(shared.ends_us);
        while now_us() < until_us {
            pause(200);
            look(seen, testbed);
        }
    };
    for number in (1..=3).cycle() {
        wait(random.between(2_500, 5_000), &mut seen, &mut scene.testbed);
        if now_us() >= shared.ends_us {
            break;
        }
        scene.testbed.node(number).must_not_have_ended();
        scene.testbed.node(number).kill();
        seen.deaths += 1;
        wait(random.between(300, 3_000), &mut seen, &mut scene.testbed);
        come_back(&mut scene.testbed, number);
    }
    seen
}

/// Starts a node again, and waits until it serves. How long that takes is measured elsewhere: here it has a thousand
/// clients to share two cores with.
fn come_back(testbed: &mut Testbed, number: usize) {
    testbed.node(number).start();
    let is_ready = || testbed.ask(number, "GET", "/readyz", None).filter(|(status, _)| *status == 200);
    let ready = wait_for(Duration::from_secs(60), is_ready);
    assert!(ready.is_some(), "node {number} isn't ready:\n{}", testbed.node(number).words());
}

fn say(after: Duration, seen: &SoakReadings, shared: &Shared, testbed: &mut Testbed) {
    let (numbers, count) = (shared.tally.numbers(), shared.renewals.count());
    println!(
        "{:>5} s: {} locks had, {} held now, {} renewals where {:.0} were due, {} waits given up, {} deaths, {} violations\n\
         clients  {}",
        after.as_secs(),
        numbers.of("locks had"),
        shared.beliefs.count(),
        count.sent,
        count.due,
        numbers.of("waits given up"),
        seen.deaths,
        shared.beliefs.violations().len(),
        Vitals::own(),
    );
    vitals(testbed).iter().for_each(|node| println!("   node  {node}"));
}

fn vitals(testbed: &mut Testbed) -> Vec<Vitals> {
    let numbers = 1..=testbed.count();
    numbers.filter_map(|number| Vitals::of(testbed.node(number).process_id()?)).collect()
}

/// The clients are gone: no lease and no waiter may outlive their TTL and grace.
fn nothing_is_left(testbed: &mut Testbed, shared: &Shared) -> Vec<Vitals> {
    let leader = testbed.leader();
    let listed = || testbed.ask(leader, "GET", "/locks?limit=10", None);
    let nothing = || {
        let (_, listed) = listed()?;
        listed["locks"].as_array().is_some_and(Vec::is_empty).then_some(())
    };
    if wait_for(Duration::from_secs(30), nothing).is_none() {
        shared.beliefs.report(format!("leases or waiters are left: {:?}", listed()));
    }
    vitals(testbed)
}

/// Raises the limit on open files to what a thousand clients need, for the nodes too, which inherit it.
fn more_files() {
    let mut limit = getrlimit(Resource::Nofile);
    assert!(
        limit.maximum.is_none_or(|most| most >= FILES),
        "{limit:?}: at least {FILES} open files are needed"
    );
    if limit.current.is_some_and(|current| current < FILES) {
        limit.current = Some(FILES);
        setrlimit(Resource::Nofile, limit).unwrap();
    }
}
