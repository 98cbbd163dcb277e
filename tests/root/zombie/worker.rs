//! A holder as a process of its own: this test binary, executed again.
//!
//! The test sends `write <value>` or `read`, one per line, to the worker's standard input. The worker reports each result on its
//! standard error.

use crate::target::{Fence, Handle as _, Rejected, Target};
use crate::{file, mysql, postgres, proxy, redis};
use kunci_client::Client;
use kunci_harness::{HANG, until};
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// How long a lease lasts. Each round waits for one to end; a shorter one could be lost on a machine that is busy.
pub(crate) const TTL: Duration = Duration::from_secs(6);
/// The environment variable that gives a worker process its task.
const ORDER: &str = "KUNCI_ZOMBIE_ORDER";

/// The task of a worker process.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    /// Where the cluster is.
    pub(crate) endpoints: Vec<String>,
    /// The target's name and address.
    pub(crate) target: String,
    pub(crate) address: String,
    /// The resource to hold, and the item of the same name to write.
    pub(crate) resource: String,
    pub(crate) owner: String,
    pub(crate) fence: Fence,
    pub(crate) role: Role,
}

impl Order {
    /// For a writer of an item.
    pub(crate) fn new<T: Target>(endpoints: &str, target: &T, item: &str, owner: &str, fence: Fence) -> Self {
        Self {
            endpoints: endpoints.split(',').map(str::to_owned).collect(),
            target: T::NAME.to_owned(),
            address: target.address(),
            resource: item.to_owned(),
            owner: owner.to_owned(),
            fence,
            role: Role::Writer,
        }
    }
}

/// How a worker holds its lock: a writer alone, a reader shared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    Writer,
    Reader,
}

/// A worker's fencing token, and the number that it shows to the fence. They differ for a shared lock, whose holders all show
/// the first holder's token.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grant {
    pub(crate) token: u64,
    pub(crate) epoch: u64,
}

/// One worker process; killed when dropped, also when it is stopped.
pub(crate) struct Worker {
    process: Child,
    orders: Option<ChildStdin>,
    words: mpsc::Receiver<String>,
    /// Its output so far, for the message when a line is unexpected.
    said: Vec<String>,
    name: String,
}

