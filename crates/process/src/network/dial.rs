//! Connects to a host that has several addresses, so that a silent address doesn't delay the others (RFC 8305).

use crate::sleep;
use futures::stream::{FuturesUnordered, StreamExt as _};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// Time between two attempts while none has failed.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// All attempts begin within this time, however many addresses there are: callers allow a second for a connection.
const ALL_BEGUN_WITHIN: Duration = Duration::from_millis(750);

/// Connects to the address of a host that answers first. The addresses are tried one after another, IPv6 and IPv4 in
/// turn, and an earlier attempt goes on while the next one begins.
///
/// # Errors
/// The error of the last attempt, when all have failed.
pub(super) async fn connect(addresses: impl IntoIterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    race(in_turn(addresses), TcpStream::connect).await
}

/// The addresses in the resolver's order, but IPv6 and IPv4 alternate as long as there are both.
fn in_turn(addresses: impl IntoIterator<Item = SocketAddr>) -> VecDeque<SocketAddr> {
    let mut addresses = addresses.into_iter().peekable();
    let begins_with_v6 = addresses.peek().is_some_and(SocketAddr::is_ipv6);
    let (mut first, mut second): (VecDeque<_>, VecDeque<_>) =
        addresses.partition(|address| address.is_ipv6() == begins_with_v6);
    let mut all = VecDeque::new();
    while !first.is_empty() || !second.is_empty() {
        all.extend(first.pop_front());
        all.extend(second.pop_front());
    }
    all
}

async fn race<S, F>(mut addresses: VecDeque<SocketAddr>, connect: impl Fn(SocketAddr) -> F) -> io::Result<S>
where
    F: Future<Output = io::Result<S>>,
{
    let others = u32::try_from(addresses.len().saturating_sub(1)).unwrap_or(u32::MAX);
    let delay = ATTEMPT_DELAY.min(ALL_BEGUN_WITHIN / others.max(1));
    let mut attempts = FuturesUnordered::new();
    let mut why = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    loop {
        attempts.extend(addresses.pop_front().map(&connect));
        tokio::select! {
            biased;
            ended = attempts.next() => match ended {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => why = error,
                None => return Err(why),
            },
            () = sleep(delay), if !addresses.is_empty() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, TcpSocket};
    use tokio::time::{Instant, timeout};

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn the_families_take_turns_in_the_resolvers_order() {
        let found = ["[::1]:1", "[::2]:1", "[::3]:1", "1.1.1.1:1", "2.2.2.2:1"].map(address);
        let expected = ["[::1]:1", "1.1.1.1:1", "[::2]:1", "2.2.2.2:1", "[::3]:1"].map(address);
        assert_eq!(in_turn(found), expected);
        assert_eq!(in_turn([address("1.1.1.1:1")]), [address("1.1.1.1:1")]);
    }

    /// Only the last address accepts; the others never answer, or refuse.
    #[tokio::test(start_paused = true)]
    async fn dead_addresses_cost_a_moment_and_not_the_whole_time() {
        for (count, refuse, at_most) in [(2, false, 250), (4, false, 750), (16, false, 750), (16, true, 0)] {
            let addresses: VecDeque<_> =
                (1..=count).map(|port| SocketAddr::from(([10, 0, 0, 1], port))).collect();
            let began = Instant::now();
            let connected = race(addresses, |address: SocketAddr| async move {
                match address.port() {
                    port if port == count => Ok(port),
                    _ if refuse => Err(io::ErrorKind::ConnectionRefused.into()),
                    _ => std::future::pending().await,
                }
            });
            assert_eq!(connected.await.unwrap(), count);
            let took = began.elapsed();
            assert!(took <= Duration::from_millis(at_most + 20), "{count} addresses took {took:?}");
        }
    }

    /// A slow connection attempt goes on while the next addresses are tried.
    #[tokio::test(start_paused = true)]
    async fn a_slow_address_wins_when_the_others_are_dead() {
        let addresses = VecDeque::from([address("10.0.0.1:1"), address("10.0.0.1:2")]);
        let connected = race(addresses, |address: SocketAddr| async move {
            match address.port() {
                1 => {
                    sleep(Duration::from_millis(900)).await;
                    Ok(())
                }
                _ => Err(io::Error::other("refused")),
            }
        });
        connected.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn when_all_have_failed_the_last_says_why() {
        let refuse = |address: SocketAddr| async move { Err::<(), _>(io::Error::other(address.to_string())) };
        let addresses = VecDeque::from([address("10.0.0.1:1"), address("10.0.0.1:2")]);
        assert_eq!(race(addresses, refuse).await.unwrap_err().to_string(), "10.0.0.1:2");
        assert_eq!(race(VecDeque::new(), refuse).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    /// With real sockets. A full backlog drops connection attempts.
    #[tokio::test]
    async fn a_black_hole_before_the_living_address_costs_a_moment() {
        let hole = TcpSocket::new_v4().unwrap();
        hole.bind(address("127.0.0.2:0")).unwrap();
        let hole = hole.listen(0).unwrap();
        let dark = hole.local_addr().unwrap();
        let mut knocking = Vec::new();
        while let Ok(connected) = timeout(Duration::from_millis(300), TcpStream::connect(dark)).await {
            knocking.push(connected.unwrap());
            assert!(knocking.len() < 100, "the backlog never fills");
        }
        let living = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let living = living.local_addr().unwrap();
        let connected = kunci_harness::finished(connect([dark, living])).await.unwrap();
        assert_eq!(connected.peer_addr().unwrap(), living);
    }
}
