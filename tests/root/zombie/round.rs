//! One round: A holds the lock and is stopped in the middle of its work, B takes over and writes, A wakes up and writes late.

use crate::target::{Fence, Rejected, Target};
use crate::worker::{Order, TTL, Worker};
use kunci_harness::{Cluster, until};
use std::fmt;
use std::time::Duration;
use tokio::time::Instant;

/// What happened in a round, as far as it says whether the fence held.
#[derive(Clone, Debug)]
pub(crate) struct Outcome {
    pub(crate) item: String,
    /// A's token, and B's.
    pub(crate) older: u64,
    pub(crate) newer: u64,
    /// For how long A was stopped.
    pub(crate) stopped: Duration,
    /// The response to A's late write.
    pub(crate) late: Result<(), Rejected>,
    /// The stored value after A's late write.
    pub(crate) found: Option<String>,
    /// The response to B's next write, and the value at the end.
    pub(crate) last: Result<(), Rejected>,
    pub(crate) left: Option<String>,
}

/// B's first value, which A's late write would destroy.
fn first_of_b(token: u64) -> String {
    format!("B's work under token {token}")
}

fn last_of_b(token: u64) -> String {
    format!("the rest of B's work under token {token}")
}

/// Runs one round on an unused item.
pub(crate) fn play<T: Target>(cluster: &Cluster, target: &T, item: &str, fence: Fence) -> Outcome {
    play_over(|| cluster.endpoints(), &cluster.endpoints(), target, item, fence)
}

/// The same, where A's cluster is lost while A is stopped, and B asks one that was restored from a backup. The backup is older
/// than A's lease.
pub(crate) fn play_across_restore<T: Target>(target: &T, item: &str) -> Outcome {
    let (old, mut new) = (Cluster::of(3).start(), Cluster::of(3).stopped());
    old.done(&format!("backup save {}", new.directory().join("backup").display()));
    let of_a = old.endpoints();
    let replace = || {
        drop(old);
        new.done(&format!(
            "backup restore backup --close-for {}s --data {}",
            TTL.as_secs(),
            new.data(0).display()
        ));
        new.start_all();
        new.form("--open");
        new.endpoints()
    };
    play_over(replace, &of_a, target, item, Fence::On)
}

/// The same, where A and B ask two leaders of one priority cluster: neither ends the other's lease. Runs one round without the
/// fence and one with it.
pub(crate) fn play_with_two_leaders<T: Target>(target: &T) -> [Outcome; 2] {
    let mut nodes = Cluster::of(2).priority().start();
    // A node leads alone only once it has stored a state.
    until("the second node has a state", || nodes.log(1).contains("wrote a snapshot"));
    nodes.kill(0);
    nodes.kill(1);
    for index in [0, 1] {
        // Each node gets the address of a spare that doesn't run for the other one, so both believe that they are alone.
        let [first, second] = [0, 1].map(|place| nodes.peer(if place == index { place } else { place + 2 }));
        nodes.spawn(index, &["--peers", &format!("{first},{second}")]);
    }
    nodes.until_ready();
    let mut leaders = [0, 1].map(|index| nodes.address(index).to_string());
    leaders.sort_by_cached_key(|leader| next_token(&nodes, leader));
    let [of_a, of_b] = leaders;
    [("bare", Fence::Off), ("fenced", Fence::On)].map(|(name, fence)| {
        play_over(|| of_b.clone(), &of_a, target, &format!("{}/two-leaders-{name}", T::NAME), fence)
    })
}

/// Acquires the resource `probe` at these endpoints, and returns its token.
pub(crate) fn next_token(nodes: &Cluster, endpoints: &str) -> u64 {
    let grant = nodes.done(&format!("acquire probe --best-effort --json --endpoints {endpoints}")).json();
    grant["fencingToken"].as_u64().unwrap()
}

