//! Replays the transcripts in `federations/`, which have several tables. Each line begins with the name of its table.
//!
//! `! copy a b` keeps a table as it is, for a late report or a backup. `! restore a b REVISION CLOSE_FOR` makes a new cluster of it.

mod clock;
mod edges;
mod live;

use super::harness::names::Names;
use super::harness::{parse, reading};
use kunci_core::LockTable;
use kunci_core::cell::{
    Candidate, CellCommand, CellMember, CellNumber, CellRecord, CellReport, CellStanding, ClusterId,
    RootSettings, SavedBackup, Shard,
};
use kunci_core::command::{Command, Entry};
use kunci_types::{ClusterTime, NodeId, Revision, SlotRange};
use std::collections::BTreeMap;

#[test]
fn transcripts_of_federations_hold() {
    super::check_transcripts("federations", |script| Clusters::default().run(script));
}

/// The tables of a transcript.
#[derive(Default)]
pub(super) struct Clusters {
    tables: BTreeMap<String, LockTable>,
    names: Names,
    /// The entries of each table that began empty.
    pub(super) logs: BTreeMap<String, Vec<Entry>>,
}

impl Clusters {
    pub(super) fn run(&mut self, script: &str) -> String {
        let lines = script.lines().filter(|line| !line.starts_with("   "));
        lines.map(|line| [line, "\n", &self.line(line)].concat()).collect()
    }

    fn line(&mut self, line: &str) -> String {
        let (to, table) = match line.splitn(5, ' ').collect::<Vec<_>>()[..] {
            [""] | ["#", ..] => return String::new(),
            ["!", "copy", from, to] => (to, self.table(from)),
            ["!", "restore", from, to, arguments] => {
                let mut table = super::after_restore(&self.table(from), arguments);
                table.set_restored_cell(Some(id_of(to)));
                (to, table)
            }
            [name, "?", "map"] => return map_of(&self.table(name)),
            [name, "?", "unsaved"] => {
                let table = self.table(name);
                return format!(
                    "   {:?}\n",
                    table.last_backup().map(|last| last.lacks(table.federation().unwrap()))
                );
            }
            [name, "?", "obstacles", what] => return live::obstacles(&self.table(name), &shard(what)),
            [name, "?", "needs", other] => {
                let can = self
                    .table(name)
                    .federation()
                    .unwrap()
                    .can_do_without(&self.table(other).cell_report().unwrap());
                return format!("   {}\n", !can);
            }
            [name, "?", ..] => return reading::read(&self.table(name), line.split_once("? ").unwrap().1),
            _ => return line.split_once(" @").map(|(name, entry)| self.apply(name, entry)).unwrap(),
        };
        self.tables.insert(to.to_owned(), table);
        String::new()
    }

    fn table(&self, name: &str) -> LockTable {
        self.tables.get(name).cloned().unwrap_or_default()
    }

    fn apply(&mut self, name: &str, line: &str) -> String {
        let (mut table, words) = (self.table(name), line.split(' ').collect::<Vec<_>>());
        let now = ClusterTime::from_ms(parse::duration_ms(words[0]));
        let entry = match self.command(name, &words[1..], now) {
            Some(command) => Entry::new(now, vec![Command::Cell(Box::new(command))]),
            None => parse::entry(line, &table, &mut self.names),
        };
        let output = super::apply(&mut table, &entry, &self.names);
        if self.tables.insert(name.to_owned(), table).is_none() || self.logs.contains_key(name) {
            self.logs.entry(name.to_owned()).or_default().push(entry);
        }
        output
    }

