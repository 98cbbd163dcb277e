//! A proxy in front of a node's peer address. It forwards only the connections by which a cluster identifies a new node and
//! invites it to join, so the node never gets the log.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

/// The bytes before the body of a connection's first message: magic, length, checksum.
const HEAD_BYTES: usize = 16;

/// Starts a proxy for `peer`, and returns its address. It listens until the test's process ends.
pub(crate) fn identifying_proxy(peer: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || drop(pass(stream, peer)));
        }
    });
    address
}

/// Forwards a connection if its first message names the purpose `identify`.
fn pass(mut from: TcpStream, target: SocketAddr) -> std::io::Result<()> {
    let mut head = [0; HEAD_BYTES];
    from.read_exact(&mut head)?;
    let length = u32::from_be_bytes(head[8..12].try_into().unwrap_or_default()).min(4_096);
    let mut body = vec![0; usize::try_from(length).unwrap_or_default()];
    from.read_exact(&mut body)?;
    if !String::from_utf8_lossy(&body).contains("\"identify\"") {
        return Ok(());
    }
    let mut to = TcpStream::connect(target)?;
    to.write_all(&[&head[..], &body].concat())?;
    let (mut back, mut forth) = (to.try_clone()?, from.try_clone()?);
    thread::spawn(move || {
        drop(std::io::copy(&mut back, &mut forth));
        drop(forth.shutdown(std::net::Shutdown::Write));
    });
    std::io::copy(&mut from, &mut to)?;
    to.shutdown(std::net::Shutdown::Write)
}
