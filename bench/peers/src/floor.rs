//! Measures the least time that a quorum needs for one request on this machine: two round trips and three parallel syncs.
//!
//! Three threads stand for the nodes. They only pass a record over loopback, write it as kunci's log does, and sync it.

use anyhow::Context;
use rustix::event::{PollFd, PollFlags, poll};
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

const REQUESTS: usize = 2_000;
/// About the size of an entry with one command.
const RECORD: [u8; 200] = [7; 200];

/// The median time of a request.
pub(crate) fn request_time(directory: &Path) -> anyhow::Result<Duration> {
    let [mut client, served] = connection()?;
    let ([to_first, first], [to_second, second]) = (connection()?, connection()?);
    std::thread::scope(move |scope| {
        // A thread that fails closes its connections, which ends the others.
        scope.spawn(move || lead(served, &[to_first, to_second], directory));
        for leader in [first, second] {
            scope.spawn(move || follow(leader, directory));
        }
        let mut times = Vec::with_capacity(REQUESTS);
        for _ in 0..REQUESTS {
            let begun = Instant::now();
            client.write_all(&[0]).and_then(|()| client.read_exact(&mut [0])).context("measure the floor")?;
            times.push(begun.elapsed());
        }
        times.sort_unstable();
        Ok(times[REQUESTS / 2])
    })
}

/// Responds to each request after its own sync and that of the faster follower.
fn lead(mut client: TcpStream, followers: &[TcpStream; 2], directory: &Path) -> io::Result<()> {
    let (mut log, mut synced) = (Log::new(directory)?, [0; 2]);
    for request in 1..=REQUESTS {
        client.read_exact(&mut [0])?;
        followers.iter().try_for_each(|mut follower| follower.write_all(&[0]))?;
        log.append()?;
        while !synced.contains(&request) {
            let mut polled = followers.each_ref().map(|follower| PollFd::new(follower, PollFlags::IN));
            poll(&mut polled, None)?;
            for place in (0..2).filter(|place| !polled[*place].revents().is_empty()) {
                synced[place] += read_some(&followers[place])?;
            }
        }
        client.write_all(&[0])?;
    }
    Ok(())
}

fn follow(mut leader: TcpStream, directory: &Path) -> io::Result<()> {
    let mut log = Log::new(directory)?;
    loop {
        let requests = read_some(&leader)?;
        log.append()?;
        leader.write_all(&RECORD[..requests])?;
    }
}

/// Reads the messages that have arrived, which have one byte each, and returns their number.
fn read_some(mut stream: &TcpStream) -> io::Result<usize> {
    match stream.read(&mut [0; RECORD.len()])? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        count => Ok(count),
    }
}

fn connection() -> io::Result<[TcpStream; 2]> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let ends = [TcpStream::connect(listener.local_addr()?)?, listener.accept()?.0];
    ends.iter().try_for_each(|end| end.set_nodelay(true))?;
    Ok(ends)
}

/// A file of zeros, which the records overwrite.
struct Log(File);

impl Log {
    fn new(directory: &Path) -> io::Result<Self> {
        let file = tempfile::tempfile_in(directory)?;
        file.write_all_at(&vec![0; REQUESTS * RECORD.len()], 0)?;
        Ok(Self(file))
    }

    fn append(&mut self) -> io::Result<()> {
        self.0.write_all(&RECORD)?;
        self.0.sync_data()
    }
}
