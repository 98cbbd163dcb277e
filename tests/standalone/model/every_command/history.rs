//! One random history: its clusters, the choice of each step, and its end.

use super::checks;
use super::cluster::{ClientMemory, ModelCluster, PREVIOUS_LEVEL};
use super::kinds::CommandKind;
use super::log::LoggedStep;
use super::observer::NameObserver;
use super::phase::HistoryPhase;
use super::random::RandomValues;
use kunci_core::command::{Command, Entry, Merge};
use kunci_core::key::tree::TreeReply;
use kunci_core::key::{KeyReply, KeyRequest};
use kunci_core::reply::Reply;
use kunci_core::session::{SessionClaim, SessionCommand, SessionReply};
use kunci_core::view::WITHOUT_END_MS;
use kunci_core::{FeatureLevel, LockTable};
use kunci_types::{ReplicationMode, WallTime};
use std::collections::{BTreeSet, VecDeque};

/// The wall clock at the beginning of a history: a time in 2027.
const WALL_MS_AT_FIRST: u64 = 1_800_000_000_000;
const PHASES: usize = 12;
const STEPS_PER_PHASE: usize = 400;
/// The most steps that unfinished work may need once the clients have stopped.
const SETTLING_STEPS_MAX: usize = 2_000;

pub(super) struct RandomHistory {
    pub(super) random: RandomValues,
    /// The cells of a federation, or the two sides of a priority cluster that is split.
    pub(super) clusters: Vec<ModelCluster>,
    pub(super) replication: ReplicationMode,
    pub(super) memory: ClientMemory,
    /// The parts that a leader which has stepped down has yet to send.
    pub(super) unmerged: VecDeque<Merge>,
    pub(super) observer: NameObserver,
    /// How often the current phase draws each kind.
    weights: Vec<(CommandKind, u64)>,
    now_ms: u64,
    /// The time that has passed only on the wall clock.
    pub(super) idle_ms: u64,
    /// The largest revision that any cluster has had, also one that is lost.
    pub(super) largest_revision: u64,
    /// The names of the federation's cells that were ever lost.
    pub(super) lost_cells: BTreeSet<String>,
    effective_kinds: BTreeSet<CommandKind>,
    pub(super) steps: Vec<LoggedStep>,
}

