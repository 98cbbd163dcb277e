//! The Rust client's `TestServer`, each of its commands against the real `kunci test-server`.

use kunci_client::blocking::BlockingClient;
use kunci_client::testing::{
    AnswerFault, JournalEntry, NextRequests, RequestKind, TestServer, TestServerBuilder,
};
use kunci_client::{Client, Code, Ending, ErrorKind, HeldLock, Loss, Owner, Status};
use kunci_harness::{HANG, eventually as until};
use std::path::Path;
use std::pin::pin;
use std::process::Command;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

const KUNCI: &str = env!("CARGO_BIN_EXE_kunci");
/// Long enough that no lease expires in real time during a test.
const TTL: Duration = Duration::from_secs(900);
const MOMENT: Duration = Duration::from_millis(50);

pub(crate) fn builder() -> TestServerBuilder {
    TestServer::builder().binary(KUNCI)
}

async fn start() -> (TestServer, Client) {
    let server = builder().start().await.unwrap();
    let options = |client: kunci_client::ClientBuilder| client.retry_timeout(HANG).through_outages(HANG);
    let client = server.client_with(options).await.unwrap();
    (server, client)
}

async fn take(client: &Client, resource: &str) -> HeldLock {
    client.lock(resource).ttl(TTL).try_acquire().await.unwrap()
}

/// The holder of `r`, and the time that its lease has left at the server.
async fn lease(client: &Client) -> Option<(String, Duration)> {
    match client.status("r").await.unwrap() {
        Status::Held { holder, remaining, .. } => Some((holder, remaining)),
        Status::Free { .. } => None,
    }
}

async fn acquires(server: &TestServer) -> Vec<JournalEntry> {
    let entries = server.journal().await.unwrap().entries;
    entries.into_iter().filter(|entry| entry.op == RequestKind::Acquire).collect()
}

/// A connection that the server has answered on.
async fn connection(server: &TestServer) -> BufReader<TcpStream> {
    let mut stream = BufReader::new(TcpStream::connect(server.endpoint()).await.unwrap());
    stream.write_all(b"P\n").await.unwrap();
    assert!(timeout(HANG, stream.read_line(&mut String::new())).await.unwrap().unwrap() > 0);
    stream
}

async fn is_closed(mut stream: BufReader<TcpStream>) -> bool {
    timeout(HANG, stream.read_to_end(&mut Vec::new())).await.is_ok()
}

#[tokio::test]
async fn an_advance_past_the_ttl_ends_the_lease_at_its_holder_first() {
    let (server, client) = start().await;
    let lock = take(&client, "r").await;
    server.advance(TTL * 2).await.unwrap();
    assert_eq!(timeout(HANG, lock.lost()).await, Ok(Loss::Deadline));
    assert_eq!(lease(&client).await, None);
}

#[tokio::test]
async fn an_advance_within_the_ttl_is_followed_by_a_renewal() {
    let (server, client) = start().await;
    let lock = take(&client, "r").await;
    for _ in 0..3 {
        server.advance(TTL / 2).await.unwrap();
        until("the lease is renewed", async || lock.remaining() > TTL / 2).await;
    }
    assert!(lease(&client).await.is_some());
}

#[tokio::test]
async fn frozen_clocks_move_by_advances_alone() {
    let (server, client) = start().await;
    let lock = take(&client, "r").await;
    let left = async || [lock.remaining(), lease(&client).await.unwrap().1];
    server.freeze().await.unwrap();
    let expected = left().await.map(|left| left - TTL / 10);
    sleep(MOMENT).await;
    server.advance(TTL / 10).await.unwrap();
    assert_eq!(left().await, expected);
    server.unfreeze().await.unwrap();
    until("both clocks run", async || left().await.iter().zip(&expected).all(|(now, then)| now < then)).await;
}

#[tokio::test]
async fn the_holder_knows_how_its_lock_was_lost_when_lose_returns() {
    let (server, client) = start().await;
    for how in [Ending::Expired, Ending::Forced, Ending::Abandoned] {
        let lock = take(&client, "r").await;
        server.lose_as(&lock, how).await.unwrap();
        assert_eq!(lock.check(), Err(Loss::Ended(how).into()));
    }
}