impl Worker {
    /// Starts it. It begins by acquiring, and waits for as long as it takes.
    pub(crate) fn start(order: &Order) -> Self {
        // The kernel ends it should this test be killed while it is stopped.
        let mut process = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--"])
            .arg(std::env::current_exe().unwrap())
            .args(["--exact", "worker::the_worker_process", "--nocapture"])
            .env(ORDER, serde_json::to_string(order).unwrap())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("setpriv is there: it is in the package util-linux");
        let (tell, words) = mpsc::channel();
        let lines = BufReader::new(process.stderr.take().unwrap()).lines();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| tell.send(line)));
        let orders = process.stdin.take();
        Self { process, orders, words, said: Vec::new(), name: order.owner.clone() }
    }

    /// Waits for its next line, which must begin with one of these words. Returns that word and the rest of the line.
    fn hear<'w>(&mut self, expected: &[&'w str]) -> (&'w str, String) {
        let Ok(line) = self.words.recv_timeout(HANG) else {
            panic!("{} says nothing, expected {expected:?}; it has said {:#?}", self.name, self.said);
        };
        self.said.push(line.clone());
        let found =
            expected.iter().find_map(|word| Some((*word, line.strip_prefix(word)?.trim().to_owned())));
        found.unwrap_or_else(|| {
            // A panic has more lines.
            self.said.extend(std::iter::from_fn(|| self.words.recv_timeout(Duration::from_secs(1)).ok()));
            panic!("{} says {line:?}, expected {expected:?}; it has said {:#?}", self.name, self.said)
        })
    }

    /// What it was granted, as soon as it was.
    pub(crate) fn granted(&mut self) -> Grant {
        let (token, epoch) = two_numbers(&self.hear(&["granted"]).1);
        Grant { token, epoch }
    }

    /// Waits until the worker has checked its lock and is about to read or write. Returns the lock's state.
    pub(crate) fn looked(&mut self) -> String {
        self.hear(&["looked"]).1
    }

    /// Gives it a value to write.
    pub(crate) fn tell(&mut self, value: &str) {
        writeln!(self.orders.as_mut().unwrap(), "write {value}").unwrap();
    }

    /// Waits for the result of the worker's write.
    pub(crate) fn wrote(&mut self) -> Result<(), Rejected> {
        self.outcome("wrote").map(drop)
    }

    /// Asks it to read.
    pub(crate) fn ask(&mut self) {
        writeln!(self.orders.as_mut().unwrap(), "read").unwrap();
    }

    /// What it has read.
    pub(crate) fn read(&mut self) -> Result<String, Rejected> {
        self.outcome("read")
    }

    fn outcome(&mut self, done: &str) -> Result<String, Rejected> {
        match self.hear(&[done, "rejected"]) {
            ("rejected", numbers) => {
                let (found, kept) = two_numbers(&numbers);
                Err(Rejected { found, kept })
            }
            (_, value) => Ok(value),
        }
    }

    /// Sends the process SIGSTOP, and waits until all its threads have stopped.
    pub(crate) fn stop(&self) {
        kill_process(Pid::from_child(&self.process), Signal::STOP).unwrap();
        until("the worker stands still", || is_stopped(self.process.id()));
    }

    /// Lets it go on from where it was stopped.
    pub(crate) fn go_on(&self) {
        kill_process(Pid::from_child(&self.process), Signal::CONT).unwrap();
    }

    /// Signals that there is no more work, so that it releases its lock, and waits until it exits.
    pub(crate) fn end(&mut self) {
        drop(self.orders.take());
        // It would block if its output weren't read to the end.
        while let Ok(line) = self.words.recv_timeout(HANG) {
            self.said.push(line);
        }
        let ended = self.process.wait().unwrap();
        assert!(ended.success(), "{} ended with {ended}; it has said {:#?}", self.name, self.said);
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn two_numbers(text: &str) -> (u64, u64) {
    let (first, second) = text.split_once(' ').unwrap();
    (first.parse().unwrap(), second.parse().unwrap())
}

/// Whether every thread of a process is stopped by a signal.
fn is_stopped(pid: u32) -> bool {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    tasks.flatten().all(|task| {
        let stat = std::fs::read_to_string(task.path().join("stat")).unwrap_or_default();
        let state = stat.rsplit_once(')').and_then(|(_, rest)| rest.trim().chars().next());
        state == Some('T')
    })
}

/// Not a test of its own: it is a worker, when a round starts it as a process, and passes at once otherwise.
#[test]
fn the_worker_process() {
    let Ok(order) = std::env::var(ORDER) else { return };
    let order: Order = serde_json::from_str(&order).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        match order.target.as_str() {
            file::Files::NAME => work::<file::Files>(&order).await,
            mysql::Mysql::NAME => work::<mysql::Mysql>(&order).await,
            postgres::Postgres::NAME => work::<postgres::Postgres>(&order).await,
            proxy::Service::NAME => work::<proxy::Service>(&order).await,
            redis::Redis::NAME => work::<redis::Redis>(&order).await,
            other => panic!("there is no target {other}"),
        }
    });
}

/// Acquires the lock. Then, in a loop, checks the lock and runs the next command without checking again. Every program has such a
/// gap between its last check and its write.
async fn work<T: Target>(order: &Order) {
    let client = Client::builder()
        .best_effort(true)
        .retry_timeout(HANG)
        .connect(order.endpoints.clone())
        .await
        .unwrap();
    let mut handle = T::Handle::open(&order.address, &order.resource).await;
    let asked = client.lock(&order.resource).owner(&order.owner).ttl(TTL);
    let asked = if order.role == Role::Reader { asked.shared() } else { asked };
    let lock = asked.acquire().await.unwrap();
    let token = lock.token().get();
    eprintln!("granted {} {token}", lock.grant_token().get());
    let mut lines = lines();
    loop {
        eprintln!("looked {:?}", lock.state());
        let Some(line) = lines.recv().await else { break };
        let done = match line.strip_prefix("write ") {
            Some(value) => handle.write(order.fence, token, value).await.map(|()| format!("wrote {value}")),
            None => handle.read(order.fence, token).await.map(|value| format!("read {value}")),
        };
        match done {
            Ok(words) => eprintln!("{words}"),
            Err(Rejected { found, kept }) => eprintln!("rejected {found} {kept}"),
        }
    }
    // The release may fail, because the lock may have been lost.
    drop(lock.release().await);
    client.close().await;
}

/// The lines of the standard input, without holding up the renewals.
fn lines() -> tokio::sync::mpsc::UnboundedReceiver<String> {
    let (tell, lines) = tokio::sync::mpsc::unbounded_channel();
    let read = move || std::io::stdin().lines().map_while(Result::ok).try_for_each(|line| tell.send(line));
    std::thread::spawn(read);
    lines
}
