//! Holds locks through the Rust library. `../loads.py` describes its orders, of which it needs only `hold`: the library's cycles are
//! those of `kunci bench`.
#![expect(clippy::print_stdout, reason = "a driver responds on its standard output")]

use kunci_client::blocking::BlockingClient;
use std::error::Error;
use std::time::Duration;

const HELD_TTL: Duration = Duration::from_secs(10);

fn main() -> Result<(), Box<dyn Error>> {
    let (client, mut held) = (BlockingClient::from_env()?, Vec::new());
    for order in std::io::stdin().lines() {
        let order = order?;
        let Some(count) = order.strip_prefix("hold kunci ") else {
            return Err(format!("found the order `{order}`, expected `hold kunci COUNT`").into());
        };
        for number in 0..count.parse::<u32>()? {
            held.push(client.acquire(client.lock(format!("held/{number}")).ttl(HELD_TTL))?);
        }
        println!("{}", held.len());
    }
    Ok(())
}