#[tokio::test]
async fn a_loss_that_cannot_happen_is_an_error_and_ends_no_other_lease() {
    let (server, client) = start().await;
    let lock = take(&client, "r").await;
    server.lose(&lock).await.unwrap();
    server.hold("r").await.unwrap();
    server.lose(&lock).await.unwrap_err();
    server.lose_resource("r", Ending::Released).await.unwrap_err();
    assert!(lease(&client).await.is_some());
    let error = server.lose_resource("free/1", Ending::Forced).await.unwrap_err().to_string();
    assert!(error.contains("`lose`") && error.contains("free/1"), "{error}");
}

#[tokio::test]
async fn a_dropped_answer_is_asked_for_again_and_the_journal_shows_both() {
    let (server, client) = start().await;
    server.drop_answers(NextRequests::of(RequestKind::Acquire)).await.unwrap();
    let lock = take(&client, "r").await;
    let asked = acquires(&server).await;
    assert_eq!((asked[0].fault, asked[1].fault), (Some(AnswerFault::Drop), None));
    assert!(asked[0].request.starts_with("A r 900 try "));
    assert!(asked[0].answer.as_ref().unwrap().contains(&format!(" token={} ", lock.token())));
    assert!(!format!("{asked:?}").contains("lease="));
}

#[tokio::test]
async fn a_delayed_answer_comes_late() {
    let (server, client) = start().await;
    server.delay_answers(NextRequests::of(RequestKind::Acquire), MOMENT * 4).await.unwrap();
    let began_at = Instant::now();
    let _lock = take(&client, "r").await;
    assert!(began_at.elapsed() >= MOMENT * 4);
    assert_eq!(acquires(&server).await[0].fault, Some(AnswerFault::Delay));
}

#[tokio::test]
async fn only_the_chosen_requests_are_refused() {
    let (server, client) = start().await;
    let chosen = NextRequests::of(RequestKind::Acquire).resource("r").count(2);
    server.refuse_answers(chosen, Code::Overloaded).await.unwrap();
    let _locks = (take(&client, "other").await, take(&client, "r").await);
    let mut refused = acquires(&server).await;
    refused.retain(|entry| entry.fault == Some(AnswerFault::Refuse));
    assert_eq!(refused.iter().map(|entry| &entry.resource).collect::<Vec<_>>(), ["r", "r"]);
    assert!(refused[0].answer.as_ref().unwrap().contains("code=overloaded"));
}

#[tokio::test]
async fn links_can_be_silenced_restored_and_cut() {
    let server = builder().start().await.unwrap();
    let mut stream = connection(&server).await;
    server.silence_links().await.unwrap();
    stream.write_all(b"P\n").await.unwrap();
    assert!(timeout(MOMENT * 4, stream.read_u8()).await.is_err());
    server.restore_links().await.unwrap();
    assert_eq!(timeout(HANG, stream.read_u8()).await.unwrap().unwrap(), b'P');
    server.cut_links().await.unwrap();
    assert!(is_closed(stream).await);
}

#[tokio::test]
async fn somebody_else_holds_a_resource_until_it_is_released() {
    let (server, client) = start().await;
    server.hold_as("r", &Owner::parse("rival").unwrap(), TTL).await.unwrap();
    let (holder, left) = lease(&client).await.unwrap();
    assert!(holder == "rival" && left <= TTL, "{holder} for {left:?}");
    server.release("r").await.unwrap();
    assert_eq!(lease(&client).await, None);
}

#[tokio::test]
async fn an_acquire_waits_while_there_is_no_leader() {
    let (server, client) = start().await;
    server.no_leader(HANG * 2).await.unwrap();
    let mut acquiring = pin!(take(&client, "r"));
    assert!(timeout(MOMENT * 4, &mut acquiring).await.is_err());
    server.restore_leader().await.unwrap();
    assert_eq!(acquiring.await.check(), Ok(()));
}

#[tokio::test]
async fn a_reset_ends_leases_and_the_freeze_and_tokens_go_on_growing() {
    let (server, client) = start().await;
    let before = take(&client, "r").await;
    server.freeze().await.unwrap();
    server.reset().await.unwrap();
    assert!(acquires(&server).await.is_empty());
    let after = take(&client, "r").await;
    assert!(after.token() > before.token());
    let left = after.remaining();
    until("the client's clock runs", async || after.remaining() < left).await;
}

