//! Overload: more requests than the cluster can commit.

use super::asking::{Ask, acquire, client, keep};
use super::callers::{ask_quietly, make_caller};
use super::scene::Scene;
use crate::clock::HANGS_AFTER;
use crate::run::Run;
use crate::testbed::{DiskFault, Testbed};
use kunci_harness::assert_latency;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, timeout};
use tokio_util::sync::CancellationToken;

/// The flood's connections, and the requests that each sends at once. Together they exceed the queue of proposals.
const CONNECTIONS: usize = 80;
const REQUESTS: usize = 2_000;
/// Each connection asks again until this time is over: a fast machine would end the flood before the quiet caller has felt it.
const FLOODS_FOR: Duration = Duration::from_secs(3);
/// A node without optimisation reads lines more slowly than it commits them, and would never fill the usual queue.
const QUEUED_MAX: &str = "512";
/// The delay added to each follower's syncs. The cluster commits at most four entries in that time.
const SYNC: Duration = Duration::from_millis(150);
/// Holders, the TTL of their leases, and how often they renew them.
const HOLDERS: u64 = 20;
const TTL_MS: u64 = 10_000;
const RENEW_EVERY: Duration = Duration::from_millis(1_500);
const RENEWALS: u32 = 8;
/// How long a refusal may take. Refusing is cheap for the node, but the machine is busy with the flood.
const REFUSED_WITHIN: Duration = Duration::from_secs(2);

/// The longest acquire of the quiet caller, which sends one request at a time. The flood must not queue ahead of it.
const QUIET_WITHIN: Duration = Duration::from_secs(2);
/// The flood also lasts until the quiet caller has had so many grants.
const QUIET_GRANTS_MIN: usize = 6;

/// Requests that exceed the bound of the queue are refused at once, with a time after which to retry, over both protocols. No
/// request is lost, no holder loses its lease, and other callers aren't slowed down.
#[test]
fn a_flood_is_refused_and_takes_nobodys_lease() {
    let run = Run::begin("a_flood_is_refused_and_takes_nobodys_lease");
    let mut testbed = Testbed::prepare(&run, 3);
    for number in 1..=3 {
        testbed.give_disk(number, 512);
        testbed.node(number).set(&["--queued-commands-max", QUEUED_MAX]);
        testbed.node(number).start();
    }
    testbed.form(3);
    let mut scene = Scene::of(run, testbed);
    let (leader, watch) = (scene.testbed.leader(), scene.watch_elections());
    let holders: Vec<_> = (0..HOLDERS)
        .map(|number| {
            let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
            scene.testbed.begin_inside(move || async move {
                let mut caller = client(number, &addresses, &history);
                let resource = format!("held/{number}");
                let ask = Ask { resource: &resource, owner: "holder", ttl_ms: TTL_MS, wait_ms: 0 };
                let mine = acquire(&mut caller, ask).await;
                keep(&mut caller, &mine, RENEW_EVERY, RENEWALS).await;
            })
        })
        .collect();
    let slow = scene.testbed.others(leader);
    let slow: Vec<_> =
        slow.iter().map(|node| scene.testbed.node(*node).spoil_disk(DiskFault::Slow(SYNC))).collect();
    let address = scene.testbed.node(leader).address();
    let seen = scene.testbed.inside(move || flood(address));
    drop(slow);
    holders.into_iter().for_each(|holder| holder.join().unwrap());
    println!("{seen:?}");

    let count = |kind| seen.answers.get(kind).copied().unwrap_or_default();
    let refused = count("E code=overloaded applied=no retry_ms=1000");
    // `H` is a grant. `T` is a request that the node cancelled after two seconds, which is a final outcome too.
    let decided = count("H") + count("T");
    assert!(refused > 0 && decided > 0, "{seen:?}");
    assert_eq!(refused + decided, seen.asked, "{seen:?}");
    let (took, head) = seen.over_http.as_ref().unwrap_or_else(|| panic!("HTTP refuses nothing: {seen:?}"));
    assert!(head.contains("\r\nretry-after: 1\r\n"), "{head}");
    assert_latency!(*took, REFUSED_WITHIN);
    assert_latency!(*seen.quiet.iter().max().unwrap(), QUIET_WITHIN);
    scene.expect_elections_at_most(0, &watch);
    scene.close();
}

