//! Carries out what `promotion` decides: gathers the facts, begins and ends this node's terms, and notifies the other nodes.
//!
//! It also detects that this process has stalled. It never waits for a disk or another node, so it keeps running when they
//! hang.

use super::Priority;
use super::block::{Block, BlockUse};
use super::links::REPORT_EVERY;
use super::promotion::{LeadChange, NodeFacts, Promotion};
use super::standing::{NodeStanding, PriorityRole};
use crate::lead::{Lead, NoLead};
use crate::leadership::clock::SAMPLE_EVERY;
use crate::leadership::own_entry;
use crate::leadership::term::LeaderPhase;
use crate::priority::BLOCKS_A_DAY_MAX;
use kunci_core::command::{Command, RaiseRevision};
use kunci_process::Moment;
use kunci_types::{LogIndex, NodeId, RaftTerm};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

/// A process that didn't run for this long may have been considered dead: the others wait for 1 s, and it reports to them
/// every 200 ms.
const STALL_MAX: Duration = Duration::from_millis(750);

/// The task that decides.
pub(super) struct PriorityLoop<'a> {
    priority: &'a Priority,
    promotion: Promotion,
    /// By `kunci_process::boot_now`, which counts a suspend too.
    stepped_at: Moment,
    reported_at: Instant,
    /// The block of tokens and the leader at the last update of the metrics.
    measured: (Block, Option<NodeId>),
}

impl<'a> PriorityLoop<'a> {
    pub(super) fn new(priority: &'a Priority, promotion: Promotion) -> Self {
        let block = Block::of_index(priority.standing.borrow().index);
        let (stepped_at, reported_at) = (kunci_process::boot_now(), kunci_process::now());
        Self { priority, promotion, stepped_at, reported_at, measured: (block, None) }
    }

    /// Runs for ever.
    pub(super) async fn run(mut self) {
        let mut tick = kunci_process::interval(SAMPLE_EVERY);
        loop {
            tokio::select! {
                biased;
                _ = tick.tick() => {}
                () = self.priority.facts_changed.notified() => {}
            }
            self.notice_stall();
            self.step();
            self.priority.parts.leadership.keep_time();
        }
    }

    /// Resigns if this process has stalled, because another node may have led and died meanwhile.
    fn notice_stall(&mut self) {
        let now = kunci_process::boot_now();
        let stalled = now.since(std::mem::replace(&mut self.stepped_at, now));
        if stalled >= STALL_MAX {
            tracing::warn!(
                ms = stalled.as_millis(),
                "this process has stood still: it listens to the others before it goes on"
            );
            self.priority.links.listen_anew();
            self.resign();
        }
    }

    fn step(&mut self) {
        let priority = self.priority;
        if std::mem::take(&mut priority.signals().has_merged) {
            self.promotion.merged();
        }
        let mut facts = self.facts();
        if priority.parts.leadership.term.phase() != LeaderPhase::NotLeading {
            priority.history.lead_until(Some(self.stepped_at.plus(STALL_MAX)));
        }
        if let Some(change) = self.promotion.step(&facts) {
            self.carry_out(change);
            facts = self.facts();
        }
        let (heard, exchange) = (self.promotion.heard(), self.promotion.exchange(&facts));
        priority.heard.send_if_modified(|before| std::mem::replace(before, heard) != heard);
        priority.exchange.send_if_modified(|before| std::mem::replace(before, exchange) != exchange);
        let standing = self.promotion.standing(&facts);
        self.tell(standing, &facts);
        self.publish_lead(standing.role, &facts);
    }

    fn facts(&self) -> NodeFacts {
        let (parts, others) = (&self.priority.parts, self.priority.links.sightings());
        let is_steady = others.leader().is_some_and(|(_, leader)| leader.role == PriorityRole::Leader);
        // Set `awaits_entries` and read the signals before reading the index. Then no new entry goes unnoticed, and a successor
        // is reported only together with the index of the last entry.
        self.priority.awaits_entries.store(!is_steady, Ordering::SeqCst);
        let signals = *self.priority.signals();
        let state = parts.machine.answered(|_| ());
        NodeFacts {
            now: kunci_process::now(),
            others,
            index: state.position.index,
            used: BlockUse::at(state.position.index, state.revision),
            on_disk: signals.on_disk,
            is_fit: !signals.is_leaving && !parts.disk.is_stuck(),
            source: signals.source,
            is_in_sync: signals.is_in_sync,
            successor: signals.successor,
        }
    }

