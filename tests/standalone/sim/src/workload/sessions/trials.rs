//! The tests of sessions that follow the load. Each causes only the faults that its promise is about, so it can bound the time.

use super::SESSION_HOLDS;
use super::guardian::Guardian;
use super::operator::Operator;
use crate::network::HostEnd;
use crate::plan::SessionTrial;
use crate::randomness::seeded_host;
use crate::report::RarePath;
use crate::simulation::{Death, Simulation};
use crate::workload::holders::{self, SURVIVES};
use kunci_client::{Client, Ending, HeldLock, InDoubt, Loss, State};
use kunci_core::command::Handover;
use kunci_process::Process;
use kunci_server::node::Founding;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a whole trial may take.
const ENDS_WITHIN: Duration = Duration::from_secs(90);
/// The TTL of a holder that is killed or stopped.
const SHORT_TTL: Duration = Duration::from_secs(3);
/// How long a waiter may take to see its grant after a session's end, with lost data sent again on the way.
const HANDED_OVER_WITHIN: Duration = Duration::from_millis(1_500);
/// How long a holder is disconnected: longer than the caller of a release waits.
const DISCONNECTED_FOR: Duration = Duration::from_secs(6);
/// A TTL that outlasts that time, and the client's pause before it connects again.
const LONG_TTL: Duration = Duration::from_secs(12);
/// The most new members that replace the old ones.
const NEW_MEMBERS: usize = 3;
/// The interval at which a condition is checked again.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

/// What happens to a holder under a guardian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Killed,
    KilledWithGuardian,
    Stopped,
}

/// Whether a holder can learn that its lease is forced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Told {
    Yes,
    No,
}

/// A guarded program with sessions, which is killed when this is dropped.
struct TrialProgram {
    sim: Simulation,
    name: String,
    process: Process,
    guardian: Guardian,
    client: Client,
}

/// Runs a trial on a cluster that is well.
pub(crate) async fn run(sim: &Simulation, trial: SessionTrial) {
    sim.tell(|| format!("trial: {trial:?}"));
    let done = async {
        sim.reset_policy().await;
        match trial {
            SessionTrial::HolderFaults => {
                let fates = [Fate::Killed, Fate::KilledWithGuardian, Fate::Stopped];
                let hand_overs = futures::future::join_all(fates.map(|fate| hand_over(sim, fate)));
                let forced = futures::future::join_all([Told::Yes, Told::No].map(|told| force(sim, told)));
                let (hand_overs, forced, disconnected) =
                    tokio::join!(biased; hand_overs, forced, disconnect(sim));
                hand_overs.into_iter().chain(forced).chain([disconnected]).collect()
            }
            SessionTrial::MembersReplaced => replace_members(sim).await,
        }
    };
    let done =
        timeout(ENDS_WITHIN, done).await.unwrap_or_else(|_| Err(format!("no end within {ENDS_WITHIN:?}")));
    if let Err(why) = done {
        sim.broken("l4_serves", || format!("the trial {trial:?} wasn't served: {why}"));
    }
}

/// `session_hand_over`: a lock passes on at once when the guardian reports its holder's death. Otherwise it passes on within the
/// TTL, and not while the holder could believe in it.
async fn hand_over(sim: &Simulation, fate: Fate) -> Result<(), String> {
    let (resource, leaders) = (format!("{fate:?}"), sim.counts().leader_changes);
    let holder = TrialProgram::start(sim, &format!("holder-{fate:?}"), sim.addresses()).await?;
    let waiter = TrialProgram::start(sim, &format!("waiter-{fate:?}"), sim.addresses()).await?;
    let lock = holder.acquire(&resource, SHORT_TTL).await?;
    let waiting = async { (waiter.acquire(&resource, SHORT_TTL).await, Instant::now()) };
    let befalling = async {
        sleep(Duration::from_millis(sim.random(&holder.name).between(1_000, 3_000))).await;
        let (now, remaining) = (Instant::now(), holder.process.enter(|| lock.remaining()));
        sim.trace().tell(&holder.name, || format!("is {fate:?}, with {remaining:?} left"));
        if fate == Fate::Stopped {
            holder.process.pause();
        } else {
            holder.kill();
        }
        if fate != Fate::Killed {
            return (now + remaining, now + SHORT_TTL);
        }
        holder.guardian.end_sessions(SHORT_TTL).await;
        (now, Instant::now())
    };
    let ((granted, at), (earliest, due)) = tokio::join!(biased; waiting, befalling);
    drop(granted?);
    // A new leader gives the session its grace. And an election may have cost the holder its lock before its fate.
    if sim.counts().leader_changes == leaders && !(earliest..=due + HANDED_OVER_WITHIN).contains(&at) {
        let [at, earliest, due] = [at, earliest, due].map(|time| time - sim.began());
        sim.broken("session_hand_over", || {
            format!(
                "the lock of a holder that is {fate:?} passes on at {at:?}: expected {earliest:?} to {due:?}"
            )
        });
    }
    Ok(())
}

