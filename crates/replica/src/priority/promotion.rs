//! The rules by which a node of a priority cluster takes the lead and steps down.
//!
//! This code uses no clock, disk or connection. All input arrives as `NodeFacts`.
//!
//! ```text
//! Following ──► Promoting ──► Leading ──► Merging ──► Following
//!     ▲ ────────────┘            │ after a hand-over or a stall
//!     └──────────────────────────┘
//! ```
//!
//! A block is a range of fencing tokens that belongs to one node; a leader takes a new block before it serves. An earlier node is
//! one that comes earlier in `peers`, and so has a higher priority. In a merge, a node that has stepped down sends its holders to
//! the leader that stays.

#[cfg(test)]
mod tests;

use super::block::{Block, BlockBudget, BlockUse};
use super::standing::{NodeStanding, PriorityRole, Sighting, Sightings};
use kunci_types::{LogIndex, NodeId};
use std::time::Duration;
use tokio::time::Instant;

/// After a start a node waits this long for the others, one of which may have a newer state.
pub(super) const LISTENS_FOR: Duration = Duration::from_secs(2);
/// Before it takes the lead, a node waits this long for each earlier node that is silent, since that one may be taking it too.
const TURN: Duration = Duration::from_millis(250);
/// How long a node waits for the others to confirm that they have recorded its new block on their disks.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_millis(100);
/// A leader steps down when other nodes have reported an earlier leader for this long. That is longer than they take to notice
/// that a leader has died.
const HEARD_BY_OTHERS_FOR: Duration = Duration::from_millis(1_500);
/// The least time between two blocks that a node takes while it leads.
const RAISES_APART: Duration = Duration::from_millis(500);
/// A node that has stepped down gives up the merge and discards its holders after this time, because their leases can't expire
/// meanwhile.
const MERGED_WITHIN: Duration = Duration::from_secs(10);

/// Everything that a decision depends on.
#[derive(Clone, Debug)]
pub(super) struct NodeFacts {
    pub(super) now: Instant,
    pub(super) others: Sightings,
    /// The last entry of this node's state; 0 without a state.
    pub(super) index: LogIndex,
    pub(super) used: BlockUse,
    /// The largest block that this node has heard of and recorded on its disk.
    pub(super) on_disk: Block,
    /// Whether this node's disk works and the node isn't about to stop.
    pub(super) is_fit: bool,
    /// The node whose entries this node is receiving.
    pub(super) source: Option<NodeId>,
    /// Whether this node has caught up with `source`.
    pub(super) is_in_sync: bool,
    /// The node to which this node is handing leadership over.
    pub(super) successor: Option<NodeId>,
}

/// What the node must do at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeadChange {
    /// Begin to serve, in this block.
    TakeOver(Block),
    /// Go on serving, in this block.
    Raise(Block),
    StepDown,
    /// This node can never lead again.
    OutOfBlocks,
}

/// The connection that this node must keep to another node: to receive its entries, or to merge into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exchange {
    Follow(NodeId),
    MergeInto(NodeId),
}

/// The decisions of one node.
#[derive(Clone, Debug)]
pub(super) struct Promotion {
    me: NodeId,
    stage: PromotionStage,
    /// The largest block that it has heard of or taken. It isn't on disk before `NodeFacts::on_disk` says so.
    heard: Block,
    /// The block that this node skipped ahead to because it has no state, and may have forgotten blocks that it used.
    gone_ahead_to: Option<Block>,
    listens_until: Instant,
    budget: BlockBudget,
}

#[derive(Clone, Copy, Debug)]
enum PromotionStage {
    /// Holds the time since which no other node has kept this one from taking the lead.
    Following(Option<Instant>),
    Promoting(BlockClaim),
    Leading(LeadingStage),
    /// Merges until this time at the latest.
    Merging(Instant),
}

#[derive(Clone, Copy, Debug)]
struct LeadingStage {
    block: Block,
    next: Option<BlockClaim>,
    raises_from: Instant,
    /// Since when others have heard an earlier leader.
    outranked_since: Option<Instant>,
}

/// A block that this node has taken and doesn't use yet.
#[derive(Clone, Copy, Debug)]
struct BlockClaim {
    block: Block,
    announced_at: Option<Instant>,
}

impl BlockClaim {
    /// Whether the block may be used: it is on this node's disk, and the others have recorded it or `ACKNOWLEDGED_WITHIN` is
    /// over.
    fn poll_ready(&mut self, facts: &NodeFacts) -> bool {
        #[cfg(kunci_inject)]
        if crate::injected::is(crate::injected::Bug::BlockNotOnDisk) {
            return true;
        }
        if facts.on_disk < self.block {
            return false;
        }
        let announced_at = *self.announced_at.get_or_insert(facts.now);
        facts.others.heard().all(|(_, other)| other.heard >= self.block)
            || facts.now >= announced_at + ACKNOWLEDGED_WITHIN
    }
}

