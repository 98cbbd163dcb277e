//! Follows this node's term as a quorum leader: takes over, starts the clock, publishes who leads, and steps down.
//!
//! The takeover is the entry with which a new leader begins to serve. "The library" is the consensus library. This file changes
//! the lock table only through the log.

use super::Quorum;
use crate::lead::{Lead, NoLead};
use crate::leadership::clock::SAMPLE_EVERY;
use crate::leadership::own_entry;
use crate::leadership::term::LeaderPhase;
use crate::measures::Measures;
use crate::members::membership::Membership;
use crate::raft_types::TypeConfig;
use kunci_core::command::{Command, RaiseRevision};
use kunci_process::timeout;
use kunci_types::{NodeId, RaftTerm};
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::{RaftMetrics, ServerState};
use std::sync::Arc;
use tokio::time::Instant;

/// The library's state, as far as a leader's term depends on it.
struct RaftView {
    /// The raft term in which this node leads.
    leads_in: Option<RaftTerm>,
    /// The term, and who leads in it.
    led: (RaftTerm, Option<NodeId>),
    /// Whether this node leads, and a quorum keeps up with it.
    has_quorum: bool,
    fatal: Option<String>,
}

/// What the metrics about elections need to remember of the last leader.
#[derive(Default)]
struct LeaderTimings {
    /// The last term with a leader, and that leader.
    led: Option<(RaftTerm, NodeId)>,
    /// Since when this node leads without serving.
    elected: Option<Instant>,
}

impl LeaderTimings {
    fn look(&mut self, measures: &Measures, view: &RaftView) {
        if let (term, Some(leader)) = view.led
            && self.led.is_none_or(|(seen, _)| seen < term)
        {
            measures.elections.count();
            if self.led.is_some_and(|(_, before)| before != leader) {
                measures.leader_changes.count();
            }
            self.led = Some((term, leader));
            self.elected = view.leads_in.map(|_| kunci_process::now());
        }
    }

    fn took_over(&mut self, measures: &Measures) {
        if let Some(elected) = self.elected.take() {
            measures.takeover.record_time(kunci_process::now().saturating_duration_since(elected));
        }
    }
}

/// Runs until the replica stops or fails.
pub(crate) async fn watch(quorum: Arc<Quorum>) {
    let (parts, mut metrics) = (&quorum.parts, quorum.raft.metrics());
    let mut tick = kunci_process::interval(SAMPLE_EVERY);
    let (mut serves_in, mut tries) = (None, TakeOverTries::default());
    let mut memberships = None;
    let mut measured = LeaderTimings::default();
    // The metrics change several times for each entry. While the same leader serves, only the roles matter between ticks. They
    // are published before the others, so after a change all metrics are watched until the next tick.
    let (mut roles, mut is_settled) = (RoleWatch::new(&quorum), false);
    loop {
        let ticked = tokio::select! {
            biased;
            // The tick comes first, since under load the metrics change all the time.
            _ = tick.tick() => true,
            () = roles.changed(), if is_settled => false,
            changed = metrics.changed(), if !is_settled => match changed {
                Ok(()) => false,
                Err(_) => break,
            },
        };
        let view = {
            let metrics = metrics.borrow_watched();
            let newest = [&metrics.membership_config, &metrics.committed_membership_config];
            if memberships.as_ref().is_none_or(|known: &[_; 2]| known.each_ref() != newest) {
                memberships = Some(newest.map(Arc::clone));
                let Membership { members, in_force, .. } = Membership::of(&metrics);
                parts.roster.note_committed(in_force.members);
                parts.roster.update(members);
            }
            quorum.view(&metrics)
        };
        #[cfg(kunci_inject)]
        if let Some(term) = view.leads_in {
            crate::injected::show(|watching| watching.leads(term, parts.me.node_id));
        }
        if let Some(fatal) = view.fatal {
            parts.tasks.fail(fatal);
            break;
        }
        measured.look(&parts.machine.measures, &view);
        if serves_in.is_some() && view.leads_in != serves_in {
            serves_in = None;
            tracing::info!("this node leads no more");
            quorum.step_down(LeaderPhase::NotLeading, &metrics.borrow_watched());
        } else if serves_in.is_some() && !view.has_quorum {
            serves_in = None;
            tracing::warn!("no quorum of the members is reached: nothing is acknowledged until one is again");
            quorum.step_down(LeaderPhase::WithoutQuorum, &metrics.borrow_watched());
        }
        let due = tries.next(ticked, view.leads_in.filter(|_| serves_in.is_none() && view.has_quorum));
        if let Some(term) = due
            && quorum.take_over(term).await
        {
            serves_in = Some(term);
            measured.took_over(&parts.machine.measures);
            tracing::info!(term = term.get(), "took over as leader");
        } else if view.leads_in.is_none() && parts.leadership.term.phase() == LeaderPhase::WithoutQuorum {
            quorum.step_down(LeaderPhase::NotLeading, &metrics.borrow_watched());
        }
        quorum.say_who_leads(&metrics.borrow_watched());
        is_settled = ticked && !matches!(parts.leadership.lead(), Lead::Nobody { .. });
        if ticked {
            quorum.on_tick().await;
        }
    }
    quorum.step_down(LeaderPhase::NotLeading, &metrics.borrow_watched());
}