/// `forced_hand_over`: a forced lock passes on as soon as its holder lets go. If the holder can't be told, it passes on within the TTL,
/// and not while the holder could believe in it.
async fn force(sim: &Simulation, told: Told) -> Result<(), String> {
    let (resource, leaders) = (format!("forced-{told:?}"), sim.counts().leader_changes);
    let holder = TrialProgram::start(sim, &format!("holder-{resource}"), sim.addresses()).await?;
    let waiter = TrialProgram::start(sim, &format!("waiter-{resource}"), sim.addresses()).await?;
    let lock = holder.acquire(&resource, LONG_TTL).await?;
    let waiting = async { (waiter.acquire(&resource, SHORT_TTL).await, Instant::now()) };
    let forcing = async {
        sleep(Duration::from_millis(sim.random(&holder.name).between(1_000, 5_000))).await;
        let (now, remaining) = (Instant::now(), holder.process.enter(|| lock.remaining()));
        if told == Told::No {
            holder.process.pause();
        }
        let mut operator = Operator::new(sim, &format!("operator-{resource}"));
        let forced = operator
            .force_release(lock.resource().as_str(), lock.grant_token().get(), Handover::AfterHolder)
            .await;
        if told == Told::No {
            return (now + remaining, now + LONG_TTL, Some(lock));
        }
        // A lost notification is made up for by the next keep. Below the feature level nothing is forced.
        let until = Instant::now() + LONG_TTL;
        while forced.is_some() && !holder.is_lost(&lock) && Instant::now() < until {
            sleep(AGAIN_AFTER).await;
        }
        holder.process.spawn(lock.release());
        (Instant::now(), Instant::now(), None)
    };
    let ((granted, at), (earliest, due, _lock)) = tokio::join!(biased; waiting, forcing);
    drop(granted?);
    if sim.counts().leader_changes == leaders && !(earliest..=due + HANDED_OVER_WITHIN).contains(&at) {
        let [at, earliest, due] = [at, earliest, due].map(|time| time - sim.began());
        sim.broken("forced_hand_over", || {
            format!("the lock {resource} passes on at {at:?}: expected {earliest:?} to {due:?}")
        });
    }
    Ok(())
}

/// A holder's connections are reset, so that one of its releases and the notification of a forced release are lost. Within a TTL
/// the release is repeated, the holder knows of its loss, and it still has its third lock.
async fn disconnect(sim: &Simulation) -> Result<(), String> {
    let holder = TrialProgram::start(sim, "disconnected", sim.addresses()).await?;
    let held = holder.acquire("held", LONG_TTL).await?;
    let forced = holder.acquire("forced", LONG_TTL).await?;
    let released = holder.acquire("released", LONG_TTL).await?;
    let (resource, mut random) = (released.resource().clone(), sim.random(&holder.name));
    for node in sim.names() {
        sim.network().refuse(&holder.name, &node);
        sim.network().break_all(&holder.name, &node, &mut random);
    }
    holder.process.spawn(released.release());
    let mut operator = Operator::new(sim, "trial-operator");
    let forcing =
        operator.force_release(forced.resource().as_str(), forced.grant_token().get(), Handover::Now);
    let until = Instant::now() + LONG_TTL;
    let (was_forced, ()) = tokio::join!(biased; forcing, sleep(DISCONNECTED_FOR));
    sim.names().iter().for_each(|node| sim.network().admit(&holder.name, node));
    let is_known = || was_forced.is_none() || holder.is_lost(&forced);
    let is_free = || {
        let holders = |table: &kunci_core::LockTable| table.view().status(&resource).holder_count;
        sim.leader().is_some_and(|(.., replica)| replica.local_view(holders).value == 0)
    };
    while !(is_known() && is_free()) && Instant::now() < until {
        sleep(AGAIN_AFTER).await;
    }
    let is_listed =
        matches!(holder.process.enter(|| forced.check()), Err(InDoubt::Lost(Loss::Ended(Ending::Unknown))));
    sim.counts().add_path(RarePath::LossListed, u64::from(is_listed));
    if !is_known() {
        sim.broken("session_losses", || format!("a forced release isn't known after {LONG_TTL:?}"));
    }
    if !is_free() {
        sim.broken("session_leaks", || format!("a released lock is still held after {LONG_TTL:?}"));
    }
    if holder.is_lost(&held) {
        sim.broken("renewing_holder", || {
            format!("a disconnect of {DISCONNECTED_FOR:?} has cost a session of {LONG_TTL:?}")
        });
    }
    Ok(())
}

