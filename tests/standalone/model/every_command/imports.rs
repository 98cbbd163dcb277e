//! Draws the steps of imports.

use super::history::RandomHistory;
use super::keys::{ZNODES, plain};
use kunci_core::command::Command;
use kunci_core::import::{
    CopiedRecord, EarlierImports, ImportAction, ImportCommand, ImportNames, ImportSource, ImportState,
};
use kunci_core::key::Put;
use kunci_core::key::tree::ZnodeStat;
use kunci_types::{ResourceName, ResourceScope, Revision, Ttl};

impl RandomHistory {
    pub(super) fn begin_import(&self, _: usize) -> Option<Command> {
        let random = &self.random;
        let source = random.one_of(ImportSource::ALL);
        let prefix = |text: &str| ResourceScope::Prefix(text.into());
        let scopes = match source {
            ImportSource::Redis | ImportSource::Etcd => vec![prefix(random.prefix())],
            ImportSource::ZooKeeper => {
                let top = random.one_of(["a", "a/1", "b"]);
                vec![ResourceScope::Resource(ResourceName::from_log(top)), prefix(&format!("{top}/"))]
            }
        };
        let earlier = random.recent(&self.memory.imports).filter(|_| random.one_in(3)).cloned();
        let names = earlier.unwrap_or(ImportNames { source, scopes, derived: Vec::new() });
        step(&names, ImportAction::Begin(random.one_of([EarlierImports::Count, EarlierImports::Ignored])))
    }

    pub(super) fn copy_import(&self, at: usize) -> Option<Command> {
        let (names, run) = self.running_import(at)?;
        let is_in_place = |record: &CopiedRecord| match record {
            CopiedRecord::Key(Put { name, .. })
            | CopiedRecord::EtcdKey { name, .. }
            | CopiedRecord::Znode { name, .. } => {
                names.scopes.iter().any(|scope| scope.contains(name)) || self.random.one_in(50)
            }
            CopiedRecord::Session(..) => true,
        };
        // The keys that one transaction of etcd has created have one revision, which a lease of kunci may have as its token too.
        let revision = Revision::new(1 + self.random.below(self.table(at).revision().get())).unwrap();
        let records = self.random.several(12, || self.copied_record(names.source, revision));
        step(names, ImportAction::Copy(run, records.into_iter().filter(is_in_place).collect()))
    }

    pub(super) fn finish_import(&self, at: usize) -> Option<Command> {
        let (names, run) = self.running_import(at)?;
        step(names, ImportAction::Finish(run))
    }

    pub(super) fn abort_import(&self, at: usize) -> Option<Command> {
        let unfinished = self.random.any(self.table(at).unfinished_imports());
        step(unfinished.or(self.random.recent(&self.memory.imports))?, ImportAction::Abort)
    }

    fn running_import(&self, at: usize) -> Option<(&ImportNames, Revision)> {
        self.random.any(self.memory.imports.iter().filter_map(|names| {
            let Ok(ImportState::Running(run)) = self.table(at).check_import(names, EarlierImports::Count)
            else {
                return None;
            };
            Some((names, run))
        }))
    }

    fn copied_record(&self, source: ImportSource, revision: Revision) -> CopiedRecord {
        let random = &self.random;
        let (session, ttl) = (random.etcd_session(), Ttl::from_ms(10_000));
        match source {
            ImportSource::Redis => CopiedRecord::Key(self.put_without_session(random.name())),
            ImportSource::Etcd if random.one_in(10) => CopiedRecord::Session(session, ttl),
            ImportSource::Etcd => CopiedRecord::EtcdKey {
                name: if random.one_in(3) { self.queue_key(session) } else { random.name() },
                value: plain("v"),
                token: revision.token(),
                changed: revision,
                version: 1,
                session: (!random.one_in(3)).then_some((session, ttl)),
            },
            ImportSource::ZooKeeper => {
                let sequence = random.below(20) as u32;
                let stat = ZnodeStat {
                    created: revision,
                    changed: revision,
                    children_changed: revision,
                    created_wall_ms: 0,
                    changed_wall_ms: 0,
                    version: 0,
                    children_version: sequence,
                    session: None,
                    data_bytes: 0,
                    child_count: 0,
                };
                let name = ResourceName::from_log(random.one_of(ZNODES));
                CopiedRecord::Znode { name, data: None, acl: self.acl(), stat, sequence }
            }
        }
    }
}

fn step(names: &ImportNames, action: ImportAction) -> Option<Command> {
    Some(Command::Import(ImportCommand { names: names.clone(), action }.into()))
}