#[tokio::test]
async fn a_server_that_requires_access_lets_in_its_own_clients_only() {
    let server = builder().require_access().start().await.unwrap();
    let _lock = take(&server.client().await.unwrap(), "r").await;
    let stranger = Client::builder().build([server.endpoint()]).unwrap();
    assert_eq!(stranger.status("r").await.unwrap_err().code(), Some(Code::Unauthenticated));
    assert!(!format!("{server:?}").contains(server.access_token().unwrap()));
}

#[tokio::test]
async fn the_server_ends_when_it_is_closed_or_dropped() {
    let (server, client) = start().await;
    let stream = connection(&server).await;
    timeout(HANG, server.close()).await.unwrap();
    assert!(is_closed(stream).await);
    assert_eq!(client.lock("r").acquire().await.unwrap_err().kind(), &ErrorKind::Closed);

    let server = builder().start().await.unwrap();
    let stream = connection(&server).await;
    drop(server);
    assert!(is_closed(stream).await);
}

/// Over HTTP, a dropped acquire leaves neither a waiter nor a lease behind, also when the grant comes at the same
/// time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_acquire_over_http_that_is_dropped_leaves_nothing_behind() {
    let server = builder().start().await.unwrap();
    // Nothing ends by time alone, so only the client can clean up.
    server.freeze().await.unwrap();
    let client = Client::connect([format!("http://{}", server.endpoint())]).await.unwrap();
    let acquire = || client.lock("r").ttl(TTL).acquire();
    let status = async || client.status("r").await.unwrap();
    for after_ms in 1..40 {
        let held = timeout(HANG, acquire()).await.unwrap().unwrap();
        let releasing = async {
            sleep(Duration::from_millis(20)).await;
            held.release().await.unwrap();
        };
        drop(tokio::join!(releasing, timeout(Duration::from_millis(after_ms), acquire())));
        until("nobody holds or waits", async || {
            matches!(status().await, Status::Free { queue_length: 0, .. })
        })
        .await;
    }

    let _held = timeout(HANG, acquire()).await.unwrap().unwrap();
    let waiting = tokio::spawn(acquire());
    until("it waits", async || matches!(status().await, Status::Held { queue_length: 1, .. })).await;
    waiting.abort();
    until("it has left the queue", async || matches!(status().await, Status::Held { queue_length: 0, .. }))
        .await;
}

#[tokio::test]
async fn a_thread_can_campaign_at_the_servers_endpoint() {
    let server = builder().start().await.unwrap();
    let endpoint = server.endpoint().to_owned();
    let candidate = std::thread::spawn(|| {
        let client = BlockingClient::connect([endpoint]).unwrap();
        let election = client.election("r");
        let lock = client.campaign(&election).unwrap();
        assert_eq!(client.leader(&election).unwrap().unwrap().token, lock.token());
    });
    candidate.join().unwrap();
}

#[tokio::test]
async fn a_program_that_is_missing_or_no_test_server_is_named_in_the_error() {
    for (binary, why) in [("/no/kunci", "KUNCI_BIN"), ("true", "ended"), ("echo", "first line")] {
        let error = TestServer::builder().binary(binary).start().await.unwrap_err().to_string();
        assert!(error.contains(binary) && error.contains(why), "{error}");
    }
}

/// Tests share their environment, so this one runs itself in a process of its own for each case.
#[tokio::test]
async fn the_program_is_found_by_its_variable_and_then_on_the_path() {
    const IS_CHILD: &str = "FIXTURE_TEST_CHILD";
    if std::env::var_os(IS_CHILD).is_some() {
        return TestServer::start().await.unwrap().close().await;
    }
    let directory = Path::new(KUNCI).parent().unwrap().to_str().unwrap();
    for (named, path, is_found) in
        [(KUNCI, "/no", true), ("", directory, true), ("/no/kunci", directory, false)]
    {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.arg("the_program_is_found_by_its_variable_and_then_on_the_path");
        let output = child.envs([(IS_CHILD, "1"), ("KUNCI_BIN", named), ("PATH", path)]).output().unwrap();
        assert_eq!(output.status.success(), is_found, "{named} and {path}: {output:?}");
    }
}