/// `members_known`: a holder that was given one address keeps its lock while all members are replaced.
async fn replace_members(sim: &Simulation) -> Result<(), String> {
    let holder =
        TrialProgram::start(sim, "one-address", sim.addresses().into_iter().take(1).collect()).await?;
    let lock = holder.acquire("members", SURVIVES).await?;
    // The leader goes last, so that no redirect shows the client a new member.
    let (mut old, leader) = (sim.names(), sim.leader().map(|(name, ..)| name));
    old.sort_by_key(|name| Some(name) == leader.as_ref());
    for (place, name) in old.iter().enumerate() {
        if old.len() - place <= NEW_MEMBERS {
            let new = sim.add_machine();
            sim.start(&new, Founding::WhenAsked);
            sim.admit(&new, None).await;
        }
        let _claimed = sim.claim_named(name);
        sim.expel(sim.replica(name).ok_or_else(|| format!("{name} is dead"))?.node_id()).await;
        sim.kill(name, Death::Process);
        sim.remove_machine(name);
    }
    // Only a keep that was sent after the last old member's end can move the deadline beyond this.
    let beyond = Instant::now() + SURVIVES;
    while Instant::now() + holder.process.enter(|| lock.remaining()) < beyond && !holder.is_lost(&lock) {
        sleep(AGAIN_AFTER).await;
    }
    if holder.is_lost(&lock) {
        sim.broken("members_known", || format!("a holder loses its lock when {old:?} are replaced"));
    }
    sim.counts().add_path(RarePath::MembersReplaced, 1);
    Ok(())
}

impl TrialProgram {
    async fn start(sim: &Simulation, name: &str, addresses: Vec<String>) -> Result<Self, String> {
        let process =
            seeded_host(sim.plan().seed, name).with_network(sim.network().attach_host(name)).start(name);
        let guardian = Guardian::of(sim, name);
        // The builder takes the clock of the process that makes it.
        let connecting = process.enter(|| holders::builder(sim, name)).sessions(true).connect(addresses);
        let client = process.run(connecting).await.map_err(|_| format!("{name} panicked"))?;
        let client = client.map_err(|error| format!("{name} doesn't connect: {error}"))?;
        Ok(Self { sim: sim.clone(), name: name.to_owned(), process, guardian, client })
    }

    async fn acquire(&self, resource: &str, ttl: Duration) -> Result<HeldLock, String> {
        let asked = self.client.lock(format!("{SESSION_HOLDS}trial/{resource}")).ttl(ttl).wait(ENDS_WITHIN);
        let lock = self.process.run(asked.acquire()).await.map_err(|_| format!("{} panicked", self.name))?;
        lock.map_err(|error| format!("{} doesn't get {resource}: {error}", self.name))
    }

    fn is_lost(&self, lock: &HeldLock) -> bool {
        self.process.enter(|| lock.state()) == State::Lost
    }

    fn kill(&self) {
        if !self.process.is_killed() {
            self.sim.network().detach_host(&self.name, HostEnd::Process);
            self.process.kill();
        }
    }
}

impl Drop for TrialProgram {
    fn drop(&mut self) {
        self.kill();
    }
}
