//! Fencing trials ("rounds") with readers, who hold the lock shared. They all present the first reader's token, the epoch, to the
//! fence. In one round a writer is stopped and readers take over; in the other a reader is stopped and a writer takes over.
//!
//! A reader must see no change while it holds one lease.

use crate::target::{Fence, Rejected, Target};
use crate::worker::{Grant, Order, Role, Worker};
use kunci_harness::Cluster;
use std::fmt;

/// What the readers find when they begin.
const FIRST: &str = "the first value";
/// The value that a writer tries to store. No reader may see it.
const SECOND: &str = "the second value";

/// What happened in a round with readers.
#[derive(Clone, Debug)]
pub(crate) struct Reading {
    item: String,
    stopped: Role,
    /// The token that the stopped holder presents to the fence. The next field has that of its successors.
    older: u64,
    newer: u64,
    /// The response that the stopped holder got when it woke up.
    late: Result<(), Rejected>,
    /// What a reader that had read [`FIRST`] got when it read again under the same lease.
    again: Result<String, Rejected>,
}

/// Runs one round on an unused item, and stops a holder of this role.
pub(crate) fn play<T: Target>(
    cluster: &Cluster,
    target: &T,
    item: &str,
    fence: Fence,
    stopped: Role,
) -> Reading {
    let hold = |owner: &str, role: Role| {
        let mut worker =
            Worker::start(&Order { role, ..Order::new(&cluster.endpoints(), target, item, owner, fence) });
        let grant = worker.granted();
        assert_ne!(worker.looked(), "Lost", "{item}: {owner} looks at its lock");
        (worker, grant)
    };
    match stopped {
        Role::Writer => stop_a_writer(item, &hold),
        Role::Reader => stop_a_reader(item, &hold),
    }
}

/// Starts a worker, and waits until it holds the lock.
type Hold<'a> = &'a dyn Fn(&str, Role) -> (Worker, Grant);

fn stop_a_writer(item: &str, hold: Hold<'_>) -> Reading {
    let (mut writer, older) = hold("A", Role::Writer);
    assert_eq!(write(&mut writer, FIRST), Ok(()), "{item}: A writes while it holds the lock");
    writer.stop();
    let (mut reader, newer) = read_together(item, hold);
    writer.tell(SECOND);
    writer.go_on();
    let late = writer.wrote();
    let again = read(&mut reader);
    writer.end();
    reader.end();
    Reading { item: item.to_owned(), stopped: Role::Writer, older: older.epoch, newer, late, again }
}

fn stop_a_reader(item: &str, hold: Hold<'_>) -> Reading {
    let (mut first, _) = hold("A", Role::Writer);
    assert_eq!(write(&mut first, FIRST), Ok(()), "{item}: A writes while it holds the lock");
    first.end();
    let (mut reader, older) = read_together(item, hold);
    reader.stop();
    let (mut writer, newer) = hold("B", Role::Writer);
    assert_eq!(write(&mut writer, SECOND), Ok(()), "{item}: B, the newest holder, writes");
    reader.ask();
    reader.go_on();
    let again = reader.read();
    writer.end();
    reader.end();
    let late = again.clone().map(drop);
    Reading { item: item.to_owned(), stopped: Role::Reader, older, newer: newer.epoch, late, again }
}

/// Starts three readers with overlapping leases; the third starts after the first has left. Each reads before and after its
/// predecessor, which the fence would refuse if each presented its own token. Returns the last reader, which still holds the
/// lock, and the epoch.
fn read_together(item: &str, hold: Hold<'_>) -> (Worker, u64) {
    let (mut earlier, first) = hold("R1", Role::Reader);
    for owner in ["R2", "R3"] {
        let (mut later, grant) = hold(owner, Role::Reader);
        let found = [read(&mut later), read(&mut earlier), read(&mut later)];
        assert!(found.iter().all(|value| value.as_deref() == Ok(FIRST)), "{item}: with {owner}: {found:?}");
        assert!(grant.token > first.token && grant.epoch == first.token, "{item}: {grant:?} joins {first:?}");
        earlier.end();
        earlier = later;
    }
    (earlier, first.epoch)
}

/// Lets the worker write. Afterwards the worker has checked its lock again, and believes that it still holds it.
fn write(worker: &mut Worker, value: &str) -> Result<(), Rejected> {
    worker.tell(value);
    let wrote = worker.wrote();
    assert_ne!(worker.looked(), "Lost", "a writer looks at its lock");
    wrote
}

/// Like [`write`], for a read.
fn read(worker: &mut Worker) -> Result<String, Rejected> {
    worker.ask();
    let value = worker.read();
    assert_ne!(worker.looked(), "Lost", "a reader looks at its lock");
    value
}

impl Reading {
    /// Checks that the stopped holder was rejected with both numbers, and that readers after it weren't disturbed.
    pub(crate) fn check(&self) {
        assert_eq!(self.late, Err(Rejected { found: self.older, kept: self.newer }), "\n{self}");
        if self.stopped == Role::Writer {
            assert_eq!(self.again.as_deref(), Ok(FIRST), "\n{self}");
        }
    }

    /// Whether a reader saw two values under one lease.
    pub(crate) fn is_torn(&self) -> bool {
        self.again.as_deref() == Ok(SECOND)
    }
}

/// A readable account of the round.
impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { item, older, newer, .. } = self;
        let (zombie, next, did) = match self.stopped {
            Role::Writer => ("a writer with token", "readers read under epoch", "wrote"),
            Role::Reader => ("a reader with epoch", "a writer wrote under token", "read"),
        };
        writeln!(f, "  {item}")?;
        writeln!(f, "    {zombie} {older} was stopped until its lease had ended, and {next} {newer}")?;
        let answer = if self.late.is_ok() { "accepted" } else { "refused" };
        writeln!(f, "    it woke up and {did} late: {answer}")?;
        if self.is_torn() {
            writeln!(f, "    TORN: under one lease a reader saw \"{FIRST}\" and then \"{SECOND}\"")?;
        }
        Ok(())
    }
}
