//! Moves money between two accounts, each of which is a file, under the locks of both.
//!
//! `cargo run -p kunci-client --example several-locks -- DIRECTORY FROM TO AMOUNT`, with the cluster's addresses in
//! `KUNCI_ENDPOINTS`. Run `bash examples/several-locks.sh` to see twelve of them make circular transfers without a deadlock.
#![expect(clippy::disallowed_methods, reason = "only the client library must avoid tokio's clock")]
#![expect(clippy::print_stdout, reason = "an example prints what it does")]

use kunci_client::Client;
use std::error::Error;
use std::fs;
use std::path::Path;
use std::time::Duration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, from, to, amount] = &arguments[..] else {
        return Err("expected a directory, two accounts and an amount, such as `. alice bob 10`".into());
    };
    let amount: i64 = amount.parse()?;
    if from == to {
        return Err("an account can't pay itself".into());
    }
    let endpoints = std::env::var("KUNCI_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let client = Client::connect(endpoints.split(',')).await?;

    // One request asks for both locks, and gets both or neither. So two transfers in opposite directions can't deadlock, in
    // whichever order they name the accounts.
    let accounts = [from, to].map(|account| format!("accounts/{account}"));
    let ten_seconds = Duration::from_secs(10);
    let locks = client.locks(accounts).ttl(ten_seconds).wait(ten_seconds).acquire().await?;

    let directory = Path::new(directory);
    let (rich, poor) = (balance(directory, from)?, balance(directory, to)?);
    // Time for somebody else to read the same balances, if locks didn't keep them out.
    tokio::time::sleep(Duration::from_millis(20)).await;
    // Nothing is awaited between this check and the writes. To be certain, the account itself would have to compare the token.
    locks.check()?;
    fs::write(directory.join(from), (rich - amount).to_string())?;
    fs::write(directory.join(to), (poor + amount).to_string())?;

    println!("{from} paid {amount} to {to} under token {}", locks.token());
    locks.release().await?;
    client.close().await;
    Ok(())
}

fn balance(directory: &Path, account: &str) -> Result<i64, Box<dyn Error>> {
    Ok(fs::read_to_string(directory.join(account))?.trim().parse()?)
}
