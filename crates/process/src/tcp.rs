//! Detects that the peer of a TCP connection is gone, which Linux and macOS do differently.
//!
//! The options of macOS are those of its tcp(4) and `<netinet/tcp.h>`.

use rustix::net::sockopt;
use std::io;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Makes a connection fail when its peer has acknowledged nothing, or has had no room for more bytes, for `ms`. macOS
/// rounds that up to seconds, and checks it only at a retransmission or a probe.
///
/// # Errors
/// The I/O error of setting a socket option, as when the stream is already closed.
pub fn set_tcp_user_timeout(stream: &TcpStream, ms: u32) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(stream, ms)?;
    #[cfg(target_os = "macos")]
    set_drop_times(stream, ms)?;
    Ok(())
}

#[cfg(target_os = "macos")]
#[expect(unsafe_code, reason = "rustix has neither option")]
fn set_drop_times(stream: &TcpStream, ms: u32) -> io::Result<()> {
    use libc::c_int;
    use std::os::fd::AsRawFd as _;

    const PERSIST_TIMEOUT: c_int = 0x40;
    const TCP_RXT_CONNDROPTIME: c_int = 0x80;

    // The kernel converts the seconds to ms in an `int`.
    let seconds = ms.div_ceil(1_000).cast_signed().min(c_int::MAX / 1_000);
    let (value, length) = ((&raw const seconds).cast(), c_int::BITS / 8);
    for option in [PERSIST_TIMEOUT, TCP_RXT_CONNDROPTIME] {
        // SAFETY: The descriptor is open, and `value` points to an `int` of `length` bytes.
        if unsafe { libc::setsockopt(stream.as_raw_fd(), libc::IPPROTO_TCP, option, value, length) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// Makes keepalive give up after `ms` of silence, by the count of its probes. Linux uses the user timeout instead.
pub(crate) fn limit_probes(stream: &TcpStream, after: Duration, every: Duration, ms: u32) -> io::Result<()> {
    /// The most that Linux accepts.
    const PROBES_MAX: u32 = 127;

    if cfg!(any(not(target_os = "linux"), feature = "portable")) {
        let probes = u128::from(ms).saturating_sub(after.as_millis()).div_ceil(every.as_millis().max(1));
        sockopt::set_tcp_keepcnt(stream, u32::try_from(probes).unwrap_or(PROBES_MAX).clamp(1, PROBES_MAX))?;
    }
    Ok(())
}

/// While bytes are unread, waiting for readability can't detect the close. So this waits for urgent data: nobody sends any,
/// and tokio also reports it as ready when the peer has closed its side.
#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) async fn closed_by_peer(stream: &TcpStream) {
    drop(stream.ready(Interest::PRIORITY).await);
}

/// While bytes are unread the stream is always ready, so this looks at intervals. kqueue(2) reports `EV_EOF` then too.
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
pub(crate) async fn closed_by_peer(stream: &TcpStream) {
    const LOOK_EVERY: Duration = Duration::from_millis(20);

    while stream.ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
        // Any wake-up of the task ends the pause, so that a task that also reads sees the close before the last bytes.
        let mut pause = std::pin::pin!(tokio::time::sleep(LOOK_EVERY));
        if futures::poll!(&mut pause).is_pending() {
            futures::pending!();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::timeout;

    async fn connection() -> (TcpStream, TcpStream) {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        (
            TcpStream::connect(listener.local_addr().unwrap()).await.unwrap(),
            listener.accept().await.unwrap().0,
        )
    }

    #[tokio::test]
    async fn a_close_is_seen_behind_unread_bytes_which_stay_readable() {
        let (mut client, served) = connection().await;
        client.write_all(b"123").await.unwrap();
        let mut closed = std::pin::pin!(closed_by_peer(&served));
        assert!(timeout(Duration::from_millis(50), &mut closed).await.is_err());
        drop(client);
        timeout(kunci_harness::HANG, closed).await.unwrap();
        assert_eq!(served.try_read(&mut [0; 4]).unwrap(), 3);
    }

    #[tokio::test]
    async fn a_task_that_reads_sees_the_close_no_later_than_the_end() {
        let (mut client, served) = connection().await;
        client.write_all(b"123").await.unwrap();
        served.readable().await.unwrap();
        let mut closed = std::pin::pin!(closed_by_peer(&served));
        assert!(futures::poll!(&mut closed).is_pending());
        assert_eq!(served.try_read(&mut [0; 4]).unwrap(), 3);
        served.try_read(&mut [0; 4]).unwrap_err();
        drop(client);
        served.readable().await.unwrap();
        assert!(futures::poll!(closed).is_ready());
    }

    #[cfg(any(not(target_os = "linux"), feature = "portable"))]
    #[tokio::test]
    async fn probes_go_on_until_the_timeout_has_passed() {
        let (_client, served) = connection().await;
        for (ms, probes) in [(18_000, 3), (19_000, 3), (19_001, 4), (1, 1), (u32::MAX, 127)] {
            limit_probes(&served, Duration::from_secs(10), Duration::from_secs(3), ms).unwrap();
            assert_eq!(sockopt::tcp_keepcnt(&served).unwrap(), probes, "{ms} ms");
        }
    }
}