/// The responses that the flood got.
#[derive(Debug, Default)]
struct FloodAnswers {
    /// How many non-waiting acquires were sent.
    asked: usize,
    /// Counts by kind of response; errors are separated by their code and fields.
    answers: BTreeMap<String, usize>,
    /// The first error over HTTP: its latency and its headers.
    over_http: Option<(Duration, String)>,
    /// How long the acquires of another caller took meanwhile.
    quiet: Vec<Duration>,
}

async fn flood(address: SocketAddr) -> FloodAnswers {
    let holder = ask_natively(address, "A flood/one 60 try\n").await;
    assert_eq!(holder.keys().collect::<Vec<_>>(), ["A"], "{holder:?}");
    let mut asks = String::new();
    (0..REQUESTS).for_each(|number| writeln!(asks, "A flood/one 60 try #{number}").unwrap());
    // Do this before the flood: these calls are anonymous too, so they would share its queue and its errors.
    let quiet = make_caller(address, "quiet", "{}").await;
    let (mut flood, began) = (JoinSet::new(), Instant::now());
    let ask = || {
        let asks = asks.clone();
        async move { ask_natively(address, &asks).await }
    };
    (0..CONNECTIONS).for_each(|_| drop(flood.spawn(ask())));
    let ended = CancellationToken::new();
    let served = Arc::new(AtomicUsize::new(0));
    let quiet = tokio::spawn(ask_quietly(address, quiet, {
        let (served, ended) = (Arc::clone(&served), ended.clone());
        move |grants| {
            served.store(grants, Ordering::Relaxed);
            ended.is_cancelled()
        }
    }));
    let mut over_http = JoinSet::new();
    over_http.spawn(refused_over_http(address));
    let mut seen = FloodAnswers::default();
    while let Some(answers) = flood.join_next().await {
        seen.asked += REQUESTS;
        let is_served = served.load(Ordering::Relaxed) >= QUIET_GRANTS_MIN;
        assert!(is_served || began.elapsed() < 2 * HANGS_AFTER, "the flood starves the quiet caller");
        if began.elapsed() < FLOODS_FOR || !is_served {
            flood.spawn(ask());
        }
        answers
            .unwrap()
            .into_iter()
            .for_each(|(kind, count)| *seen.answers.entry(kind).or_default() += count);
    }
    ended.cancel();
    seen.quiet = quiet.await.unwrap();
    seen.over_http = over_http.try_join_next().map(Result::unwrap);
    seen
}

/// Sends all lines at once, and counts the responses by kind.
async fn ask_natively(address: SocketAddr, lines: &str) -> BTreeMap<String, usize> {
    let (read, mut write) = TcpStream::connect(address).await.unwrap().into_split();
    let asks = lines.to_owned();
    let asking = tokio::spawn(async move {
        write.write_all(asks.as_bytes()).await.unwrap();
        write
    });
    let mut answers = BTreeMap::new();
    let mut read = BufReader::new(read).lines();
    for _ in 0..lines.lines().count() {
        let line = timeout(Duration::from_secs(60), read.next_line()).await.expect("an answer in a minute");
        *answers.entry(kind_of(&line.unwrap().expect("the node closes"))).or_default() += 1;
    }
    drop(asking.await.unwrap());
    answers
}

/// The result, and for an error also its code, whether the request was applied, and when to retry.
fn kind_of(answer: &str) -> String {
    let kept_fields = ["code=", "applied=", "retry_ms="];
    let mut words = answer.split(' ');
    let result = words.next().unwrap_or_default().to_owned();
    words
        .filter(|word| kept_fields.iter().any(|name| word.starts_with(name)))
        .fold(result, |kind, word| kind + " " + word)
}

/// Sends non-waiting acquires over HTTP at a fixed interval, without awaiting responses, until one is refused as overloaded.
async fn refused_over_http(address: SocketAddr) -> (Duration, String) {
    let mut tries = JoinSet::new();
    let mut next = interval(Duration::from_millis(50));
    loop {
        tokio::select! {
            _ = next.tick() => drop(tries.spawn(try_over_http(address))),
            Some(answered) = tries.join_next() => {
                let (took, answer) = answered.unwrap();
                if answer.starts_with("HTTP/1.1 503 ") && answer.contains("overloaded") {
                    return (took, answer);
                }
            }
        }
    }
}

async fn try_over_http(address: SocketAddr) -> (Duration, String) {
    let began = Instant::now();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let body = r#"{"clientId":"flood","leaseDurationMs":60000,"waitTimeoutMs":0}"#;
    let ask = format!(
        "POST /locks/flood%2Fone/acquire HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n\
         content-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(ask.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    (began.elapsed(), answer)
}