impl RandomHistory {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: RandomValues::new(seed),
            clusters: Vec::new(),
            replication: ReplicationMode::Quorum,
            memory: ClientMemory::default(),
            unmerged: VecDeque::new(),
            observer: NameObserver::new(),
            weights: Vec::new(),
            now_ms: 0,
            idle_ms: 0,
            largest_revision: 0,
            lost_cells: BTreeSet::new(),
            effective_kinds: BTreeSet::new(),
            steps: Vec::new(),
        }
    }

    pub(super) fn run(&mut self) {
        let any_level = FeatureLevel::new(1 + self.random.below(FeatureLevel::NEWEST.get().into()) as u32);
        self.form("root".into(), self.random.one_of([any_level, PREVIOUS_LEVEL, FeatureLevel::NEWEST]));
        for _ in 0..PHASES {
            self.run_phase(HistoryPhase::draw(&self.random));
        }
        self.settle();
    }

    fn run_phase(&mut self, phase: HistoryPhase) {
        self.steps.push(LoggedStep::Other(format!("the phase {phase:?} begins")));
        self.weights = phase.weights(&self.random);
        self.observer.forget_names();
        self.prepare_for(phase);
        for _ in 0..STEPS_PER_PHASE {
            self.pass(phase.pause_ms(&self.random));
            let is_asked = |at: &usize| !self.is_spare(&self.clusters[*at]) || self.random.one_in(4);
            let at = self.random.any((0..self.clusters.len()).filter(is_asked)).unwrap();
            if self.random.one_in(30) {
                let backup = self.backup_of(at);
                self.clusters[at].backups.push(backup);
            } else if self.random.one_in(phase.loss_one_in()) {
                if self.random.one_in(2) { self.lose_without_backup(at) } else { self.restore(at) }
            } else if self.replication == ReplicationMode::Priority && self.random.one_in(20) {
                self.split_or_heal();
            } else if self.random.one_in(if phase.has_cells() { 30 } else { 300 }) && self.has_room_for_cell()
            {
                self.form_candidate();
            } else {
                self.send_random_entry(at);
            }
        }
    }

    /// The kinds of commands that have changed a table, or read one.
    pub(super) fn effective_kinds(&self) -> &BTreeSet<CommandKind> {
        &self.effective_kinds
    }

    pub(super) fn last_steps(&self, count: usize) -> String {
        self.steps[self.steps.len().saturating_sub(count)..].iter().map(LoggedStep::to_string).collect()
    }

    pub(super) fn table(&self, at: usize) -> &LockTable {
        &self.clusters[at].table
    }

    pub(super) fn wall_time(&self) -> WallTime {
        WallTime::from_ms(WALL_MS_AT_FIRST + self.now_ms + self.idle_ms)
    }

    fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        self.clusters.iter_mut().for_each(|cluster| cluster.pass(ms));
    }

    fn send_random_entry(&mut self, at: usize) {
        let repeated = self.random.any(&self.clusters[at].repeatable).filter(|_| self.random.one_in(25));
        let commands = match repeated {
            Some(command) => vec![command.clone()],
            None if self.random.one_in(20) => Vec::new(),
            None => self
                .random
                .several(self.random.one_of([1, 1, 1, 4]), || self.draw(at, &self.weights))
                .into_iter()
                .flatten()
                .collect(),
        };
        self.apply(at, commands);
    }

    /// A command that a node of this cluster could propose now.
    fn draw(&self, at: usize, weights: &[(CommandKind, u64)]) -> Option<Command> {
        let total = weights.iter().map(|(_, weight)| weight).sum();
        (0..40).find_map(|_| {
            let mut left = self.random.below(total);
            let (kind, _) = weights
                .iter()
                .find(|(_, weight)| left.checked_sub(*weight).map(|rest| left = rest).is_none())?;
            let command = kind.draw(self, at)?;
            assert_eq!(CommandKind::of(&command), *kind);
            (command.feature_level() <= self.table(at).feature_level() && self.may_propose(at, &command))
                .then_some(command)
        })
    }

    fn may_propose(&self, at: usize, command: &Command) -> bool {
        let needs_quorum = match command {
            Command::Keys(asked) => matches!(asked.request, KeyRequest::Tree(_)),
            _ => matches!(command, Command::Cell(_) | Command::Import(_) | Command::RaiseRevision(_)),
        };
        // A cluster that is about to be a cell must stay empty, or it could never join.
        let cluster = &self.clusters[at];
        let is_invited = cluster.is_candidate && (cluster.replaces.is_some() || self.is_invited(cluster));
        (self.replication == ReplicationMode::Quorum || !needs_quorum)
            && (!is_invited || matches!(command, Command::Cell(_) | Command::RaiseFeatureLevel(_)))
    }

    pub(super) fn apply(&mut self, at: usize, commands: Vec<Command>) {
        let cluster = &mut self.clusters[at];
        let entry = Entry::new(cluster.clock, commands);
        self.steps.push(LoggedStep::Entry(cluster.name.clone(), entry.clone(), None));
        let kind = Some(&entry.commands).filter(|all| all.len() == 1).map(|all| CommandKind::of(&all[0]));
        let without_command = kind.filter(|kind| !self.effective_kinds.contains(kind)).map(|kind| {
            let mut table = cluster.table.clone();
            table.apply(&Entry::new(entry.now, Vec::new()));
            (kind, table.digest())
        });

        let applied = checks::apply(cluster, &entry);

        self.largest_revision = self.largest_revision.max(cluster.table.revision().get());
        let has_effect = |(kind, digest): &(CommandKind, u128)| {
            *kind == CommandKind::ReadEtcdSessions || *digest != cluster.table.digest()
        };
        self.effective_kinds.extend(without_command.filter(has_effect).map(|(kind, _)| kind));
        cluster
            .reports
            .extend(cluster.table.cell_report().filter(|report| cluster.reports.last() != Some(report)));
        let is_observed = !cluster.is_candidate && !self.is_split();
        for (command, reply) in entry.commands.iter().zip(&applied.replies) {
            self.remember_command(at, command, &reply.value);
        }
        if let Some(LoggedStep::Entry(.., logged)) = self.steps.last_mut() {
            *logged = Some(applied.clone());
        }
        if is_observed {
            self.observer.hear(&entry, &applied.events, &self.clusters[at]);
            self.observer.look(&self.clusters, at, self.now_ms);
        }
        self.stop_removed_cells();
    }

    fn remember_command(&mut self, at: usize, command: &Command, reply: &Reply) {
        let (cluster, memory) = (&mut self.clusters[at], &mut self.memory);
        match (command, reply) {
            (Command::Acquire(acquire), _) => {
                memory.lease_ids.push((acquire.locks.first().clone(), acquire.lease_id));
                memory.acquires.push(acquire.clone());
            }
            (Command::Transfer(transfer), _) => {
                memory.lease_ids.push((transfer.resource.clone(), transfer.new_lease_id));
            }
            (Command::Session(SessionCommand::Begin(begin)), Reply::Session(SessionReply::Kept(kept))) => {
                cluster.sessions.push(SessionClaim { id: kept.id, secret: begin.secret });
            }
            (
                Command::Keys(asked),
                Reply::Keys(Ok(KeyReply::Tree(TreeReply::Extended { connection, .. }))),
            ) => {
                let id = asked.request.of_tree().unwrap().session;
                cluster.tree_sessions.retain(|(own, _)| *own != id);
                cluster.tree_sessions.push((id, *connection));
            }
            (Command::Import(import), Reply::Import(Ok(_))) => {
                memory.imports.retain(|names| *names != import.names);
                memory.imports.push(import.names.clone());
                cluster.repeatable.push(command.clone());
            }
            (Command::Merge(part), _) => drop(self.unmerged.pop_front_if(|first| first == part)),
            (Command::Cell(_), _) => {
                cluster.is_candidate &= cluster.table.federation().is_none();
                cluster.repeatable.extend(super::cells::may_come_again(command).then(|| command.clone()));
            }
            _ => {}
        }
    }

    /// Stops the clients. Then all work must come to an end, every name must be served, and all that has an end must end.
    fn settle(&mut self) {
        if self.is_split() {
            self.split_or_heal();
        }
        let finishing: Vec<_> = CommandKind::FINISHING
            .iter()
            .chain([&CommandKind::AbortMove])
            .map(|kind| (*kind, kind.weight()))
            .collect();
        for step in 0.. {
            let mut views = self.clusters.iter().filter_map(|cluster| cluster.table.federation());
            let is_served = |name| self.clusters.iter().any(|cluster| cluster.serves(name));
            if views.all(|view| view.moves.is_empty() && view.is_confirmed() && !view.has_lost_shards())
                && self.observer.names.iter().all(is_served)
                && self.unmerged.is_empty()
            {
                break;
            }
            assert!(step < SETTLING_STEPS_MAX, "the cells never finish their work");
            self.pass(500);
            let at = step % self.clusters.len();
            self.apply(at, Vec::from_iter(self.draw(at, &finishing)));
        }
        // The first round may begin lock-delays and grant waiters, which the later ones end.
        for _ in 0..4 {
            self.pass(WITHOUT_END_MS);
            self.observer.forget_runs();
            (0..self.clusters.len()).for_each(|at| self.catch_up(at));
        }
        for ModelCluster { table, name, .. } in &self.clusters {
            let view = table.view();
            let mut listed = view.list("", None, usize::MAX);
            listed.retain(|one| view.key(&one.resource).is_none_or(|key| key.remaining_ms.is_some()));
            let mut jobs = view.jobs("", None, usize::MAX, 0);
            jobs.retain(|job| table.misplaced(&job.resource).is_none());
            let left = (listed, table.session_count(), jobs);
            assert_eq!(left, (Vec::new(), 0, Vec::new()), "something never ends in {name}");
        }
    }

    fn catch_up(&mut self, at: usize) {
        for _ in 0..SETTLING_STEPS_MAX {
            self.apply(at, Vec::new());
            if !self.table(at).is_behind() {
                return;
            }
        }
        panic!("{} never does what is due", self.clusters[at].name);
    }
}
