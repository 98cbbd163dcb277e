//! Fencing under faults: a holder that was stopped for longer than its lease writes late, and the store refuses it.

use super::asking::{Ask, acquire, client, release};
use super::scene::Scene;
use crate::client::new_caller;
use crate::clock::{now_us, pause, since, wait_in_time};
use crate::store::{Store, Writer};
use kunci_oracle::{History, ParsedAnswer};
use rustix::process::{Pid, Signal, kill_process};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

const ROUNDS: u64 = 20;
const TTL_MS: u64 = 1_000;
/// The environment variable that tells the worker process its nodes, store, resource and own name.
const WORK: &str = "FAULTS_WORK";

/// Guarantee S9 (a fence rejects older tokens): holder A has token n and is stopped for longer than its lease. The leader is
/// killed, and B gets a larger token and writes. A wakes up and writes late, and is refused in each of 20 rounds. A is a separate
/// process that is really stopped, and the store knows only tokens.
#[test]
fn a_stopped_holder_that_writes_late_is_refused_in_every_round() {
    let mut scene = Scene::quiet("a_stopped_holder_that_writes_late_is_refused_in_every_round", 3);
    let store = Store::default();
    let at: SocketAddr = ([10, 77, 0, 200], 9_000).into();
    let serving = store.clone();
    let (_end, ended) = tokio::sync::oneshot::channel();
    drop(scene.testbed.begin_inside(move || serving.serve(at, ended)));
    pause(100);
    for round in 0..ROUNDS {
        let resource = format!("sentence/{round}");
        let started_us = now_us();
        let mut a = Worker::start(&scene, at, &resource);
        let held = a.token();
        wait_accepted(&store, held);
        a.signal(Signal::STOP);
        let stopped_us = now_us();

        let leader = scene.testbed.leader();
        scene.testbed.node(leader).kill();
        let (addresses, history) = (scene.testbed.addresses(), scene.run.history.clone());
        let larger = scene.testbed.inside(move || async move {
            let mut b = client(2, &addresses, &history);
            let mine =
                acquire(&mut b, Ask { resource: &resource, owner: "b", ttl_ms: 10_000, wait_ms: 30_000 })
                    .await;
            let written = Writer::open(at).await.write(mine.token, "b").await;
            assert_eq!(written, Ok(()), "round {round}: the newest holder is refused");
            release(&mut b, &mine).await;
            mine.token
        });
        assert!(larger > held, "round {round}: token {larger} after {held}");
        let lasted = since(started_us);
        assert!(lasted >= Duration::from_millis(TTL_MS), "round {round}: A's lease ended within {lasted:?}");
        // A stays stopped for a whole TTL, even if much of its lease was over before.
        std::thread::sleep(Duration::from_millis(TTL_MS).saturating_sub(since(stopped_us)));

        a.signal(Signal::CONT);
        assert_eq!(a.end(), format!("refused {held} by {larger}"), "round {round}");
        scene.testbed.revive(leader);
    }
    let journal = store.journal();
    assert_eq!(journal.refused.len() as u64, ROUNDS, "{:?}", journal.refused);
    assert!(journal.accepted.is_sorted_by_key(|(token, _)| *token), "{:?}", journal.accepted);
    scene.close();
}

fn wait_accepted(store: &Store, token: u64) {
    let accepted = || store.journal().accepted.iter().any(|(accepted, _)| *accepted == token).then_some(());
    wait_in_time(Duration::from_secs(5), accepted).expect("A writes under its token");
}

/// The process of holder A, the late writer.
struct Worker {
    process: Child,
    words: std::path::PathBuf,
}

impl Worker {
    fn start(scene: &Scene, store: SocketAddr, resource: &str) -> Self {
        let words = scene.run.directory().join(format!("{}.words", resource.replace('/', "-")));
        let addresses: Vec<String> = scene.testbed.addresses().iter().map(SocketAddr::to_string).collect();
        let mut command = scene.testbed.command_inside(&std::env::current_exe().unwrap());
        command.args(["--exact", "cases::late_writer::the_worker_process", "--nocapture"]);
        command.env(WORK, format!("{} {store} {resource} {}", addresses.join(","), words.display()));
        command.stdout(Stdio::null());
        Self { process: command.spawn().unwrap(), words }
    }

    /// The token that it was granted.
    fn token(&self) -> u64 {
        let said =
            wait_in_time(Duration::from_secs(10), || said(&self.words, "granted ")).expect("A is granted");
        said.parse().unwrap()
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
    }

    /// Its final output.
    fn end(&mut self) -> String {
        let ended = wait_in_time(Duration::from_secs(10), || self.process.try_wait().unwrap());
        assert!(ended.is_some(), "A goes on writing");
        let said = said(&self.words, "refused ").unwrap_or_else(|| panic!("A ended unrefused: {ended:?}"));
        format!("refused {said}")
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn said(words: &Path, prefix: &str) -> Option<String> {
    let words = std::fs::read_to_string(words).ok()?;
    // Whole lines only: the last one may be half written.
    let mut lines = words.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    lines.find_map(|line| line.strip_prefix(prefix)).map(str::to_owned)
}

/// Not a test of its own: it is A, when the test above starts it as a process, and passes at once otherwise. A acquires
/// and writes to the store in a loop until it is refused, and never looks at a clock: the worst client there is.
#[test]
fn the_worker_process() {
    let Ok(work) = std::env::var(WORK) else { return };
    let parts: Vec<&str> = work.split(' ').collect();
    let addresses: Vec<SocketAddr> = parts[0].split(',').map(|address| address.parse().unwrap()).collect();
    let (store, resource, words) = (parts[1].parse().unwrap(), parts[2], Path::new(parts[3]));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut caller = new_caller(1, &addresses, &History::default());
        let ask = Ask { resource, owner: "a", ttl_ms: TTL_MS, wait_ms: 0 };
        let Some((ParsedAnswer::Granted { token, .. }, _)) = caller.settle(&ask.op(), 100).await else {
            return;
        };
        let mut writer = Writer::open(store).await;
        std::fs::write(words, format!("granted {token}\n")).unwrap();
        loop {
            if let Err(larger) = writer.write(token, "a").await {
                std::fs::write(words, format!("granted {token}\nrefused {token} by {larger}\n")).unwrap();
                return;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
}
