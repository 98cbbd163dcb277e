//! The examples of the Rust client's README: they stand here word for word, and run against real nodes.

use kunci_client::testing::{self, TestServerError};
use kunci_client::{Client, Ending, HeldLock, Loss, Retry};
use kunci_harness::Cluster;
use std::error::Error;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

#[test]
fn every_example_of_the_readme_is_in_this_file() {
    // sdk/rust/check.sh runs the first example, which is a whole program.
    let blocks = include_str!("../../../client/README.md").split("```rust\n").skip(2);
    let examples: Vec<_> = blocks.map(|block| block.split_once("```").unwrap().0).collect();
    assert_eq!(examples.len(), 8);
    for example in examples {
        assert!(include_str!("client_readme.rs").contains(example), "no test runs this:\n{example}");
    }
}

async fn report(client: &Client) -> Result<(), kunci_client::Error> {
    let job = client.lock("jobs/report").cron("0 5 * * *").tz("Europe/Berlin");
    let send = async |lock: &HeldLock| {
        write_order(lock.token().get()).await;
        Ok(())
    };
    job.run(send).await.map(drop)
}

async fn observe(client: &Client) -> Result<(), kunci_client::Error> {
    let mut events = client.watch("deploys/").await?;
    let lock = client.lock("deploys/shop").metadata("version 7").acquire().await?;
    assert_eq!(events.next().await?.kind, "granted");
    assert_eq!(client.list("deploys/").await?[0].resource, "deploys/shop");
    assert_eq!(client.metadata("deploys/shop").await?.as_deref(), Some("version 7"));
    lock.release().await
}

async fn kinds(client: &Client, successor: &Client) -> Result<(), kunci_client::Error> {
    client.lock("catalog").shared().acquire().await?.release().await?;
    client.lock("gpus").permits(2, 10).acquire().await?.release().await?;

    let both = client.locks(["accounts/7", "accounts/3"]).acquire().await?;
    let transferred = both.transfer("worker-8").await?; // serde carries it to another process
    let both = successor.adopt(transferred).await?;
    both.release_and_stay_closed(Duration::from_secs(600)).await
}

async fn worker(lock: &HeldLock) -> Loss {
    let work = async {
        loop {
            if lock.check().is_ok() {
                write_order(lock.token().get()).await;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        loss = lock.lost() => loss,
        never = work => never,
    }
}

async fn if_free(client: &Client) -> Result<Option<HeldLock>, kunci_client::Error> {
    loop {
        match client.lock("orders/42").try_acquire().await {
            Ok(lock) => return Ok(Some(lock)),
            Err(error) if error.is_not_free() => return Ok(None),
            Err(error) => match error.retry() {
                Retry::After(pause) => sleep(pause).await,
                _ => return Err(error),
            },
        }
    }
}

async fn connect(address: &str, secrets: &Path) -> Result<Client, kunci_client::Error> {
    let options = Client::builder().ca(secrets.join("ca.pem")).access_token_file(secrets.join("my.token"));
    options.connect([address]).await
}

async fn lead(client: &Client) -> Result<(), kunci_client::Error> {
    let election = client.election("election/scheduler").ttl(Duration::from_secs(15));
    election.run(async |lock| write_order(lock.token().get()).await).await
}

#[tokio::test]
async fn my_worker_stops_when_it_loses_its_lock() -> Result<(), Box<dyn Error>> {
    let server = TestServer::start().await?; // kunci_client::testing::TestServer
    let client = server.client().await?;
    let lock = client.lock("orders/42").acquire().await?;
    let (stopped_by, lost) = tokio::join!(worker(&lock), server.lose(&lock));
    lost?;
    assert_eq!(stopped_by, Loss::Ended(Ending::Expired));
    Ok(())
}

#[tokio::test]
async fn the_examples_take_their_locks_and_give_them_back() {
    let server = TestServer::start().await.unwrap();
    let client = server.client().await.unwrap();
    observe(&client).await.unwrap();
    kinds(&client, &server.client().await.unwrap()).await.unwrap();
    report(&client).await.unwrap();
    assert!(client.lock("jobs/report").try_acquire().await.unwrap_err().is_done());
    lead(&client).await.unwrap();
    assert_eq!(client.election("election/scheduler").leader().await.unwrap(), None);
    let lock = if_free(&client).await.unwrap();
    assert!(lock.is_some());
    assert!(if_free(&client).await.unwrap().is_none());
}

#[tokio::test]
async fn the_example_with_tls_and_an_access_token_is_let_in() {
    let mut cluster = Cluster::of(1).flags("--tls-cert node-1.pem --tls-key node-1.key").stopped();
    cluster.done("cert ca --dir .");
    cluster.done("cert node 1 --host 127.0.0.1 --dir .");
    cluster.start_all();
    cluster.done("cluster form --ca ca.pem --admin-token-file my.token --retry-timeout 2m");

    let client = connect(&cluster.endpoints(), cluster.directory()).await.unwrap();

    assert!(if_free(&client).await.unwrap().is_some());
}

/// Stands for the reader's own work.
async fn write_order(_token: u64) {}

/// Starts the program of this build, which is neither in `KUNCI_BIN` nor on the `PATH`.
struct TestServer;

impl TestServer {
    async fn start() -> Result<testing::TestServer, TestServerError> {
        crate::cluster::client_fixture::builder().start().await
    }
}
