//! The delay between zones: a thread that takes packets from a TUN device, holds each, and gives it back.
//!
//! It needs no netem, which the kernels of many virtual machines lack.
//!
//! It never drops or reorders a packet.

use anyhow::Context;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The name of the device.
pub(super) const DEVICE: &str = "relay";
/// How soon an idle relay notices that it must stop.
const ENDS_WITHIN: Duration = Duration::from_millis(100);

/// The thread. Dropping this ends it, and removes the device.
pub(super) struct Relay {
    orders: Arc<Orders>,
    thread: Option<JoinHandle<()>>,
    /// The thread's directory in `/proc`.
    pub(super) directory: PathBuf,
}

#[derive(Default)]
struct Orders {
    hold_ns: AtomicU64,
    ends: AtomicBool,
}

impl Relay {
    /// Makes the device. Packets aren't held yet.
    pub(super) fn start() -> anyhow::Result<Self> {
        let (device, orders) = (device().context("make a TUN device")?, Arc::<Orders>::default());
        let (began, beginning) = mpsc::channel();
        let its_orders = Arc::clone(&orders);
        let thread = std::thread::spawn(move || {
            let _ = began.send(super::run_first().map(|()| rustix::thread::gettid().as_raw_nonzero()));
            // The probe then gets no answer, and fails the run.
            if let Err(error) = pass_on(&device, &its_orders) {
                eprintln!("the relay has ended: {error}");
            }
        });
        let mut relay = Self { orders, thread: Some(thread), directory: PathBuf::new() };
        relay.directory = format!("/proc/self/task/{}", beginning.recv()??).into();
        Ok(relay)
    }

    /// Holds each packet for so long from now on.
    pub(super) fn hold(&self, time: Duration) {
        self.orders.hold_ns.store(time.as_nanos() as u64, Relaxed);
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.orders.ends.store(true, Relaxed);
        drop(self.thread.take().map(JoinHandle::join));
    }
}

fn pass_on(mut device: &File, orders: &Orders) -> io::Result<()> {
    let mut held: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut buffer = vec![0; super::MTU];
    while !orders.ends.load(Relaxed) {
        let wait = held.front().map_or(ENDS_WITHIN, |(due, _)| due.saturating_duration_since(Instant::now()));
        let wait = Timespec::try_from(wait).map_err(io::Error::other)?;
        let mut polled = [PollFd::new(&device, PollFlags::IN)];
        rustix::io::retry_on_intr(|| poll(&mut polled, Some(&wait)))?;
        if polled[0].revents().contains(PollFlags::ERR) {
            // The device isn't up yet.
            std::thread::sleep(Duration::from_millis(1));
        } else if polled[0].revents().contains(PollFlags::IN) {
            let due = Instant::now() + Duration::from_nanos(orders.hold_ns.load(Relaxed));
            match device.read(&mut buffer) {
                Ok(length) => held.push_back((due, buffer[..length].to_vec())),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
        while let Some((_, packet)) = held.pop_front_if(|(due, _)| *due <= Instant::now()) {
            device.write_all(&packet)?;
        }
    }
    Ok(())
}

#[expect(unsafe_code, reason = "only an ioctl makes a TUN device")]
fn device() -> io::Result<File> {
    let file = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open("/dev/net/tun")?;
    // SAFETY: an `ifreq` is numbers and a raw pointer, for which zeros are valid.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name.iter_mut().zip(DEVICE.bytes()).for_each(|(place, byte)| *place = byte as libc::c_char);
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    // SAFETY: TUNSETIFF reads and writes one `ifreq`, which outlives the call.
    if unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETIFF, &raw mut request) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(file)
}
