//! `kunci fence proxy` as its users have it: a real process in front of a real HTTP service.

mod ask;
mod order;
mod protocol;
mod restart;
mod streaming;
mod upstream;

use kunci_harness::fence_proxy::Proxy;
use kunci_harness::tempdir;
use upstream::Upstream;

/// A write that waits for this settle time is refused in the end, so a write that succeeds hasn't waited for it.
const NEVER_SETTLES: &str = "[times]\nsettle_ms = 3600000\n";

/// A service, and a proxy with these settings in front of it.
fn start(settings: &str) -> (tempfile::TempDir, Upstream, Proxy) {
    let (directory, upstream) = (tempdir(), Upstream::start());
    let proxy = Proxy::start(directory.path(), upstream.address(), settings);
    (directory, upstream, proxy)
}
