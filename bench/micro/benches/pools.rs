//! Compares a hand-off in a pool of 256 with that of a plain lock, each with 1,000 waiters:
//! `cargo bench --package kunci-microbench --bench pools`.
//!
//! Each entry is decoded, applied and dropped, as a replica does it. After each hand-off a new waiter joins the queue.
#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a tool for measuring")]

mod clock;
mod filled;

use clock::{median, timed};
use filled::{at, first, release};
use kunci_core::FeatureLevel;
use kunci_core::LockTable;
use kunci_core::command::{Command, Entry, RaiseFeatureLevel};
use kunci_types::{LockSet, ResourceName, Wait};
use std::time::Duration;

const MEMBERS: u64 = 256;
const WAITERS: u64 = 1_000;
const ROUNDS: usize = 11;
const HAND_OFFS_PER_ROUND: u32 = 2_000;

/// A table in which all of `locks` are held and wanted. Requests are numbered in order of arrival.
struct Queue {
    table: LockTable,
    locks: LockSet,
    oldest: u64,
    next: u64,
}

impl Queue {
    fn new(locks: LockSet) -> Self {
        let mut table = LockTable::new();
        table.apply(&at(
            0,
            vec![Command::RaiseFeatureLevel(RaiseFeatureLevel { level: FeatureLevel::NEWEST })],
        ));
        let mut queue = Self { table, locks, oldest: 0, next: 0 };
        for _ in 0..queue.locks.resources().len() as u64 + WAITERS {
            queue.join();
        }
        queue
    }

    fn apply(&mut self, command: Command) -> Duration {
        let bytes = at(0, vec![command]).encode();
        timed(|| self.table.apply(&Entry::decode(&bytes).unwrap()))
    }

    fn join(&mut self) -> Duration {
        let mut command = first(self.next, Wait::UpToMs(60_000));
        if let Command::Acquire(acquire) = &mut command {
            acquire.locks = self.locks.clone();
        }
        self.next += 1;
        self.apply(command)
    }

    fn hand_off(&mut self) -> Duration {
        let view = self.table.view();
        let token = |name: &&ResourceName| view.status(name).holder.unwrap().token;
        let longest_held = self.locks.resources().iter().min_by_key(token).unwrap().clone();
        let mut command = release(self.oldest, 0);
        if let Command::Release(release) = &mut command {
            release.resource = longest_held;
        }
        self.oldest += 1;
        self.apply(command)
    }

    /// The mean times of a hand-off and of joining the queue.
    fn round(&mut self) -> [Duration; 2] {
        let (mut hand_offs, mut joins) = (Duration::ZERO, Duration::ZERO);
        for _ in 0..HAND_OFFS_PER_ROUND {
            hand_offs += self.hand_off();
            joins += self.join();
        }
        assert_eq!(self.table.waiter_count(), WAITERS, "the work isn't what it is meant to be");
        [hand_offs, joins].map(|time| time / HAND_OFFS_PER_ROUND)
    }
}

fn main() {
    let member = |number| ResourceName::from_log(&format!("gpu/{number}"));
    let pool = LockSet::any((0..MEMBERS).map(member).collect(), 1).unwrap();
    let mut queues = [member(0).into(), pool].map(Queue::new);
    let rounds: Vec<_> = (0..ROUNDS).map(|_| queues.each_mut().map(Queue::round)).collect();
    println!("{:<16}{:>10}{:>10}{:>8}", "", "plain", "pool", "ratio");
    for (step, what) in ["hand-off", "join the queue"].into_iter().enumerate() {
        let [plain, pool] = [0, 1].map(|queue| median(rounds.iter().map(|round| round[queue][step])));
        println!("{what:<16}{plain:>10.2?}{pool:>10.2?}{:>8.1}", pool.div_duration_f64(plain));
    }
}