    fn carry_out(&mut self, change: LeadChange) {
        let Priority { parts, history, .. } = self.priority;
        let applied_time = || parts.machine.view(|state| state.table.now());
        let begin = |block: Block, then: Vec<Command>| {
            let raise = Some(Command::RaiseRevision(RaiseRevision { floor: block.floor() }));
            #[cfg(kunci_inject)]
            let raise = raise.filter(|_| !crate::injected::is(crate::injected::Bug::TokensGoOn));
            let entry = own_entry(
                parts.leadership.term.now().unwrap_or_else(applied_time),
                raise.into_iter().chain(then).collect(),
            );
            history.append(entry, Some(block)).is_ok()
        };
        match change {
            LeadChange::TakeOver(block) => {
                history.lead_until(Some(self.stepped_at.plus(STALL_MAX)));
                if !begin(block, [Command::TakeOver].into_iter().chain(parts.raise_at_takeover()).collect()) {
                    return self.resign();
                }
                parts.leadership.term.begin(RaftTerm::new(block.0), applied_time());
                tracing::info!(block = block.0, "took over as leader");
            }
            LeadChange::Raise(block) if begin(block, Vec::new()) => {
                tracing::info!(block = block.0, "went on in a new block of tokens");
            }
            LeadChange::Raise(_) => self.resign(),
            LeadChange::StepDown => self.step_down(),
            LeadChange::OutOfBlocks => parts.tasks.fail("the blocks of tokens are used up".to_owned()),
        }
    }

    fn resign(&mut self) {
        self.promotion.resign();
        self.step_down();
    }

    fn step_down(&self) {
        let Priority { parts, history, .. } = self.priority;
        history.lead_until(None);
        if parts.leadership.term.phase() != LeaderPhase::NotLeading {
            tracing::info!("this node leads no more");
            parts.leadership.end_term(LeaderPhase::NotLeading);
        }
    }

    /// Reports this node's state to the others if it has changed or a report is due. While there is a leader, a new index alone
    /// doesn't count as a change: it changes all the time, and no node waits for it.
    fn tell(&mut self, standing: NodeStanding, facts: &NodeFacts) {
        let is_due = std::mem::take(&mut self.priority.signals().is_asked)
            || facts.now >= self.reported_at + REPORT_EVERY;
        let is_led = standing.role == PriorityRole::Leader || facts.others.leader().is_some();
        let is_reported = self.priority.standing.send_if_modified(|before| {
            let index =
                if is_led && before.index > LogIndex::default() { standing.index } else { before.index };
            let changes = NodeStanding { index, ..*before } != standing;
            *before = standing;
            changes || is_due
        });
        if is_reported {
            self.reported_at = facts.now;
        }
    }

    fn publish_lead(&mut self, role: PriorityRole, facts: &NodeFacts) {
        let parts = &self.priority.parts;
        // Name no leader until this node's holders are merged into it: it doesn't know them yet, so their renewals must wait.
        let followed =
            facts.others.leader().map(|(id, _)| id).filter(|_| matches!(role, PriorityRole::Follower { .. }));
        parts.leadership.publish_lead(|before| {
            let at = followed.and_then(|node_id| {
                Some(Lead::At { node_id, address: parts.roster.member(node_id)?.address })
            });
            at.unwrap_or_else(|| before.then_nobody(NoLead::Electing))
        });
        let (block, leader) =
            (Block::of_index(facts.index), role.leads().then_some(parts.me.node_id).or(followed));
        let (block_before, leader_before) = std::mem::replace(&mut self.measured, (block, leader));
        self.measured.1 = leader.or(leader_before);
        if leader.zip(leader_before).is_some_and(|(leader, before)| leader != before) {
            parts.machine.measures.leader_changes.count();
        }
        if block != block_before {
            parts.machine.measures.elections.count();
            if self.priority.count_block() == BLOCKS_A_DAY_MAX {
                tracing::warn!(
                    "{BLOCKS_A_DAY_MAX} blocks of tokens have begun within a day: a node or the network keeps failing"
                );
            }
        }
    }
}