impl Promotion {
    /// Starts as a follower that knows the blocks up to `heard`. It doesn't take the lead before `listens_until`, unless it hears
    /// a leader or all other nodes first.
    pub(super) fn new(me: NodeId, heard: Block, now: Instant, listens_until: Instant) -> Self {
        let (stage, budget) = (PromotionStage::Following(None), BlockBudget::whole(now));
        Self { me, stage, heard, gone_ahead_to: None, listens_until, budget }
    }

    /// The block that must be written to disk.
    pub(super) const fn heard(&self) -> Block {
        self.heard
    }

    /// Decides what to do next. Call it whenever the facts change, and regularly as time passes.
    pub(super) fn step(&mut self, facts: &NodeFacts) -> Option<LeadChange> {
        self.hear(facts);
        match self.stage {
            PromotionStage::Following(free_since) => self.follow(facts, free_since),
            PromotionStage::Promoting(claim) => self.promote(facts, claim),
            PromotionStage::Leading(leading) => self.lead(facts, leading),
            PromotionStage::Merging(until) => {
                let has_leader =
                    facts.others.leader().is_some() || facts.others.claimant_of_others(self.me).is_some();
                if facts.now >= until || !has_leader {
                    self.resign();
                }
                None
            }
        }
    }

    /// Makes this node a follower, whatever it was.
    pub(super) fn resign(&mut self) {
        self.stage = PromotionStage::Following(None);
    }

    /// Notes that the leader has this node's holders.
    pub(super) fn merged(&mut self) {
        if let PromotionStage::Merging(_) = self.stage {
            self.resign();
        }
    }

    /// The state that this node reports to the others.
    pub(super) fn standing(&self, facts: &NodeFacts) -> NodeStanding {
        let role = match self.stage {
            PromotionStage::Following(_) => {
                PriorityRole::Follower { in_sync_with: facts.source.filter(|_| facts.is_in_sync) }
            }
            PromotionStage::Promoting(_) => PriorityRole::Promoting,
            PromotionStage::Leading(_) => {
                facts.successor.map_or(PriorityRole::Leader, PriorityRole::HandingOver)
            }
            PromotionStage::Merging(_) => PriorityRole::Merging,
        };
        let hears = facts.others.first_claimant().or(ended_source(facts));
        NodeStanding { role, heard: facts.on_disk, index: facts.index, can_lead: self.can_lead(facts), hears }
    }

    pub(super) fn exchange(&self, facts: &NodeFacts) -> Option<Exchange> {
        let leader = facts.others.leader();
        match self.stage {
            PromotionStage::Following(_) => {
                let (source, standing) = match (leader, ended_source(facts)) {
                    (None, Some(ended)) => return Some(Exchange::Follow(ended)),
                    _ => leader.or_else(|| newer_state(facts))?,
                };
                // Once a node has a state it may lead, so by then another disk must know how far it has skipped ahead.
                let is_known =
                    self.gone_ahead_to.is_some_and(|block| standing.heard.min(facts.on_disk) >= block);
                (has_state(facts.index) || is_known).then_some(Exchange::Follow(source))
            }
            PromotionStage::Merging(_) => leader.map(|(id, _)| Exchange::MergeInto(id)),
            PromotionStage::Promoting(_) | PromotionStage::Leading(_) => None,
        }
    }

    fn hear(&mut self, facts: &NodeFacts) {
        let of_others = facts.others.heard().map(|(_, other)| other.heard);
        self.heard = of_others.fold(self.heard.max(Block::of_index(facts.index)), Block::max);
        let meets_state = facts.others.heard().any(|(_, other)| has_state(other.index));
        if !has_state(facts.index) && meets_state && self.gone_ahead_to.is_none() {
            self.heard = self.heard.after_loss();
            self.gone_ahead_to = Some(self.heard);
        }
        if facts.others.leader().is_some() || facts.others.heard().count() == facts.others.0.len() {
            self.listens_until = self.listens_until.min(facts.now);
        }
    }

    fn can_lead(&self, facts: &NodeFacts) -> bool {
        let has_state = has_state(facts.index);
        #[cfg(kunci_inject)]
        let has_state = has_state || crate::injected::is(crate::injected::Bug::EmptyNodePromotes);
        has_state && facts.is_fit && self.budget.has_one(facts.now)
    }

    fn follow(&mut self, facts: &NodeFacts, free_since: Option<Instant>) -> Option<LeadChange> {
        let free_since = self.is_next(facts).then(|| free_since.unwrap_or(facts.now));
        self.stage = PromotionStage::Following(free_since);
        let silent_before = facts.others.0.range(..self.me).filter(|(_, other)| **other == Sighting::Silent);
        let turns = TURN * u32::try_from(silent_before.count()).unwrap_or(0);
        let is_due = free_since.is_some_and(|since| facts.now >= self.listens_until.max(since + turns));
        if !(self.can_lead(facts) && (is_due || self.is_successor(facts))) {
            return None;
        }
        let Some(claim) = self.claim(facts) else { return Some(LeadChange::OutOfBlocks) };
        self.stage = PromotionStage::Promoting(claim);
        None
    }

