//! The changes of ZooKeeper's tree, from the committed events.

use crate::simulation::Simulation;
use crate::workload::{ZnodeEventType, ZnodeShown};
use kunci_core::key::tree::ZnodeChange;
use std::collections::BTreeSet;

/// Each change with its revision and path, in order. A creation or deletion also changes the parent's children.
pub(super) struct ZnodeHistory(Vec<(u64, String, ZnodeEventType)>);

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

impl ZnodeHistory {
    pub(super) fn of(sim: &Simulation) -> Self {
        let mut changes = Vec::new();
        sim.committed(|events| {
            for (revision, event) in events {
                let Some((name, change, _)) = event.of_znode() else { continue };
                let path = format!("/{name}");
                let event = match change {
                    ZnodeChange::Created => ZnodeEventType::Created,
                    ZnodeChange::Deleted => ZnodeEventType::Deleted,
                    ZnodeChange::DataSet => ZnodeEventType::Data,
                };
                if event != ZnodeEventType::Data {
                    changes.push((*revision, parent(&path).to_owned(), ZnodeEventType::Children));
                }
                changes.push((*revision, path, event));
            }
        });
        Self(changes)
    }

    /// The changes of a path after one revision, and up to another.
    pub(super) fn between(
        &self,
        path: &str,
        after: u64,
        to: u64,
    ) -> impl Iterator<Item = (u64, ZnodeEventType)> {
        let later = &self.0[self.0.partition_point(|(at, ..)| *at <= after)..];
        let within = later.iter().take_while(move |(at, ..)| *at <= to);
        within.filter(move |(_, of, _)| of == path).map(|(at, _, event)| (*at, *event))
    }

    /// The last revision that created a path with this prefix. A contender is created again at its turn, which doesn't count.
    pub(super) fn creation(&self, prefix: &str) -> Option<u64> {
        let (_, last, _) = self
            .0
            .iter()
            .rfind(|(_, path, event)| *event == ZnodeEventType::Created && path.starts_with(prefix))?;
        self.0.iter().find(|(_, path, _)| path == last).map(|(at, ..)| *at)
    }

    /// Whether a read at this revision may have this result.
    pub(super) fn allows(&self, path: &str, revision: u64, shown: &ZnodeShown) -> bool {
        let stat = self.between(path, 0, revision).fold(None, |stat, (at, event)| match event {
            ZnodeEventType::Created => Some((at, at)),
            ZnodeEventType::Deleted => None,
            ZnodeEventType::Data => stat.map(|(czxid, _)| (czxid, at)),
            ZnodeEventType::Children => stat,
        });
        match shown {
            ZnodeShown::Missing => stat.is_none(),
            ZnodeShown::Stat { czxid, mzxid } => stat == Some((*czxid, *mzxid)),
            ZnodeShown::Children(shown) => stat.is_some() && shown.iter().eq(self.children(path, revision)),
        }
    }

    /// The paths that begin with a prefix, and exist at a revision.
    pub(super) fn paths(&self, prefix: &str, revision: u64) -> BTreeSet<&String> {
        self.existing(revision, |path| path.starts_with(prefix))
    }

    fn children(&self, path: &str, revision: u64) -> BTreeSet<&String> {
        self.existing(revision, |child| parent(child) == path)
    }

    fn existing(&self, revision: u64, is_meant: impl Fn(&str) -> bool) -> BTreeSet<&String> {
        let mut paths = BTreeSet::new();
        for (_, path, event) in self.0.iter().filter(|(at, path, _)| *at <= revision && is_meant(path)) {
            match event {
                ZnodeEventType::Created => drop(paths.insert(path)),
                ZnodeEventType::Deleted => drop(paths.remove(path)),
                ZnodeEventType::Data | ZnodeEventType::Children => {}
            }
        }
        paths
    }
}