/// Runs one round. `of_b` is called once A is stopped, and returns the endpoints that B asks.
pub(crate) fn play_over<T: Target>(
    of_b: impl FnOnce() -> String,
    of_a: &str,
    target: &T,
    item: &str,
    fence: Fence,
) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let value = || runtime.block_on(target.value(item));
    let order = |endpoints: &str, owner: &str| Order::new(endpoints, target, item, owner, fence);

    let mut a = Worker::start(&order(of_a, "A"));
    let older = a.granted().token;
    assert_ne!(a.looked(), "Lost", "{item}: A looks at its lock");
    a.tell(&format!("A's work under token {older}"));
    assert_eq!(a.wrote(), Ok(()), "{item}: A writes while it holds the lock");
    // From here on A is convinced that it may write.
    assert_ne!(a.looked(), "Lost", "{item}: A looks at its lock");
    a.stop();
    let stopped_at = Instant::now();

    let mut b = Worker::start(&order(&of_b(), "B"));
    let newer = b.granted().token;
    assert_ne!(b.looked(), "Lost", "{item}: B looks at its lock");
    b.tell(&first_of_b(newer));
    assert_eq!(b.wrote(), Ok(()), "{item}: B, the newest holder, writes");
    assert_ne!(b.looked(), "Lost", "{item}: B looks at its lock");
    assert_eq!(value(), Some(first_of_b(newer)), "{item}: B's write is there");

    a.tell(&format!("A's late work under token {older}"));
    a.go_on();
    let stopped = stopped_at.elapsed();
    let late = a.wrote();
    let found = value();

    b.tell(&last_of_b(newer));
    let last = b.wrote();
    let left = value();
    a.end();
    b.end();
    Outcome { item: item.to_owned(), older, newer, stopped, late, found, last, left }
}

impl Outcome {
    /// Checks that the fence rejected the late write (guarantee S9), and that A was stopped for longer than its lease.
    pub(crate) fn check(&self) {
        assert!(self.stopped >= TTL / 4, "{}: B was granted after {:?}", self.item, self.stopped);
        self.check_fence();
    }

    /// Checks that the late write was rejected with both tokens, and that what B wrote is there.
    pub(crate) fn check_fence(&self) {
        let Self { item, older, newer, .. } = self;
        assert!(older < newer, "{item}: B's token {newer} is larger than A's {older}");
        let rejected = Rejected { found: *older, kept: *newer };
        assert_eq!(self.late, Err(rejected), "{item}: A's late write\n{self}");
        assert_eq!(self.found, Some(first_of_b(*newer)), "{item}: after A's late write\n{self}");
        assert_eq!(self.last, Ok(()), "{item}: an equal token passes");
        assert_eq!(self.left, Some(last_of_b(*newer)), "{item}: at the end");
    }

    /// Whether B's value was destroyed by A's late write.
    pub(crate) fn is_lost(&self) -> bool {
        self.late.is_ok() && self.found != Some(first_of_b(self.newer))
    }
}

/// A readable account of the round.
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { item, older, newer, stopped, .. } = self;
        let found = self.found.as_deref().unwrap_or("nothing");
        writeln!(f, "  {item}")?;
        let seconds = stopped.as_secs_f64();
        writeln!(
            f,
            "    A was granted token {older}, and stopped for {seconds:.1} s, in which its lease ended"
        )?;
        writeln!(f, "    B was granted token {newer} and wrote \"{}\"", first_of_b(*newer))?;
        match self.late {
            Ok(()) => writeln!(f, "    A woke up and wrote late under token {older}: accepted")?,
            Err(Rejected { found, kept }) => {
                writeln!(
                    f,
                    "    A woke up and wrote late under token {older}: refused, {found} is older than {kept}"
                )?;
            }
        }
        writeln!(f, "    found \"{found}\"")?;
        if self.is_lost() {
            writeln!(
                f,
                "    LOST \"{}\", written under token {newer}, by a write under the older token {older}",
                first_of_b(*newer)
            )?;
        }
        Ok(())
    }
}