    /// Whether it is this node's turn: no node hears a leader, no earlier node can lead, and no node has entries that this one
    /// lacks.
    fn is_next(&self, facts: &NodeFacts) -> bool {
        let others = &facts.others;
        others.first_claimant().or(others.claimant_of_others(self.me)).or(ended_source(facts)).is_none()
            && others.0.values().all(|other| *other != Sighting::Unknown)
            && others.heard().all(|(id, other)| id > self.me || !other.can_lead)
            && newer_state(facts).is_none()
    }

    /// Whether the leader hands over to this node, which has its last entry.
    fn is_successor(&self, facts: &NodeFacts) -> bool {
        facts.others.leader().is_some_and(|(_, leader)| {
            let has_all = leader.index == facts.index;
            #[cfg(kunci_inject)]
            let has_all = has_all || crate::injected::is(crate::injected::Bug::HandOverWithoutWaiting);
            leader.role == PriorityRole::HandingOver(self.me) && has_all
        })
    }

    fn claim(&mut self, facts: &NodeFacts) -> Option<BlockClaim> {
        self.heard = self.heard.next_for(self.me)?;
        self.budget.spend(facts.now);
        Some(BlockClaim { block: self.heard, announced_at: None })
    }

    fn promote(&mut self, facts: &NodeFacts, mut claim: BlockClaim) -> Option<LeadChange> {
        let others = &facts.others;
        let is_opposed = match others.leader() {
            Some(_) => !self.is_successor(facts),
            None => {
                others.first_claimant().is_some_and(|id| id < self.me)
                    || others.claimant_of_others(self.me).is_some()
            }
        };
        if is_opposed || !facts.is_fit || self.heard > claim.block {
            self.resign();
            return None;
        }
        if !claim.poll_ready(facts) {
            self.stage = PromotionStage::Promoting(claim);
            return None;
        }
        let leading =
            LeadingStage { block: claim.block, next: None, raises_from: facts.now, outranked_since: None };
        self.stage = PromotionStage::Leading(leading);
        Some(LeadChange::TakeOver(claim.block))
    }

    fn lead(&mut self, facts: &NodeFacts, mut leading: LeadingStage) -> Option<LeadChange> {
        let others = &facts.others;
        if facts.successor.and_then(|id| others.standing(id)).is_some_and(|successor| successor.role.leads())
        {
            self.resign();
            return Some(LeadChange::StepDown);
        }
        let is_outranked = others.claimant_of_others(self.me).is_some_and(|id| id < self.me);
        leading.outranked_since = is_outranked.then(|| leading.outranked_since.unwrap_or(facts.now));
        let is_rival = |role: PriorityRole| role.leads() && role != PriorityRole::HandingOver(self.me);
        let steps_down = others.heard().any(|(id, other)| id < self.me && is_rival(other.role))
            || leading.outranked_since.is_some_and(|since| facts.now >= since + HEARD_BY_OTHERS_FOR);
        #[cfg(kunci_inject)]
        let steps_down = steps_down && !crate::injected::is(crate::injected::Bug::NobodyStepsDown);
        if steps_down {
            self.stage = PromotionStage::Merging(facts.now + MERGED_WITHIN);
            return Some(LeadChange::StepDown);
        }
        let change = if facts.successor.is_some() { None } else { self.raise(facts, &mut leading) };
        self.stage = PromotionStage::Leading(leading);
        change
    }

    /// Takes the next block when half of this one is used, or when a larger one was heard of: a fence may have seen its tokens.
    fn raise(&mut self, facts: &NodeFacts, leading: &mut LeadingStage) -> Option<LeadChange> {
        leading.next = leading.next.filter(|claim| claim.block == self.heard);
        if let Some(claim) = &mut leading.next {
            let block = claim.poll_ready(facts).then_some(claim.block)?;
            (leading.block, leading.next) = (block, None);
            return Some(LeadChange::Raise(block));
        }
        // Two leaders that hear of each other's blocks would outbid each other for ever.
        let is_alone = facts.others.first_claimant().or(facts.others.claimant_of_others(self.me)).is_none();
        let is_needed = facts.used > BlockUse::Little || (self.heard > leading.block && is_alone);
        if !is_needed || facts.now < leading.raises_from || !self.budget.has_one(facts.now) {
            return None;
        }
        (leading.next, leading.raises_from) = (self.claim(facts), facts.now + RAISES_APART);
        leading.next.is_none().then_some(LeadChange::OutOfBlocks)
    }
}

fn has_state(index: LogIndex) -> bool {
    index > LogIndex::default()
}

/// A node whose process has ended, and whose last entries are still coming in.
fn ended_source(facts: &NodeFacts) -> Option<NodeId> {
    facts.source.filter(|id| facts.others.0.get(id) == Some(&Sighting::Ended))
}

/// The node with the newest state, if that is newer than this node's.
fn newer_state(facts: &NodeFacts) -> Option<(NodeId, &NodeStanding)> {
    facts.others.heard().filter(|(_, other)| other.index > facts.index).max_by_key(|(_, other)| other.index)
}