    fn command(&self, own: &str, words: &[&str], now: ClusterTime) -> Option<CellCommand> {
        let table = self.table(own);
        let candidate = |name| self.table(name).candidate(id_of(name), members_at(name)).unwrap();
        let report = |name| CellReport::decode(&self.table(name).cell_report().unwrap().encode()).unwrap();
        Some(match *words {
            ["add", name, cluster] => {
                let members = members_at(own);
                let root = CellRecord {
                    name: own.into(),
                    cluster: id_of(own),
                    since: Revision::ZERO,
                    version: 0,
                    members,
                    standing: CellStanding::Member,
                };
                CellCommand::Add { name: name.into(), candidate: candidate(cluster), root }
            }
            ["replace", name, cluster] => CellCommand::Replace(name.into(), candidate(cluster)),
            ["replace-by-empty", name, cluster] => {
                let view = table.federation().unwrap();
                let cell = Some((view.id, view.named(name).unwrap()));
                CellCommand::Replace(name.into(), Candidate { cell, ..candidate(cluster) })
            }
            ["join-in-place", from] => CellCommand::JoinInPlace(id_of(own), report(from)),
            ["give-up", name] => {
                let at = table.federation().unwrap().cells.iter().position(|cell| cell.name == name);
                CellCommand::GiveUp(at.and_then(CellNumber::new).unwrap(), None)
            }
            ["inherit", ref others @ ..] => {
                CellCommand::Inherit(others.iter().map(|name| report(name)).collect(), None)
            }
            ["note-backup"] => CellCommand::NoteBackup(SavedBackup {
                revision: table.revision(),
                cells: table.federation().unwrap().all(),
            }),
            ["join", from] => CellCommand::Join(id_of(own), report(from)),
            ["members", host] => CellCommand::SetMembers(members_at(host)),
            ["learn", from] => CellCommand::Learn(report(from)),
            ["adopt", from] => {
                let settings = RootSettings::of(&self.table(from).view()).unwrap().encode();
                let replaces = table.federation().unwrap().settings;
                RootSettings::decode(&settings).unwrap().into_command(replaces, table.access(), now)
            }
            [verb @ ("drain" | "assign"), what, to] => {
                let to = table.federation().unwrap().named(to).unwrap();
                CellCommand::Drain { shard: shard(what), to, only_if_free: verb == "assign" }
            }
            ["advance", what] => CellCommand::Advance(shard(what)),
            ["abort", what] => CellCommand::Abort(shard(what)),
            ["at-clock", clock, ref step @ ..] => {
                table.at_clock(self.command(own, step, now)?, Revision::new(clock.parse().unwrap()))
            }
            ["leave"] => CellCommand::Leave,
            ["retire"] => CellCommand::Retire,
            ["closures-of", from] => {
                RootSettings::of(&self.table(from).view()).unwrap().closures_for(&table.view()).unwrap()
            }
            _ => CellCommand::Migrate(self.live_step(&table, words)?),
        })
    }
}

fn id_of(cluster: &str) -> ClusterId {
    ClusterId::from(cluster.bytes().fold(0, |id, byte| id << 8 | u128::from(byte)))
}

fn members_at(host: &str) -> Vec<CellMember> {
    let id = NodeId::new(1);
    vec![CellMember {
        id,
        id_in_certificate: id,
        peer: format!("{host}:7401"),
        address: format!("{host}:7400"),
    }]
}

/// `orders`, or `orders:0-511`.
fn shard(text: &str) -> Shard {
    let (namespace, slots) = text.split_once(':').unwrap_or((text, "0-1023"));
    Shard { namespace: namespace.into(), slots: SlotRange::parse(slots).unwrap() }
}

fn map_of(table: &LockTable) -> String {
    let view = table.federation().unwrap();
    let cells: Vec<_> =
        view.cells.iter().map(|cell| format!("{}={}", cell.name, cell.members[0].address)).collect();
    let mut lines = vec![cells.join(" ")];
    lines.extend(view.placements.iter().map(|(namespace, one)| {
        format!("{namespace}:{} in {} since r{}", one.slots, view.name_of(one.cell), one.epoch)
    }));
    lines.extend(view.moves.iter().map(|one| {
        format!("{}:{} to {} {:?}", one.shard.namespace, one.shard.slots, view.name_of(one.to), one.phase)
    }));
    format!("   {}\n", lines.join("\n   "))
}
