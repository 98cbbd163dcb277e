//! What `kunci exec` says when a status overtakes its own grant.

use kunci_harness::server::{Server, exec, finish, kunci, until};
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{sleep, spawn};
use std::time::Duration;

/// A proxy for HTTP that holds a grant back until a status with a holder has passed.
fn delay_grants(node: String) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, has_passed) = (listener.local_addr().unwrap(), Arc::new(AtomicBool::new(false)));
    spawn(move || {
        for client in listener.incoming().flatten() {
            let (node, has_passed) = (TcpStream::connect(&node).unwrap(), Arc::clone(&has_passed));
            let (mut from, mut to) = (client.try_clone().unwrap(), node.try_clone().unwrap());
            spawn(move || std::io::copy(&mut from, &mut to));
            spawn(move || pass_responses(&node, &client, &has_passed));
        }
    });
    address
}

fn pass_responses(mut node: &TcpStream, mut client: &TcpStream, has_passed: &AtomicBool) {
    let mut bytes = [0; 8192];
    while let Ok(count @ 1..) = node.read(&mut bytes) {
        let text = String::from_utf8_lossy(&bytes[..count]);
        if text.contains(r#""acquired":true"#) {
            until("a status has passed", || has_passed.load(Ordering::Relaxed));
            sleep(Duration::from_millis(100));
        }
        drop(client.write_all(&bytes[..count]));
        has_passed.fetch_or(text.contains(r#""held":true"#), Ordering::Relaxed);
    }
}

#[test]
fn the_own_lease_is_not_reported_as_the_holder_to_wait_for() {
    let server = Server::start();
    for has_rival in [false, true] {
        let proxy = delay_grants(server.url.trim_start_matches("http://").to_owned());
        let slow = kunci(&format!("exec r --endpoints http://{proxy} -- true")).spawn().unwrap();
        let rival = has_rival.then(|| {
            until("it holds", || !server.is_free("r") || !kunci_harness::processes::is_alive(slow.id()));
            exec(&server, "r", "", "true").spawn().unwrap()
        });
        let ran = finish(slow);
        assert!(ran.code == Some(0) && !ran.stderr.contains("waiting for"), "{has_rival}: {ran:?}");
        drop(rival.map(finish));
    }
}