/// Watches the vote, the leader and the members.
struct RoleWatch {
    metrics: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    seen: RaftServerMetrics<TypeConfig>,
}

impl RoleWatch {
    fn new(quorum: &Quorum) -> Self {
        let metrics = quorum.raft.server_metrics();
        let seen = metrics.borrow_watched().clone();
        Self { metrics, seen }
    }

    /// Waits for a change, or for the end of the library. Cancel-safe.
    async fn changed(&mut self) {
        while self.metrics.changed().await.is_ok() {
            let now = self.metrics.borrow_watched();
            // At a follower, this time changes with each request.
            self.seen.last_leader_contact = now.last_leader_contact;
            if *now != self.seen {
                self.seen = now.clone();
                return;
            }
        }
    }
}

/// Decides when the next try to take over is due.
#[derive(Debug, Default)]
struct TakeOverTries {
    tried_in: Option<RaftTerm>,
}

impl TakeOverTries {
    /// The term to take over now. `could` is the term that this node could take over. A failed try changes the metrics,
    /// which must not cause the next try at once: only a tick does.
    fn next(&mut self, ticked: bool, could: Option<RaftTerm>) -> Option<RaftTerm> {
        let due = could.filter(|_| ticked || self.tried_in != could);
        self.tried_in = could;
        due
    }
}

impl Quorum {
    fn view(&self, metrics: &RaftMetrics<TypeConfig>) -> RaftView {
        let leads =
            metrics.state == ServerState::Leader && metrics.current_leader == Some(self.parts.me.node_id);
        let term = RaftTerm::new(metrics.current_term);
        RaftView {
            leads_in: leads.then_some(term),
            led: (term, metrics.current_leader),
            has_quorum: leads && self.has_quorum(metrics),
            fatal: metrics.running_state.as_ref().err().map(ToString::to_string),
        }
    }

    /// Begins the term: applies all entries of earlier terms, then the takeover, then starts the clock at the log's
    /// time.
    pub(crate) async fn take_over(&self, term: RaftTerm) -> bool {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::TakeOverLate) {
            kunci_process::sleep(std::time::Duration::from_secs(6)).await;
        }
        self.parts.machine.leads_in(term);
        let begun = timeout(self.timeouts.take_over, async {
            self.applied_in(term).await?;
            let (now, revision) =
                self.parts.machine.view(|state| (state.table.now(), state.table.revision()));
            let mut commands = vec![Command::TakeOver];
            commands.extend(self.parts.raise_at_takeover());
            let floor = self.floor_at_takeover();
            if revision < floor {
                commands.push(Command::RaiseRevision(RaiseRevision { floor }));
            }
            self.submit(own_entry(now, commands), term).await?.written().await.ok()?;
            // A leader must not serve if the revision couldn't be raised to the floor: its tokens would be too small.
            self.parts.machine.view(|state| (state.table.revision() >= floor).then(|| state.table.now()))
        })
        .await;
        match begun {
            Ok(Some(start)) => {
                debug_assert_ne!(
                    self.parts.leadership.term.phase(),
                    LeaderPhase::Serving,
                    "a term begins after the last has ended"
                );
                self.parts.leadership.term.begin(term, start);
                self.parts.leadership.hold_time_until_confirmed();
                true
            }
            Ok(None) | Err(_) => false,
        }
    }

    /// Waits until an entry of this term is applied, and so everything that earlier leaders committed. Until then the library
    /// can't commit, although it reports this node as the leader. `None` when the library has stopped.
    async fn applied_in(&self, term: RaftTerm) -> Option<()> {
        let mut metrics = self.raft.metrics();
        while metrics.borrow_watched().last_applied.is_none_or(|applied| applied.leader_id.term != term.get())
        {
            metrics.changed().await.ok()?;
        }
        Some(())
    }

    /// Stops serving. Published at once, since the next step may be a takeover, which takes time.
    pub(crate) fn step_down(&self, phase: LeaderPhase, metrics: &RaftMetrics<TypeConfig>) {
        self.parts.leadership.end_term(phase);
        self.say_who_leads(metrics);
    }

    pub(crate) fn say_who_leads(&self, metrics: &RaftMetrics<TypeConfig>) {
        let (leadership, mut followed) = (&self.parts.leadership, None);
        leadership.publish_lead(|before| {
            followed = self.followed(metrics);
            followed.clone().unwrap_or_else(|| self.leaderless(before))
        });
        leadership.publish_term(followed, RaftTerm::new(metrics.current_term));
    }

    fn followed(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<Lead> {
        let roster = &self.parts.roster;
        let leader = metrics.current_leader.filter(|leader| *leader != self.parts.me.node_id)?;
        let member = roster.member(leader)?;
        if roster.silent_for(leader).is_none_or(|silent| silent > self.timeouts.leader_silent) {
            return None;
        }
        roster.note_followed();
        Some(Lead::At { node_id: leader, address: member.address })
    }

    fn leaderless(&self, before: &Lead) -> Lead {
        before.then_nobody(match before {
            _ if self.parts.roster.is_removed() => NoLead::Removed,
            Lead::Nobody { since, .. } if kunci_process::since(*since) > self.timeouts.leaderless => {
                NoLead::NoQuorum
            }
            _ => NoLead::Electing,
        })
    }

    async fn on_tick(&self) {
        self.parts.roster.note_ids_used(self.ids_applied());
        self.parts.leadership.keep_time();
        self.note_acknowledged();
        self.keep_log_short().await;
    }

    /// Asks the library for snapshots and purges, one step for each tick. Failures show in its running state.
    async fn keep_log_short(&self) {
        if self.parts.log_length.is_snapshot_due() {
            drop(self.raft.trigger().snapshot().await);
        }
        let upto = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            self.parts.log_length.purge_upto(metrics.purged, metrics.snapshot)
        };
        if let Some(upto) = upto {
            let covered = self.parts.snapshots.newest().and_then(|newest| newest.meta().last_log_id);
            debug_assert!(
                covered.is_some_and(|covered| upto <= covered.index),
                "entry {upto} is purged only behind a snapshot on disk"
            );
            drop(self.raft.trigger().purge_log(upto).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_takeover_is_retried_only_at_the_next_tick_or_in_a_new_term() {
        let mut tries = TakeOverTries::default();
        assert_eq!(tries.next(false, None), None);
        assert_eq!(
            tries.next(false, Some(RaftTerm::new(3))),
            Some(RaftTerm::new(3)),
            "a new term begins without a wait"
        );
        for _ in 0..1_000 {
            assert_eq!(
                tries.next(false, Some(RaftTerm::new(3))),
                None,
                "what the try itself changed is no reason for the next"
            );
        }
        assert_eq!(tries.next(true, Some(RaftTerm::new(3))), Some(RaftTerm::new(3)));
        assert_eq!(
            tries.next(false, Some(RaftTerm::new(5))),
            Some(RaftTerm::new(5)),
            "another term is another matter"
        );
        assert_eq!(tries.next(false, None), None);
        assert_eq!(
            tries.next(false, Some(RaftTerm::new(5))),
            Some(RaftTerm::new(5)),
            "so is one whose quorum came back"
        );
    }
}
